import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { writerOf } from '../../../kube/checks/cluster-reader.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { Sandbox, sandboxNamespace } from '../../../systems/sandbox.ts'
import { cluster } from './checks/cluster.ts'
import { health } from './checks/health.ts'
import { concurrentChecks, createPodFromDeployment, kinds, type Lesson, namespace } from './checks/lesson.ts'
import { placement } from './checks/placement.ts'
import { deleteSandboxAndVolumes, provisionVolume, storage, volumesOf } from './checks/storage.ts'
import { workloads } from './checks/workloads.ts'

const lessons: readonly Lesson[] = [...cluster, ...workloads, ...health, ...placement, ...storage]
const inOrder = [...lessons.filter(({ alone }) => !alone), ...lessons.filter(({ alone }) => alone)]

/** The checks work in a namespace of their own, so that they leave alone what students do in `lessons`. */
export const checks = ({ run, ids, atEnd }: CheckedLab): readonly Check[] => {
  let pending: Promise<Sandbox> | undefined
  const getSandbox = (): Promise<Sandbox> => (pending ??= begin())
  async function begin(): Promise<Sandbox> {
    const sandbox = new Sandbox(run, await writerOf(run), sandboxNamespace(namespace))
    atEnd(async () => void (await deleteSandboxAndVolumes(sandbox)))
    // An interrupted run may have left the namespace or volumes behind.
    await deleteSandboxAndVolumes(sandbox)
    await sandbox.begin()
    await sandbox.create(kinds.configMap, 'web', { data: { greeting: 'hello' } })
    // Several checks share this pod, because a pod takes seconds to start on a small lab.
    await createPodFromDeployment(sandbox, 'web', 'page')
    return sandbox
  }
  return [
    ...concurrentChecks({ run, ids }, inOrder, getSandbox),
    {
      id: 'S5-20',
      title: 'Deleting a namespace deletes its objects and their volumes',
      async look() {
        const sandbox = await getSandbox()
        await provisionVolume(sandbox, 'last')
        const pods = await sandbox.writer.list(kinds.pod, { namespace: sandbox.namespace })
        const volumes = await volumesOf(sandbox)
        const seconds = await deleteSandboxAndVolumes(sandbox)
        expect(pods.length > 0 && volumes.length > 0, 'there was nothing to delete')
        return `${pods.length} pods and ${volumes.length} volumes were gone after ${seconds.toFixed(0)} s`
      },
    },
  ]
}
