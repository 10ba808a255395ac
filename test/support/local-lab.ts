import assert from 'node:assert'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isAlive } from '../../engine/process/identity.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { recordedProcess } from '../../providers/local/host-process.ts'
import { leftOfLab } from './machine-state.ts'
import { until } from './until.ts'

/** Lists everything of a lab on this machine: processes, links, rules, namespaces, files. */
export async function leftovers(lab: string, stateHome: string): Promise<string[]> {
  const files = await readdir(join(stateHome, 'andamio', lab), { recursive: true }).catch(() => [])
  return [...(await leftOfLab(lab)), ...files.map(file => `file ${file}`)]
}

/** Kills a host like a power cut, and waits for its end, because a dying process still looks like a running one. */
export async function killHost(stateHome: string, lab: string, host: string): Promise<void> {
  const identity = await recordedProcess(labLayout(join(stateHome, 'andamio', lab)).host(host))
  assert(identity !== undefined && (await isAlive(identity)), `${host} runs before the kill`)
  process.kill(-identity.pid, 'SIGKILL')
  await until(`${host} ends after the kill`, 20, async () => !(await isAlive(identity)))
}
