import { join } from 'node:path'
import { expect, it } from 'vitest'
import { present } from '../../engine/resource/resource.ts'
import { writeRecord } from '../../engine/state/subnet.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import type { NetworkSpec } from './names.ts'
import { chooseSubnet, labNetwork } from './network.ts'

const folder = useEmptyFolder()

const spec = (more: Partial<NetworkSpec> = {}): NetworkSpec => ({
  lab: 'unit-test',
  record: join(folder, 'unit-test', 'network.json'),
  hosts: [],
  ...more,
})

it("passes over the subnet of a lab that does not run now, and of this machine's own links", async () => {
  const first = await chooseSubnet(spec())
  expect(first).not.toMatch(/^127\./)
  writeRecord(join(folder, 'stopped', 'network.json'), { subnet: first, addresses: {} })
  expect(await chooseSubnet(spec())).not.toBe(first)
  await expect(chooseSubnet(spec({ subnet: first }))).rejects.toThrow('is in use')
  await expect(chooseSubnet(spec({ subnet: '127.0.0.0/24' }))).rejects.toThrow('is in use')
})

it('refuses an address outside the network, and a network without room', async () => {
  const hosts = [{ name: 'cp', address: '10.200.0.10' }]
  await expect(chooseSubnet(spec({ hosts }))).rejects.toThrow('cp asks for 10.200.0.10')
  await expect(chooseSubnet(spec({ hosts, subnet: '10.201.0.0/24' }))).rejects.toThrow('not in the subnet')
  await expect(chooseSubnet(spec({ subnet: '10.201.0.0/28' }))).rejects.toThrow('too small')
})

it('refuses another subnet for a lab that has one', () => {
  const parts = { namespace: true, uplink: true, firewall: true, forwarding: true, clients: [] }
  const is = present({ subnet: '10.55.0.0/24', addresses: {}, ...parts })
  const will = { change: () => false }
  const [unnamed, same, other] = [{}, { subnet: '10.55.0.0/24' }, { subnet: '10.56.0.0/24' }].map(more =>
    labNetwork(spec(more)),
  )
  expect([unnamed, same, other].map(network => network?.diff(is, will).length)).toEqual([0, 0, 1])
  expect(other?.refuse?.(is, will)?.code).toBe('subnet-differs')
})
