import { expect, test, vi } from 'vitest'
import { openCa } from '../../../engine/pki/authority.ts'
import { labOf, runningOnLocalhost } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { Node, Pod } from '../../../kube/api/objects.ts'
import { awaitWorkingParts, judgeObjects } from './working-parts.ts'

const conditions = (isReady: boolean) => [{ type: 'Ready', status: isReady ? 'True' : 'False' }]
const node = (name: string, bootID: string) =>
  ({
    kind: 'Node',
    metadata: { name },
    status: { nodeInfo: { bootID }, conditions: conditions(true) },
  }) as unknown as Node
const pod = (name: string, nodeName: string, phase: string) =>
  ({
    kind: 'Pod',
    metadata: { name },
    spec: { nodeName },
    status: { phase, conditions: conditions(phase === 'Running') },
  }) as unknown as Pod
const workload = (kind: string, status: Record<string, number>) => ({
  apiVersion: 'apps/v1',
  kind,
  metadata: { name: 'web' },
  status,
})

test('a stale Ready does not count, and pods that cannot come back are left out', () => {
  const boot = { id: 'now', earlierContainers: [] }
  const problems = judgeObjects({
    nodes: [node('a', 'now'), node('b', 'earlier'), node('stopped', 'earlier')],
    pods: [
      pod('web', 'a', 'Running'),
      pod('new', 'a', 'Pending'),
      pod('once', 'a', 'Failed'),
      pod('far', 'stopped', 'Running'),
    ],
    workloads: [
      workload('Deployment', { replicas: 2, readyReplicas: 2 }),
      workload('DaemonSet', { desiredNumberScheduled: 3, numberReady: 1 }),
    ],
    boots: new Map(Object.entries({ a: boot, b: boot })),
  })
  expect(Object.fromEntries(problems)).toEqual({
    'Node a': '',
    'Node b': 'its kubelet has not reported since its host started',
    'Node stopped': 'its host does not run',
    'Pod web': '',
    'Pod new': 'it is starting',
    'Deployment web': '',
    'DaemonSet web': '1 of 3 pods are ready',
  })
})

test("with an expired certificate of the lab's own, nothing is awaited, and up is advised", async () => {
  const stateFolder = writeFolder()
  await (await openCa(stateFolder, 'old')).server('registry', ['registry.test'], 90)
  const lab = labOf(['cp'], { 'control-plane': ['cp'], registry: ['cp'] })
  const run = createRun({ lab, stateFolder, signal: AbortSignal.timeout(5000) })
  run.hosts.found = new Map([['cp', runningOnLocalhost]])
  vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 91 * 86_400_000)
  await awaitWorkingParts(run, ['Node cp'])
  expect(run.ending.reminders).toEqual([expect.stringMatching(/certificates have expired.*\bup\b/)])
})
