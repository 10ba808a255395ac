import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { identify } from '../../engine/process/identity.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { forgetAddress, readRecord, subnetsOfOtherLabs, writeRecord } from '../../engine/state/subnet.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { labNetwork, type NetworkState, noLabNetwork } from './network.ts'
import { rootlessNetworkDriver } from './user-network.ts'

const folder = useEmptyFolder()

const still = { change: () => false }
const whole: NetworkState = {
  subnet: '10.55.0.0/24',
  addresses: { cp: '10.55.0.10' },
  namespace: true,
  uplink: true,
  firewall: true,
  clients: [],
  forwarding: true,
}
const network = () =>
  labNetwork({ lab: 'unit-test', record: join(folder, 'unit-test', 'network.json'), hosts: [{ name: 'cp' }] })

it('is absent for every user if no part of it was created', async () => {
  expect(await (network().probe as ApiProbe<NetworkState, undefined>).read(undefined)).toEqual(absent)
})

it('is complete only with every part and an address for every host', () => {
  expect(network().diff(present(whole), still)).toEqual([])
  expect(network().diff(present({ ...whole, firewall: false }), still)).toEqual([
    { attribute: 'firewall', before: false, after: true },
  ])
  expect(network().diff(present({ ...whole, addresses: {} }), still)).toEqual([
    { attribute: 'address of cp', before: null, after: { late: 'the next free address' } },
  ])
  expect(network().diff(absent, still)).toHaveLength(1)
})

it('closes the lab of an earlier release, and follows the clients of the inventory', () => {
  expect(network().diff(present({ ...whole, clients: null }), still)).toEqual([
    { attribute: 'clients', before: 'any network', after: 'this machine' },
  ])
  expect(network().diff(present({ ...whole, clients: ['192.0.2.0/24'] }), still)).toEqual([
    { attribute: 'clients', before: 'this machine, 192.0.2.0/24', after: 'this machine' },
  ])
})

it('must be removed while any part of it exists', () => {
  const gone = noLabNetwork({ lab: 'unit-test', record: join(folder, 'network.json'), hosts: [] })
  expect(gone.diff(present({ ...whole, namespace: false }), still)).toHaveLength(1)
  expect(gone.diff(absent, still)).toEqual([])
})

it("ends a rootless lab's processes although its damaged record was deleted", async () => {
  const lab = labLayout(join(folder, 'rootless'))
  const keeper = spawn('sleep', ['60'])
  onTestFinished(() => void keeper.kill())
  const ended = once(keeper, 'exit')
  writeFileAtomically(join(lab.uplink, 'keeper.json'), JSON.stringify(await identify(keeper.pid ?? 0)))
  const spec = { lab: 'unit-test', record: lab.network, hosts: [] }
  const driver = rootlessNetworkDriver(spec, lab, () => [])
  expect(noLabNetwork(spec, driver).diff((await driver.read()) as never, still)).toHaveLength(1)
  await driver.remove()
  await ended
  expect(await driver.read()).toEqual(absent)
})

it("remembers addresses, frees those of removed hosts, and knows the other labs' subnets", async () => {
  const [one, two] = ['one', 'two'].map(lab => join(folder, lab, 'network.json')) as [string, string]
  writeRecord(one, { subnet: '10.55.0.0/24', addresses: { a: '10.55.0.10', b: '10.55.0.11' } })
  writeRecord(two, { subnet: '10.55.7.0/24', addresses: {} })
  await writeFile(join(folder, 'notes.txt'), 'a file among the labs')
  forgetAddress(one, 'a')
  forgetAddress(one, 'never-there')
  expect(readRecord(one)?.addresses).toEqual({ b: '10.55.0.11' })
  expect(await subnetsOfOtherLabs(one)).toEqual(['10.55.7.0/24'])
})
