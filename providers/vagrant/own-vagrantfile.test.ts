import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { catchProblems } from '../../engine/inventory/testing/problems.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import type { CallTool } from '../shared/call-tool.ts'
import { createTestContext } from '../testing/context.ts'
import { convergePlan } from '../testing/converge-plan.ts'
import { vagrantProvider } from './provider.ts'
import { type FakeMachine, FakeVagrant } from './testing/fake-vagrant.ts'
import { type Guest, hostKey, nat } from './testing/guest.ts'
import { validateVagrantInventory } from './validate.ts'

suiteNeeds('root', 'ip')

const folder = useEmptyFolder()
let there: FakeVagrant
beforeEach(() => writeFiles(folder, { 'theirs/Vagrantfile': '' }))

const call: CallTool = async (_, { args, env }) => {
  expect(env).toMatchObject({ VAGRANT_CWD: join(folder, 'theirs') })
  const { code, stdout, stderr } = there.answer(args)
  return { code, stdout: Buffer.from(stdout), stderr }
}

function provider(machines: Record<string, FakeMachine>, hosts: object = { cp: { machine: 'Master' } }, settings = {}) {
  there = new FakeVagrant(join(folder, 'theirs'), machines)
  const context = createTestContext('vagrant', { ...hosts }, { folder: './theirs', ...settings }, join(folder, 'state'))
  const lab = { ...context.lab, file: join(folder, 'lab.yaml') }
  return vagrantProvider({ ...context, lab }, { call, polling: { limit: 5, every: 0.01 } })
}

it('starts machines with other names, reads keys and addresses, and never removes them', async () => {
  const own = provider({ Master: { state: 'poweroff' }, other: { state: 'not_created' } })
  expect((await own.find()).get('cp')).toEqual({ is: 'stopped', why: 'it is poweroff' })
  expect(await convergePlan(own.create())).toEqual(['vagrant-machine cp', 'host-key cp'])
  expect((await own.find()).get('cp')).toMatchObject({
    is: 'running',
    address: '192.168.56.10',
    endpoint: { address: '192.168.56.10', port: 22, hostKeyAlias: 'cp' },
  })
  expect(own.hostsStay).toBe(true)
  expect(own.destroy()).toEqual({ shared: [], hosts: new Map() })
  expect(there.machines.other).toEqual({ state: 'not_created' })
})

it('does not trust a running machine before its host key was read', async () => {
  const own = provider({ Master: { state: 'running' } })
  expect((await own.find()).get('cp')).toEqual({ is: 'stopped', why: 'it runs, but its host key was not read yet' })
  expect(await convergePlan(own.create())).toEqual(['host-key cp'])
})

it('suggests a machine whose name differs only in case', async () => {
  const own = provider({ CP: { state: 'running' }, worker1: { state: 'running' } }, { cp: {} })
  expect(await own.findBlockers?.()).toMatchObject([
    {
      code: 'machine-unknown',
      message: 'The Vagrantfile has no machine cp',
      cause: 'there is CP, which differs by the case of its letters',
      next: expect.stringContaining('cp: { machine: CP }'),
    },
  ])
})

const guest = (...cards: readonly Guest['nics'][number][]): Guest => ({ hostKey, nics: [nat, ...cards] })
const [second, third] = [
  { name: 'eth1', address: '10.1.1.1/24' },
  { name: 'eth2', address: '10.2.2.2/24' },
]

it.each([
  ['only the one behind NAT', guest(), {}, 'it has only 10.0.2.15, behind NAT'],
  [
    'bridges of containers, which are not cards',
    guest(
      { name: 'docker0', address: '172.17.0.1/16', virtual: true },
      { name: 'cni0', address: '10.244.0.1/24', virtual: true },
    ),
    {},
    'it has only 10.0.2.15, behind NAT',
  ],
  ['two to choose from', guest(second, third), {}, 'it has more than one: 10.1.1.1, 10.2.2.2'],
  [
    'none in the network named',
    guest(second),
    { network: '10.9.0.0/16' },
    'no address in 10.9.0.0/16, only 10.0.2.15, 10.1.1.1',
  ],
])('refuses a machine without an address for others: %s', async (_, says, settings, cause) => {
  const own = provider({ Master: { state: 'running', guest: says } }, undefined, settings)
  await expect(convergePlan(own.create())).rejects.toMatchObject({ failure: { code: 'machine-no-address', cause } })
})

it('uses the address in the given network, or the one that Vagrant itself connects to', async () => {
  const cards = guest(second, third)
  const named = provider({ Master: { state: 'running', guest: cards } }, undefined, { network: '10.2.0.0/16' })
  await convergePlan(named.create())
  expect((await named.find()).get('cp')).toMatchObject({ address: '10.2.2.2' })
  await rm(join(folder, 'state'), { recursive: true })
  const login = 'Host Master\n  HostName 10.1.1.1\n  User debian\n  Port 22\n  IdentityFile /k\n'
  const direct = provider({ Master: { state: 'running', guest: cards, login } })
  await convergePlan(direct.create())
  expect((await direct.find()).get('cp')).toMatchObject({ address: '10.1.1.1', endpoint: { user: 'debian' } })
})

it('names the provider that supports a machine behind a ProxyCommand', async () => {
  const login = 'Host Master\n  HostName 127.0.0.1\n  User debian\n  Port 22\n  ProxyCommand ssh b nc %h %p\n'
  const own = provider({ Master: { state: 'running', login } })
  await convergePlan(own.create())
  expect((await own.find()).get('cp')).toMatchObject({ is: 'unknown', why: expect.stringContaining('ProxyCommand') })
})

function messages(text: string): readonly string[] {
  const file = join(folder, 'lab.yaml')
  const problems = catchProblems(() =>
    parseInventory(file, `lab: own\nprovider: vagrant\n${text}`, { roleVars: {}, needs: validateVagrantInventory }),
  )
  return problems.map(({ place, path, message }) => `${place.replace(`${file}:`, '')} ${path}: ${message}`)
}

it('refuses settings that would have no effect, and machines whose names are too similar', () => {
  const theirs = 'vagrant: { folder: theirs }\n'
  expect(messages(`${theirs}hosts:\n  a: {}\n  b: { machine: B2 }\n`)).toEqual([])
  const addressed = 'hosts:\n  a: { memory: 1G, cpus: 1, address: 192.168.56.30 }\n'
  expect(messages(`vagrant: { network: 192.168.56.0/24 }\n${addressed}`)).toEqual([])
  for (const settings of ['', 'vagrant: { network: 192.168.57.0/24 }\n'])
    expect(messages(`${settings}${addressed}`)).toEqual([
      expect.stringMatching(/hosts\.a\.address: is not in the network of the hosts$/),
    ])
  expect(messages(`${theirs}hosts:\n  a: { memory: 1G }\n`)).toEqual([
    '5:16 hosts.a.memory: your own Vagrantfile sets this',
  ])
  expect(messages(`${theirs}hosts:\n  a: { machine: N1 }\n  b: { machine: n1 }\n`)).toEqual([
    '6:17 hosts.b.machine: is also the machine of a, ignoring case',
  ])
  expect(messages('vagrant: { folder: gone }\nhosts:\n  a: {}\n')).toEqual(['3:20 vagrant.folder: has no Vagrantfile'])
  expect(messages('hosts:\n  a: { machine: x }\n')).toEqual([
    '4:3 hosts.a: lacks memory or cpus',
    '4:17 hosts.a.machine: is for a Vagrantfile of your own',
  ])
})
