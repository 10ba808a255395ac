import { join } from 'node:path'
import type { Found } from '../../engine/provider/provider.ts'
import { convergePlan } from '../../test/support/converge-plan.ts'
import { type NativeHosts, startNativeHosts } from '../../test/support/native-host.ts'
import { scratchLab } from '../../test/support/scratch-lab.ts'
import { guestCpuSeconds } from '../guest-cpu.ts'

/** The running hosts of one scenario: containers or User Mode Linux. */
export interface Machines {
  readonly found: ReadonlyMap<string, Found>
  readonly native?: NativeHosts
  /** CPU time of all hosts since their boot. */
  cpuSeconds(): Promise<number>
  remove(): Promise<void>
}

export async function bootNative(names: readonly string[]): Promise<Machines> {
  const native = await startNativeHosts(names, { volumes: ['/var/lib/docker'] })
  return {
    native,
    found: new Map(native.hosts.map(({ name, address, endpoint }) => [name, { is: 'running', address, endpoint }])),
    cpuSeconds: async () => {
      const used = native.hosts.map(host => host.sh("sed -n 's/^usage_usec //p' /sys/fs/cgroup/cpu.stat"))
      return (await Promise.all(used)).reduce((sum, microseconds) => sum + Number(microseconds) / 1e6, 0)
    },
    remove: native.remove,
  }
}

export async function bootUserModeLinux(names: readonly string[], folder: string): Promise<Machines> {
  const { provider, stateFolder } = await scratchLab({
    name: `bench-${process.pid % 10_000}`,
    stateFolder: join(folder, 'lab'),
    hosts: Object.fromEntries(names.map(name => [name, { memory: '512M', cpus: 1 }])),
  })
  const remove = async () => {
    await convergePlan(provider.destroy(), 'hosts-first')
  }
  try {
    await provider.preflight()
    await convergePlan(provider.create(), 'shared-first')
    return { found: await provider.find(), cpuSeconds: () => guestCpuSeconds(stateFolder, names), remove }
  } catch (error) {
    await remove()
    throw error
  }
}
