import { expect, it } from 'vitest'
import { stringify } from 'yaml'
import { parseInventory } from '../../engine/inventory/parse.ts'
import { type ProviderName, providerFields, providerNames } from '../../engine/inventory/provider-fields.ts'
import { catchProblems } from '../../engine/inventory/testing/problems.ts'
import { play } from '../../engine/play/plays/play.ts'
import { inventoryValidator } from './lab-validation.ts'
import * as roles from './roles.ts'

const roleVars = Object.fromEntries(Object.values(roles).map(role => [role.name, role.vars]))
const needs = inventoryValidator([play('Build', { on: 'all', roles: [roles.kubernetes, roles.controlPlane] })])

const settings: Readonly<Record<ProviderName, object>> = {
  local: {},
  static: { sshConfig: 'none' },
  ec2: { region: 'eu-west-1', operators: '203.0.113.7/32' },
  vagrant: { network: '192.168.56.0/24' },
  multipass: {},
  docker: {},
}
const size: Readonly<Record<ProviderName, object>> = {
  local: { memory: '3G', cpus: 2 },
  static: { address: '192.0.2.10' },
  ec2: { type: 't3.medium' },
  vagrant: { memory: '3G', cpus: 2 },
  multipass: { memory: '3G', cpus: 2 },
  docker: {},
}

/** Returns the paths of all reported problems of a lab that is valid except for these values. */
function problemPaths(provider: ProviderName, own: object, host: object, vars = {}): string[] {
  const cp = { groups: ['control-plane', 'cluster'], ...size[provider], ...host }
  const given = provider in own ? own : { [provider]: { ...settings[provider], ...own } }
  const problems = catchProblems(() =>
    parseInventory('lab.yaml', stringify({ lab: 'odd', provider, ...given, hosts: { cp }, vars }), { roleVars, needs }),
  )
  return problems.map(({ path }) => path)
}

const odd = [null, true, -1, '', [], [7], { a: 'b' }]

it.each(providerNames)('reports each invalid value of provider %s at its field, and nowhere else', provider => {
  expect(problemPaths(provider, {}, {})).toEqual([])
  const fields = { [provider]: providerFields[provider].settings, 'hosts.cp': providerFields[provider].host }
  for (const [at, shape] of Object.entries(fields))
    for (const field of Object.keys(shape))
      for (const value of odd) {
        const problems =
          at === provider
            ? problemPaths(provider, { [field]: value }, {})
            : problemPaths(provider, {}, { [field]: value })
        const elsewhere = problems.filter(path => path.replace(/\.\d+$/, '') !== `${at}.${field}`)
        // No field accepts a map: one that does would not check its value.
        const unseen = typeof value === 'object' && value !== null && 'a' in value && problems.length === 0
        expect({ field, value, elsewhere, unseen }).toEqual({ field, value, elsewhere: [], unseen: false })
      }
  for (const value of [null, 'a', 7, [], [{}]])
    expect(problemPaths(provider, { [provider]: value }, {})).toEqual([provider])
})

it('refuses hosts in the networks of pods and services, with any provider', () => {
  expect(problemPaths('local', { subnet: '10.244.7.0/24' }, {})).toEqual(['local.subnet'])
  const pinned = { 'service-network': { subnet: '10.96.0.0/12' } }
  expect(problemPaths('vagrant', { network: '10.96.0.0/16' }, {}, pinned)).toEqual(['vagrant.network'])
  // Only selects one of several addresses.
  expect(problemPaths('multipass', { network: '10.0.0.0/8' }, {})).toEqual([])
  expect(problemPaths('static', {}, { address: '10.244.0.5' })).toEqual(['hosts.cp.address'])
  expect(problemPaths('static', {}, { internal: '10.96.0.1' }, pinned)).toEqual(['hosts.cp.internal'])
  // The lab then gets another range.
  expect(problemPaths('static', {}, { internal: '10.96.0.1' })).toEqual([])
})

it('refuses settings of the pod network that cannot work', () => {
  const problems = (flannel: object, provider: ProviderName = 'local') => problemPaths(provider, {}, {}, { flannel })
  expect(problems({ subnet: '10.42.0.0/16', backend: 'host-gw', mtu: 1400 })).toEqual([])
  expect(problems({ subnet: '10.42.0.1/16', backend: 'udp', mtu: 14 }).toSorted()).toEqual(
    ['backend', 'mtu', 'subnet'].map(name => `vars.flannel.${name}`),
  )
  expect(problems({ backend: 'host-gw' }, 'ec2')).toEqual(['vars.flannel.backend'])
  expect(problems({ subnet: '192.168.0.0/16' }, 'vagrant')).toEqual(['vagrant.network'])
  expect(problemPaths('static', {}, { address: '10.244.0.5' }, { flannel: { subnet: '10.42.0.0/16' } })).toEqual([])
})

it('refuses a Service range that cannot work', () => {
  const problems = (subnet: unknown) => problemPaths('local', {}, {}, { 'service-network': { subnet } })
  for (const subnet of ['10.245.0.0/16', '172.16.0.0/12', '192.168.7.0/24']) expect(problems(subnet)).toEqual([])
  for (const subnet of [
    '10.245.0.0',
    '10.0.0.0/8',
    '10.1.0.0/28',
    '10.1.0.1/16',
    '8.8.0.0/16',
    '10.240.0.0/12',
    'fd00::/108',
    7,
  ])
    expect([subnet, ...new Set(problems(subnet))]).toEqual([subnet, 'vars.service-network.subnet'])
})

it('refuses Vagrant networks that are too small, and reserved addresses in them', () => {
  expect(problemPaths('vagrant', { network: '192.168.56.7/24' }, {})).toEqual(['vagrant.network'])
  expect(problemPaths('vagrant', { network: '192.168.56.0/25' }, {})).toEqual(['vagrant.network'])
  for (const [number, problems] of [
    [0, 1],
    [1, 1],
    [2, 0],
    [254, 0],
    [255, 1],
  ])
    expect([number, problemPaths('vagrant', {}, { address: `192.168.56.${number}` }).length]).toEqual([
      number,
      problems,
    ])
})

it('accepts addresses and host names, and nothing that only resembles one', () => {
  for (const address of ['192.0.2.1', 'k8s-1.lab.example', 'db_1', '2001:db8::1', '9lives', '3com.example'])
    expect([address, problemPaths('static', {}, { address, internal: '10.0.0.1' })]).toEqual([address, []])
  for (const address of [
    '192.0.2.999',
    '192.0.2.1:22',
    'ann@192.0.2.1',
    'host.example:22',
    '192.0.2',
    '2001:db8::1::2',
  ])
    expect([address, problemPaths('static', {}, { address })]).toEqual([address, ['hosts.cp.address']])
})
