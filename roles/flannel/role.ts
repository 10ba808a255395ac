import { defineRole } from '../../engine/play/roles/role.ts'
import type { Change, Json } from '../../engine/report/events.ts'
import type { Absent, AnyResource, Present, Resource } from '../../engine/resource/resource.ts'
import { apiEndpointOf } from '../../kube/api/cluster.ts'
import { type AnyObject, type Node, showRef } from '../../kube/api/objects.ts'
import { nodeReadiness } from '../../kube/api/readiness.ts'
import type { ClusterWriter } from '../../kube/api/writer.ts'
import { initialMembersOf, surveyOf } from '../../kube/control-plane/survey.ts'
import { nodesReady } from '../../kube/kubeadm/node-lifecycle.ts'
import { Catalog } from '../../kube/manifest/catalog.ts'
import { readFolder } from '../../kube/manifest/folders.ts'
import { manifestResources } from '../../kube/manifest/pipeline.ts'
import { statusOf } from '../../kube/manifest/status.ts'
import { flannelPods, flannelVars, podNetworkOf } from '../../kube/nodes/pod-network.ts'
import { podsReady } from '../../kube/nodes/pods-ready.ts'
import { clusterImages } from '../../kube/source.ts'

export const flannel = defineRole({
  ...flannelVars,
  summary: 'Connects the pods of all nodes with Flannel.',
  resources: (_, { lab }) => {
    const controlPlanes = initialMembersOf(surveyOf({ lab }))
    const api = apiEndpointOf(lab)
    const data = {
      images: clusterImages({ lab }),
      network: podNetworkOf({ lab }),
      apiAddress: api.address,
      apiPort: api.port,
    }
    return [
      // Waits for the control plane only: the other nodes wait when they join.
      ...manifestResources(new Catalog(lab.name, [readFolder('flannel', data)])).map(withRollout),
      ...controlPlanes.map(node => podsReady({ what: `flannel on ${node}`, ...flannelPods, node })),
      nodesReady(controlPlanes),
    ]
  },
})

const daemonSet = { apiVersion: 'apps/v1', kind: 'DaemonSet', namespace: 'kube-flannel', name: 'flannel' } as const

const isOfSettings = ({ attribute }: Change): boolean => attribute.startsWith('spec.template.metadata')

const settingsWarning =
  'While Flannel changes its backend, pods on different nodes cannot reach each other. ' +
  'A running pod keeps its MTU until it is recreated.'

/**
 * After a change of the DaemonSet, all its pods are replaced. The workers' plays expect ready pods, so this waits for
 * the rollout, unless a node is not ready and would stall it.
 */
function withRollout(resource: AnyResource): AnyResource {
  if (resource.id !== showRef(daemonSet)) return resource
  const { apply } = resource as Resource<Json, ClusterWriter>
  return {
    ...resource,
    warnings: (current, changes, will) => [
      ...(resource.warnings?.(current, changes, will) ?? []),
      ...(current.is === 'present' && changes.some(isOfSettings) ? [settingsWarning] : []),
    ],
    async apply(on: ClusterWriter, current: Present<Json> | Absent): Promise<void> {
      await apply(on, current)
      if (current.is === 'absent') return
      await on.until('the new pods of flannel', 600, async () => {
        const nodes = await on.list<Node>({ apiVersion: 'v1', kind: 'Node' })
        if (!nodes.every(node => nodeReadiness(node).ready)) return true
        const found = await on.get<AnyObject>(daemonSet)
        const { ready, why } = found ? statusOf(found) : { ready: false, why: 'its DaemonSet is gone' }
        return ready || why
      })
    },
  }
}
