import { type ChildProcess, execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stringify } from 'yaml'
import type { RecordedResponse } from './answers.ts'
import type { HostsSpec } from './host-process.ts'

/** Several processes, so that the simulator is not the bottleneck. */
const processes = 2

export interface SimulatedHosts {
  /** Inventory file; login keys and known_hosts are in the given folder. */
  readonly inventory: string
  close(): Promise<void>
}

/** Creates the key pairs of the operator and the hosts in `.ssh` of this folder. */
export function makeKeys(folder: string): {
  readonly hostKey: string
  readonly userKey: string
  readonly identity: string
} {
  const ssh = join(folder, '.ssh')
  mkdirSync(ssh, { recursive: true, mode: 0o700 })
  for (const name of ['host', 'user'])
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', name, '-f', join(ssh, name)])
  const text = (name: string) => readFileSync(join(ssh, name), 'utf8')
  return { hostKey: text('host'), userKey: text('user.pub'), identity: join(ssh, 'user') }
}

/** Starts hosts with recorded answers in separate processes, and writes their inventory and SSH keys to `folder`. */
export async function simulateHosts(
  count: number,
  answers: readonly RecordedResponse[],
  folder: string,
): Promise<SimulatedHosts> {
  const { hostKey, userKey, identity } = makeKeys(folder)
  const children = Array.from({ length: Math.min(processes, count) }, () =>
    fork(fileURLToPath(new URL('./host-process.ts', import.meta.url))),
  )
  const parts = children.map(async (child, index) => {
    const hostCount = Math.ceil((count - index) / children.length)
    child.send({ hostKey, userKey, count: hostCount, answers } satisfies HostsSpec)
    const [ports] = (await once(child, 'message')) as [number[]]
    return ports
  })
  const ports = (await Promise.all(parts)).flat()
  return { inventory: writeInventory(ports, identity, folder), close: () => stopAll(children) }
}

/** Writes an inventory and known_hosts for hosts on these ports, with root as user; returns the inventory's path. */
export function writeInventory(ports: readonly number[], identity: string, folder: string): string {
  const [, type, key] = readFileSync(join(folder, '.ssh/host.pub'), 'utf8').match(/^(\S+) (\S+)/) ?? []
  const known = ports.map(port => `[127.0.0.1]:${port} ${type} ${key}\n`)
  writeFileSync(join(folder, '.ssh/known_hosts'), known.join(''))
  const hosts = ports.map((port, index) => [`h${index + 1}`, { address: '127.0.0.1', port }])
  const login = { user: 'root', key: identity, agent: false }
  const lab = { lab: 'bench-scale', provider: 'static', source: 'upstream', static: login }
  const inventory = join(folder, 'lab.yaml')
  writeFileSync(inventory, stringify({ ...lab, hosts: Object.fromEntries(hosts) }))
  return inventory
}

async function stopAll(children: readonly ChildProcess[]): Promise<void> {
  await Promise.all(
    children.map(async child => {
      if (child.exitCode !== null) return
      const gone = once(child, 'exit')
      child.disconnect()
      await gone
    }),
  )
}
