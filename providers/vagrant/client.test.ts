import { beforeEach, expect, it } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import type { CallTool } from '../shared/call-tool.ts'
import { VagrantClient } from './client.ts'
import { findBlockers } from './provider.ts'
import { exitsWith, FakeVagrant } from './testing/fake-vagrant.ts'

const project = useEmptyFolder()
let there: FakeVagrant
beforeEach(() => {
  there = new FakeVagrant(project, { cp: { state: 'not_created' }, worker1: { state: 'not_created' } })
})

const call: CallTool = async (_, { args, env }) => {
  const elsewhere = env?.VAGRANT_CWD !== project && args[0] === 'status'
  const { code, stdout, stderr } = elsewhere ? there.hypervisorCheckResult : there.answer(args)
  return { code, stdout: Buffer.from(stdout), stderr }
}
const client = () => new VagrantClient(project, undefined, undefined, call)
const calls = (words: string) => there.calls.filter(call => call.startsWith(words))

const missing = [
  ['NoDefaultProvider', 'No usable default provider could be found for your system.\n\nVagrant relies on'],
  ['ProviderNotFound', "The provider 'libvirt' could not be found, but was requested to\nback the machine 'one'."],
  [
    'ProviderNotUsable',
    "The provider 'virtualbox' that was requested to back the machine\n'one' is reporting that it isn't",
  ],
] as const

it.each(missing)('reports a missing hypervisor before it creates anything: %s', async (name, words) => {
  there.hypervisorCheckResult = exitsWith(name, words)
  const cause = expect.stringContaining(`${name}: ${words.split('\n')[0]?.replace(/\.$/, '')}`)
  const next = expect.stringMatching(/VirtualBox.*libvirt.*--inventory local/)
  const failure = expect.objectContaining({ code: 'hypervisor-missing', cause, next })
  expect(await findBlockers(client(), [])).toEqual([failure])
  expect(there.calls).toEqual(['--version'])
  there.hypervisorCheckResult = exitsWith(
    'HomeDirectoryNotAccessible',
    'The home directory you specified is not accessible.',
  )
  expect(await findBlockers(client(), [])).toMatchObject([{ code: 'tool-failed' }])
})

it('creates machines together, and reports which one failed', async () => {
  const one = client()
  await Promise.all(['cp', 'worker1'].map(name => one.up(name)))
  expect(calls('up')).toEqual(['up cp worker1 --machine-readable'])
  there.machineUpFailure = {
    name: 'cp',
    result: exitsWith('VMBootTimeout', 'Timed out while waiting for the machine to boot.'),
  }
  const both = await Promise.allSettled(['cp', 'worker1'].map(name => one.up(name)))
  expect(both.map(({ status }) => status)).toEqual(['rejected', 'fulfilled'])
  expect(calls('up').slice(1)).toEqual(
    ['up cp worker1', 'up cp', 'up worker1'].map(each => `${each} --machine-readable`),
  )
})

// Lines of vagrant-libvirt 0.11.2.
it.each([
  ['Creating domain with the following settings...', 'not_created', 1],
  ['Creating domain with the following settings...', 'shutoff', 0],
  ['Creating image (snapshot of base box volume).', 'not_created', 0],
])('a failed up removes only a new disk without a machine: %s, %s', async (line, state, removals) => {
  there.machines.cp = { state }
  there.upFailure = { code: 1, stdout: `1798424404,cp,ui,info,==> cp: ${line}\n`, stderr: '' }
  await expect(client().up('cp')).rejects.toThrow('vagrant up failed')
  expect(calls('destroy')).toHaveLength(removals)
})
