import { expect, test } from 'vitest'
import { drill } from '../../../course/commands/drill/drill.ts'
import { type Answer, present, unknown } from '../../../engine/resource/resource.ts'
import { writeFiles } from '../../../engine/testing/files.ts'
import { migrateSavedDrill } from '../../migrations/04-drill-faults.ts'
import { writeDrillRecord } from '../../state/drill-record.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { resumeDrill, suspendDrill } from './drill-faults.ts'

const hosts = ['cp', 'worker1', 'worker2']
const injections = ['worker1: systemctl stop kubelet', 'worker2: sysctl -qw net.ipv4.ip_forward=0']

/** `answer` is what the hosts say when they are asked whether their fault remains. */
async function startDrill(answer: Answer<string> = present('yes')) {
  const commands: string[] = []
  const run = Object.assign(new FakeLab().run(), {
    reach: () => ({ readOn: async () => answer }),
  })
  Object.assign(run.hosts, {
    writer: async (host: string) => ({ run: async (script: string) => commands.push(`${host}: ${script}`) }),
  })
  const faults = [
    { kind: 'stopped', host: 'worker1', name: 'kubelet' },
    { kind: 'no-forwarding', host: 'worker2' },
    { kind: 'stopped', host: 'cp', name: 'etcd' },
  ] as const
  await writeDrillRecord(run, { name: 'kubelet', startedAt: '2026-01-02T03:04:05Z', hintsShown: 0, faults })
  return { run, commands }
}

test.each([
  ['that are present return once, unless they are on a disk', present('yes'), hosts, injections],
  ['of hosts that do not answer return', unknown('timeout'), hosts, injections],
  ['that the student has repaired stay away', present(''), hosts, []],
  ['of a lab that the student has stopped stay away', unknown('stopped'), [], []],
])('faults %s', async (_, answer, running, expected) => {
  const { run, commands } = await startDrill(answer)
  await suspendDrill(run, running)
  expect(await migrateSavedDrill(run, running)).toEqual({})
  await resumeDrill(run, async () => expect(commands).toEqual([]))
  await resumeDrill(run)
  expect(commands).toEqual(expected)
})

test('a checkpoint of 0.7.0 gets its faults back', async () => {
  const { run, commands } = await startDrill()
  writeFiles(run.stateFolder, await migrateSavedDrill(run, hosts))
  await resumeDrill(run)
  expect(commands).toEqual(injections)
})

test('an interrupted save does not solve the drill', async () => {
  const { run, commands } = await startDrill()
  await suspendDrill(run, hosts)
  await expect(drill('judge').perform(run)).rejects.toMatchObject({ failure: { code: 'drill-not-repaired' } })
  expect(commands).toEqual(injections)
})
