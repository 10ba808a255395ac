import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import type { Node, Pod } from '../api/objects.ts'
import { bootScript, evaluateReports, findStaleStatus, nodeReported, parseBootInfo } from './node-reported.ts'

suiteNeeds('linux')

/** Runs the script on a host that has these containers on disk and in /run, as containerd's CRI plugin keeps them. */
function bootWith(onDisk: readonly string[], inRun: readonly string[]) {
  const filesIn = (top: string, ids: readonly string[]) =>
    ids.map(id => [join(top, 'containerd/io.containerd.grpc.v1.cri/containers', id, 'status'), ''])
  const cwd = writeFolder(Object.fromEntries([...filesIn('var/lib', onDisk), ...filesIn('run', inRun)]))
  const script = bootScript.replace(/\/(var\/lib|run)\/containerd/g, '.$&')
  return parseBootInfo(execFileSync('dash', ['-euc', script], { cwd, encoding: 'utf8' }))
}

const bootID = () => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()
const node = (bootID: string) => ({ status: { nodeInfo: { bootID } } }) as Node

/** By its time, each container is older than any boot: that is how they look after the clock was set forward. */
const pod = (id: string, phase = 'Running') =>
  ({
    metadata: { name: `of-${id}` },
    status: {
      phase,
      containerStatuses: [
        { containerID: `containerd://${id}`, state: { running: { startedAt: new Date(0).toJSON() } } },
      ],
    },
  }) as unknown as Pod

test('reads the boot id, also of a host without containerd', () => {
  expect(bootWith([], [])).toEqual({ id: bootID(), earlierContainers: [] })
  expect(() => parseBootInfo('')).toThrow('no boot id')
})

test.each([
  ['there are no pods yet', [], ''],
  ['the clock was set forward after a sleep', [pod('current')], ''],
  ['a container has started since the host was asked', [pod('newest')], ''],
  ['a pod was completed in an earlier boot', [pod('old', 'Succeeded')], ''],
  [
    'a container is from an earlier boot',
    [pod('current'), pod('old')],
    'the status of pod of-old predates the last boot',
  ],
])('reports when %s', (_, pods, stale) => {
  expect(findStaleStatus(bootWith(['old', 'current'], ['current']), node(bootID()), pods)).toBe(stale)
  expect(nodeReported('worker1').diff(present({ stale }), { change: () => false })).toHaveLength(stale ? 1 : 0)
})

const boot = present({ id: 'this-boot', earlierContainers: [] })

test("the node's report is stale if it has another boot id", () => {
  const stale = 'its kubelet has not reported since its host started'
  expect(evaluateReports(boot, present({ bootId: 'another', running: [] }))).toEqual(present({ stale }))
})

test('a missing node is absent, and an unknown state stays unknown', () => {
  expect(evaluateReports(boot, absent)).toEqual(absent)
  expect(evaluateReports(unknown('until worker1 exists'), absent)).toEqual(absent)
  expect(evaluateReports(unknown('no answer'), present({ bootId: '', running: [] }))).toEqual(unknown('no answer'))
  expect(evaluateReports(boot, unknown('no answer'))).toEqual(unknown('no answer'))
})
