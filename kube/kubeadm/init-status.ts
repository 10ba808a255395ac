import type { ApiProbe } from '../../engine/resource/probe.ts'
import { present } from '../../engine/resource/resource.ts'
import { cluster } from '../api/cluster.ts'
import { ApiRefusal } from '../api/errors.ts'
import type { ObjectRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'

/** How complete the cluster is, according to the API. */
export type InitStatus = {
  /** Failing checks of the API server; empty if it is ready. */
  readonly failing: readonly string[]
  /** Missing objects that an init creates. */
  readonly missing: readonly string[]
}

const objectRef = (kind: string, name: string, namespace?: string): ObjectRef => ({
  apiVersion: kind === 'ConfigMap' ? 'v1' : 'rbac.authorization.k8s.io/v1',
  kind,
  name,
  ...(namespace === undefined ? {} : { namespace }),
})
const clusterRoleBinding = (name: string): ObjectRef => objectRef('ClusterRoleBinding', name)

/**
 * Objects that the phases of kubeadm 1.36's init write to the API, by purpose. Addons are not among them: an init would
 * overwrite the user's settings, so `kubeadmAddon` restores them.
 */
const initObjects: Readonly<Record<string, readonly ObjectRef[]>> = {
  'its configuration': [
    objectRef('ConfigMap', 'kubeadm-config', 'kube-system'),
    objectRef('ConfigMap', 'kubelet-config', 'kube-system'),
  ],
  'what joining needs': [
    objectRef('ConfigMap', 'cluster-info', 'kube-public'),
    ...['kubeadm:kubelet-bootstrap', 'kubeadm:node-autoapprove-bootstrap', 'kubeadm:get-nodes'].map(clusterRoleBinding),
    ...['kubeadm:kubelet-config', 'kubeadm:nodes-kubeadm-config'].map(name =>
      objectRef('RoleBinding', name, 'kube-system'),
    ),
    objectRef('RoleBinding', 'kubeadm:bootstrap-signer-clusterinfo', 'kube-public'),
  ],
  "the renewal of nodes' certificates": [clusterRoleBinding('kubeadm:node-autoapprove-certificate-rotation')],
}

/** The key of kubeadm's label and taint. */
export const controlPlaneRole = 'node-role.kubernetes.io/control-plane'

/** Sends all requests in parallel. */
export async function readInitStatus(reader: ClusterReader, host: string): Promise<InitStatus> {
  const allExist = async (refs: readonly ObjectRef[]): Promise<boolean> =>
    (await Promise.all(refs.map(ref => reader.get(ref)))).every(object => object !== undefined)
  try {
    const [readiness, node, ...complete] = await Promise.all([
      reader.readiness(),
      reader.get({ apiVersion: 'v1', kind: 'Node', name: host }),
      ...Object.values(initObjects).map(allExist),
    ])
    const missing = Object.keys(initObjects).filter((_, index) => !complete[index])
    if (node?.metadata.labels?.[controlPlaneRole] === undefined) missing.push('the mark of its control plane')
    return { failing: readiness.failing, missing }
  } catch (error) {
    // admin.conf has no RBAC permissions until a late phase of init binds them to its group.
    if (error instanceof ApiRefusal && error.status === 403) return { failing: [], missing: ["admin.conf's rights"] }
    throw error
  }
}

export const initStatusProbe = (host: string): ApiProbe<InitStatus, ClusterReader> => ({
  of: 'api',
  target: cluster,
  read: async reader => present(await readInitStatus(reader, host)),
})
