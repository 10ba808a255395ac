/** Which volume a claim gets, and whether pods find their data on every node that may run them. */

import { resolve } from 'node:path'
import { errorIf } from '../../../engine/errors.ts'
import { type AnyObject, keyOf } from '../../../kube/api/objects.ts'
import { type Catalog, type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { hasOwnPlacement } from '../../../kube/manifest/file-nodes.ts'
import { type FieldPath, fieldAt } from '../../../kube/manifest/read/parsed.ts'
import {
  claimFields,
  containerFields,
  type Field,
  fieldsAt,
  podFields,
  podSpecOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { hostnameLabel, matches, showSelector } from '../../../kube/manifest/selectors.ts'
import { listWrittenFolders } from '../../../roles/local-storage/app-folders.ts'
import { capacityOf, satisfies } from '../read/storage-kinds.ts'
import type { Finding } from './finding.ts'
import { findCreators } from './missing-references.ts'
import { matchesTerms, mustStart, type PlannedNode, readNodes, replicasOf, selectNodes } from './scheduling.ts'

const claimRef = ({ ref: { namespace = 'default' } }: Declared, name: string) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  namespace,
  name,
})

/** `claim` is the object itself, or a claim template of a StatefulSet. */
export const claimNameOf = ({ ref }: Declared, claim: Field, ordinal: number): string =>
  claim.path.length > 0 ? `${stringsAt(claim.value, 'metadata.name')}-${ref.name}-${ordinal}` : ref.name

export const fitsClaim = (volume: AnyObject, claim: Field, name: string): boolean =>
  satisfies(volume, fieldAt(claim.value, ['spec'])) &&
  matches(fieldAt(claim.value, ['spec', 'selector']), volume.metadata.labels ?? {}) &&
  stringsAt(volume, 'spec.claimRef.name').every(reserved => reserved === name)

export function findVolumeProblems(
  catalog: Catalog,
  objects: readonly Declared[],
  nodes: readonly PlannedNode[],
  isApp: (declared: Declared) => boolean,
): readonly Finding[] {
  const free = new Set(
    catalog.ofKind('PersistentVolume').toSorted((one, other) => capacityOf(one.object) - capacityOf(other.object)),
  )
  const dynamicClasses = catalog
    .ofKind('StorageClass')
    .flatMap(({ object }) => (object.provisioner === 'kubernetes.io/no-provisioner' ? [] : [object.metadata.name]))
  const users = indexBy(objects, declared =>
    fieldsAt(podFields(declared.object), 'volumes.persistentVolumeClaim.claimName').map(({ value }) =>
      keyOf(claimRef(declared, String(value))),
    ),
  )

  // An operator may create the class that a claim lacks.
  const blocksPods = (user: Declared | undefined): boolean =>
    user !== undefined &&
    mustStart(user.object) &&
    !['storageclasses', '*'].some(name => findCreators(catalog).has(name))

  // `up` keeps the other pods of an app on the node that has their files.
  const mayMove = (user: Declared): boolean => !isApp(user) || hasOwnPlacement(user.object)

  /** Binds the claim, or each replica's claim, to the smallest volume that fits. */
  function bind(declared: Declared, claim: Field): readonly Finding[] {
    const isTemplate = claim.path.length > 0
    const findings: Finding[] = []
    for (let ordinal = 0; ordinal < replicasOf(declared.object); ordinal++) {
      const name = claimNameOf(declared, claim, ordinal)
      const volume = [...free].find(({ object }) => fitsClaim(object, claim, name))
      const [user] = isTemplate ? [declared] : (users.get(keyOf(declared.ref)) ?? [])
      if (!volume) {
        const unbound = findUnbound(declared, claim, name, dynamicClasses, catalog)
        return [...findings, ...unbound.map(finding => ({ ...finding, severity: errorIf(blocksPods(user)) }))]
      }
      free.delete(volume)
      if (user)
        findings.push(
          ...findAffinityProblems(volume, user, nodes, mayMove(user)),
          ...findCloudDisk(catalog, volume, ['spec'], user),
        )
    }
    return findings
  }

  return objects.flatMap(declared => [
    ...claimFields(declared.object).flatMap(claim => bind(declared, claim)),
    ...(mayMove(declared) ? listDataFolders(declared.object) : []).flatMap(({ path }) =>
      findUnpinnedHostPath(declared, path, declared, nodes),
    ),
    ...findHomeFolders(declared),
    ...fieldsAt(podFields(declared.object), 'volumes').flatMap(({ path }) =>
      findCloudDisk(catalog, declared, path, declared),
    ),
  ])
}

function findUnbound(
  declared: Declared,
  { value, path }: Field,
  name: string,
  dynamicClasses: readonly string[],
  catalog: Catalog,
): readonly Finding[] {
  const [className] = stringsAt(value, 'spec.storageClassName')
  const [volumeName] = stringsAt(value, 'spec.volumeName')
  if (!volumeName && (className === undefined ? dynamicClasses.length > 0 : dynamicClasses.includes(className)))
    return []
  const needs = valuesAt(value, 'spec.resources.requests.storage')
    .concat(valuesAt(value, 'spec.accessModes'))
    .join(', ')
  const hasVolumes = catalog
    .ofKind('PersistentVolume')
    .some(({ object }) => (fieldAt(object, ['spec', 'storageClassName']) ?? '') === (className ?? ''))
  return [
    {
      declared,
      path: [...path, 'spec', volumeName ? 'volumeName' : 'storageClassName'],
      message: `${declared.id} stays Pending: no PersistentVolume or provisioner offers ${hasVolumes ? needs : 'anything'} in the storage class "${className ?? ''}"${volumeName ? ` as ${volumeName}` : ''}`,
      next: `Add a volume that fits, or write \`storageClassName: ${needs.includes('Many') ? 'nfs' : 'local'}\` in place of this line.`,
      severity: 'warning',
      async isResolved(reader) {
        const hasClass =
          className && (await reader.find({ apiVersion: 'storage.k8s.io/v1', kind: 'StorageClass', name: className }))
        if (hasClass && !volumeName && hasClass.provisioner !== 'kubernetes.io/no-provisioner') return true
        return fieldAt(await reader.find(claimRef(declared, name)), ['status', 'phase']) === 'Bound'
      },
    },
  ]
}

function findAffinityProblems(
  volume: Declared,
  user: Declared,
  nodes: readonly PlannedNode[],
  mayMove: boolean,
): readonly Finding[] {
  const terms = valuesAt(volume.object, 'spec.nodeAffinity.required.nodeSelectorTerms')
  if (terms.length === 0)
    return mayMove && fieldAt(volume.object, ['spec', 'hostPath'])
      ? findUnpinnedHostPath(volume, ['spec', 'hostPath'], user, nodes)
      : []
  const isReachable = (among: readonly PlannedNode[]) =>
    selectNodes(user.object, among).some(node => matchesTerms(terms, node))
  const [node] = selectNodes(user.object, nodes)
  if (!node || isReachable(nodes)) return []
  return [
    {
      declared: volume,
      path: ['spec', 'nodeAffinity'],
      subject: user,
      message: `${user.id} cannot be scheduled: its ${volume.id} needs a node with ${terms.map(showSelector).join('; ')}`,
      next: `Write \`{ key: ${hostnameLabel}, operator: In, values: [${node.name}] }\`, and create the folder on that host.`,
      severity: errorIf(mustStart(user.object)),
      isResolved: async reader => isReachable(await readNodes(reader)),
    },
  ]
}

/** Volume types that Kubernetes hands to a cloud's CSI driver. */
const cloudTypes = ['awsElasticBlockStore', 'azureDisk', 'azureFile', 'cinder', 'gcePersistentDisk', 'vsphereVolume']
const cloudDriver = /\.(aws\.com|azure\.com|gke\.io|digitalocean\.com)$/

/** `path` leads to the spec of a PersistentVolume, or to a volume of a pod. */
function findCloudDisk(catalog: Catalog, declared: Declared, path: FieldPath, user: Declared): readonly Finding[] {
  const source = fieldAt(declared.object, path)
  const [driver] = stringsAt(source, 'csi.driver')
  const type = driver ? 'csi' : cloudTypes.find(name => fieldAt(source, [name]))
  const isOfCloud = !driver || cloudDriver.test(driver)
  if (!type || (isOfCloud ? catalog.ofKind('CSIDriver').length > 0 : mayInstallDriver(catalog, driver))) return []
  // The kubelet skips a volume that no container mounts.
  const isMounted =
    declared !== user ||
    fieldsAt(containerFields(user.object), 'volumeMounts.name').some(({ value }) => value === fieldAt(source, ['name']))
  return [
    {
      declared,
      path: [...path, type],
      subject: user,
      message: `${user.id} cannot start: it uses a ${isOfCloud ? 'cloud' : 'CSI'} volume (${driver ?? type}), and the lab has no driver for it`,
      next:
        declared === user
          ? `Mount ${isOfCloud ? 'a PersistentVolumeClaim in its place' : 'a Secret, ConfigMap or PersistentVolumeClaim in its place, or add the driver as an app'}.`
          : 'Remove this PersistentVolume, and any `volumeName` or empty `storageClassName` of its claim: the lab then provisions a volume.',
      severity: errorIf(mustStart(user.object) && isMounted),
      async isResolved(reader) {
        const list = (kind: string) => reader.list({ apiVersion: 'storage.k8s.io/v1', kind })
        if ((await list('CSIDriver')).some(({ metadata }) => isOfCloud || metadata.name === driver)) return true
        return (await list('CSINode')).some(({ spec }) => stringsAt(spec, 'drivers.name').includes(driver ?? ''))
      },
    },
  ]
}

/** A driver needs no CSIDriver object if its node plugin registers with the kubelet, and an operator may create both. */
const mayInstallDriver = (catalog: Catalog, driver: string): boolean =>
  catalog.ofKind('CSIDriver').some(({ ref }) => ref.name === driver) ||
  (catalog.objects.some(({ object }) =>
    stringsAt(podSpecOf(object), 'volumes.hostPath.path').some(path => path.includes('plugins_registry')),
  ) &&
    catalog.ofKind('CSIDriver').length === 0) ||
  ['csidrivers', 'daemonsets', '*'].some(name => findCreators(catalog).has(name))

/** Docker Desktop and minikube share these folders of a laptop with their node. */
const homeFolder = /^(\/(Users|home|hosthome|host_mnt|run\/desktop|mnt\/[c-e])\/|[A-Za-z]:)/

const findHomeFolders = (declared: Declared): readonly Finding[] =>
  fieldsAt(podFields(declared.object), 'volumes.hostPath')
    .filter(({ value }) => homeFolder.test(`${fieldAt(value, ['path'])}`))
    .filter(({ value }) => fieldAt(value, ['type']) !== 'DirectoryOrCreate')
    .map(({ value, path }) => {
      const folder = `${fieldAt(value, ['path'])}`
      const isCreated = listWrittenFolders(declared.object).includes(resolve(folder))
      return {
        declared,
        path,
        message: `${declared.id} mounts ${folder} from its node, which does not have the files of your machine`,
        next: isCreated
          ? '`up` creates it as an empty folder. If the pod needs files, put them into the image or a ConfigMap.'
          : 'Put them into the image or a ConfigMap. If the folder may start empty, write `type: DirectoryOrCreate`.',
        severity: 'warning',
      }
    })

/** What a pod mounts to inspect or configure its node. */
const systemFolder = /^\/($|(dev|etc|lib|proc|run|sys|usr|var\/(run|log|lib\/(kubelet|docker|containerd)))(\/|$))/

/** The hostPath volumes that a workload may write its data to. */
const listDataFolders = (workload: AnyObject): readonly Field[] =>
  fieldsAt(podFields(workload), 'volumes').filter(
    ({ value: volume }) =>
      stringsAt(volume, 'hostPath.path').some(folder => !systemFolder.test(folder)) &&
      fieldsAt(containerFields(workload), 'volumeMounts').some(
        ({ value: mount }) => fieldAt(mount, ['name']) === fieldAt(volume, ['name']) && !fieldAt(mount, ['readOnly']),
      ),
  )

function findUnpinnedHostPath(
  declared: Declared,
  path: FieldPath,
  user: Declared,
  nodes: readonly PlannedNode[],
): readonly Finding[] {
  const eligible = selectNodes(user.object, nodes).map(({ name }) => name)
  if (eligible.length < 2 || user.ref.kind === 'DaemonSet') return []
  return [
    {
      declared,
      path,
      subject: user,
      message: `${user.id} keeps data in a hostPath and can run on ${eligible.length} nodes: a pod that moves finds an empty folder`,
      next: `Add \`nodeSelector: { ${hostnameLabel}: NODE }\` to the pod, with the node that has its data, or for a new app any of: ${eligible.join(', ')}.`,
      severity: 'warning',
    },
  ]
}
