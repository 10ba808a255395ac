/** Real hosts for the machines and instances of a simulated provider: blank local hosts with the same names. */
import { join } from 'node:path'
import type { Provider } from '../../../engine/provider/provider.ts'
import { convergePlan } from '../converge-plan.ts'
import { type ScratchSize, scratchLab } from '../scratch-lab.ts'

export interface RealHost {
  readonly name: string
  /** Folder of the simulated provider's state, including its local lab, whose name is in STAND_IN_LAB. */
  readonly folder: string
  readonly size?: Partial<ScratchSize>
  readonly subnet?: string
}

export interface WayIn {
  readonly address: string
  /** Login of the local lab's own user, `debian`. */
  readonly key: string
}

/** Creates what all hosts share; called once before several of them boot together. */
export async function openRealLab(folder: string): Promise<void> {
  const provider = await labOf({ name: 'none', folder })
  await provider.preflight()
  await convergePlan({ shared: provider.create().shared, hosts: new Map() }, 'shared-first')
}

/** Creates a host, or starts it if its power was cut. */
export async function bootHost(host: RealHost): Promise<WayIn> {
  const provider = await labOf(host)
  await provider.preflight()
  await convergePlan(provider.create(), 'shared-first')
  const found = (await provider.find()).get(host.name)
  if (found?.is !== 'running') throw new Error(`${host.name} is ${found?.is}`)
  return { address: found.address, key: found.endpoint.identityFiles[0] ?? '' }
}

/** Removes only this host; the lab's network is removed with the last step of a test. */
export async function removeHost(host: RealHost): Promise<void> {
  const list = (await labOf(host)).destroy().hosts.get(host.name) ?? []
  await convergePlan({ shared: [], hosts: new Map([[host.name, list]]) }, 'hosts-first')
}

/** Removes all hosts and what they share. */
export async function removeAll(folder: string): Promise<void> {
  await convergePlan((await labOf({ name: 'none', folder })).destroy(), 'hosts-first')
}

async function labOf({ name, folder, size, subnet }: RealHost): Promise<Provider> {
  const hosts = { [name]: { memory: '1G', cpus: 1, ...size } }
  const lab = { name: labName(), stateFolder: realFolder(folder), hosts }
  return (await scratchLab({ ...lab, ...(subnet ? { subnet } : {}) })).provider
}

const labName = (): string => process.env.STAND_IN_LAB ?? 'stand-in'

/** State home of the local lab. */
export const realHome = (folder: string): string => join(folder, 'real')
const realFolder = (folder: string): string => join(realHome(folder), 'andamio', labName())
