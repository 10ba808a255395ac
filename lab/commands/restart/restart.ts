import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { play } from '../../../engine/play/plays/play.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, type Pod, showRef } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { findOwner, findUnlabelled } from '../../../kube/manifest/adoption.ts'
import type { Catalog, Declared } from '../../../kube/manifest/catalog.ts'
import { podsOfWorkload } from '../../../kube/manifest/diagnosis.ts'
import { isLabelledByUs, ownerLabel, ownerOf } from '../../../kube/manifest/ownership.ts'
import { podsDeleted } from '../../../kube/manifest/pods-deleted.ts'
import { endApp } from '../../../kube/manifest/servers-ended.ts'
import { showWorkload } from '../../../kube/nodes/data.ts'
import { labObjects, manifests } from '../../../roles/manifests/role.ts'
import { askToAdopt } from '../../apps/deploy/adoption.ts'
import { chosenSystems } from '../../inventory/lab-systems.ts'
import { credentials } from '../../steps/access/credentials.ts'
import { needCluster } from '../../steps/access/login.ts'
import { prepareAppVolumes } from '../../steps/storage/app-volumes.ts'
import { locateHostPaths } from '../../steps/storage/host-paths.ts'
import type { LabContext } from '../command.ts'

const title = 'Delete the pods'

export const restartSteps = (name: string, { deployment }: LabContext): readonly Step[] => [
  deployment.prepare(),
  needCluster(),
  askToAdopt(),
  prepareAppVolumes(),
  locateHostPaths(),
  deletePods(name),
  credentials(),
  deployment.applying(play('Apply manifests in order', { on: cluster, roles: [manifests] })),
]

/** Deletes all pods of a system. Controllers recreate theirs; a bare pod needs its manifest applied again. */
export const deletePods = (name: string): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const folders = chosenSystems(run, name).flatMap(({ use }) => use.manifests ?? [name])
      const owners = new Set(folders.map(folder => ownerOf(run.lab.name, folder)))
      const catalog = run.lab.apps?.[name] && labObjects(run.view(cluster.name))
      const deleteExcept = (ended: readonly Declared[]) =>
        podsDeleted(name, async reader =>
          [
            ...(await podsOf(reader, [...owners])),
            ...(catalog ? await findPodsFromKubectl(reader, catalog, name) : []),
          ].filter(pod => !ended.some(({ ref }) => showRef(ref) === showWorkload(pod))),
        )
      const resources = catalog ? endApp(catalog, name, deleteExcept) : [deleteExcept([])]
      await playList(run, title, cluster.name, false, async () =>
        resources.map(resource => ({ resource, role: 'manifests' })),
      )
      stopIfFailed(run)
    },
  })

const workloads = ['Deployment', 'StatefulSet', 'DaemonSet']

/** The bare pods in these owners' manifests, and the pods of their workloads. */
async function podsOf(reader: ClusterReader, owners: readonly string[]): Promise<readonly Pod[]> {
  const labelSelector = `${ownerLabel} in (${owners.join(', ')})`
  const [barePods, ...workloadLists] = await Promise.all([
    reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { labelSelector }),
    ...workloads.map(kind => reader.list<AnyObject>({ apiVersion: 'apps/v1', kind }, { labelSelector })),
  ])
  const workloadPods = await Promise.all(
    workloadLists
      .flat()
      .filter(isLabelledByUs)
      .map(set => podsOfWorkload(reader, set)),
  )
  return [...barePods.filter(isLabelledByUs), ...workloadPods.flat()]
}

/** The same for the objects that are adopted after their pods have been deleted. */
async function findPodsFromKubectl(reader: ClusterReader, catalog: Catalog, app: string): Promise<readonly Pod[]> {
  const objects = (await findUnlabelled(reader, catalog, [app])).flatMap(({ live }) => (findOwner(live) ? [] : live))
  const lists = objects.map(async object => {
    if (kindOf(object) === 'Pod') return [object as unknown as Pod]
    return workloads.includes(kindOf(object)) ? podsOfWorkload(reader, object) : []
  })
  return (await Promise.all(lists)).flat()
}
