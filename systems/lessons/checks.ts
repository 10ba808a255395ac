import { type Check, expect } from '../../engine/play/checks.ts'
import { writerOf } from '../../kube/checks/cluster-reader.ts'
import type { CheckedLab } from '../../kube/systems/system.ts'
import { Trial, trialNamespace } from '../trial.ts'
import { cluster } from './checks/cluster.ts'
import { health } from './checks/health.ts'
import { kinds, type Lesson, namespace, podLike, sideBySide } from './checks/lesson.ts'
import { placement } from './checks/placement.ts'
import { newVolume, removeAll, storage, volumesOf } from './checks/storage.ts'
import { workloads } from './checks/workloads.ts'

const lessons: readonly Lesson[] = [...cluster, ...workloads, ...health, ...placement, ...storage]
const inOrder = [...lessons.filter(({ alone }) => !alone), ...lessons.filter(({ alone }) => alone)]

/** The checks work in a namespace of their own, so that they leave alone what students do in `lessons`. */
export const checks = ({ run, ids, atEnd }: CheckedLab): readonly Check[] => {
  let begun: Promise<Trial> | undefined
  const trialOf = (): Promise<Trial> => (begun ??= begin())
  async function begin(): Promise<Trial> {
    const trial = new Trial(run, await writerOf(run), trialNamespace(namespace))
    atEnd(async () => void (await removeAll(trial)))
    // An interrupted run may have left the namespace or volumes behind.
    await removeAll(trial)
    await trial.begin()
    await trial.create(kinds.configMap, 'web', { data: { greeting: 'hello' } })
    // Several checks share this pod, because a pod takes seconds to start on a small lab.
    await podLike(trial, 'web', 'page')
    return trial
  }
  return [
    ...sideBySide({ run, ids }, inOrder, trialOf),
    {
      id: 'S5-20',
      title: 'Deleting a namespace deletes its objects and their volumes',
      async look() {
        const trial = await trialOf()
        await newVolume(trial, 'last')
        const pods = await trial.writer.list(kinds.pod, { namespace: trial.namespace })
        const volumes = await volumesOf(trial)
        const seconds = await removeAll(trial)
        expect(pods.length > 0 && volumes.length > 0, 'there was nothing to delete')
        return `${pods.length} pods and ${volumes.length} volumes were gone after ${seconds.toFixed(0)} s`
      },
    },
  ]
}
