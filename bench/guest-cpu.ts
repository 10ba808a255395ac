import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { identify, parseStatFields, ticksPerSecond } from '../engine/process/identity.ts'
import { labLayout } from '../engine/state/layout.ts'
import { recordedProcess } from '../providers/local/host-process.ts'

/**
 * Returns the CPU seconds of a lab's local hosts since their boot, including ended processes. Unlike elapsed
 * time, they hardly depend on other load.
 */
export async function guestCpuSeconds(stateFolder: string, hosts: readonly string[]): Promise<number> {
  const layout = labLayout(stateFolder)
  const sessions = new Set<number>()
  for (const host of hosts) {
    const recorded = await recordedProcess(layout.host(host))
    const now = recorded && (await identify(recorded.pid))
    if (now?.startTime !== recorded?.startTime || !now)
      throw new Error(`${host} is not running, so its CPU time is unknown`)
    sessions.add(now.pid)
  }
  const processes = (await readdir('/proc')).filter(name => /^\d+$/.test(name))
  const ticks = await Promise.all(processes.map(pid => ticksOf(pid, sessions)))
  return ticks.reduce((sum, one) => sum + one, 0) / ticksPerSecond
}

/**
 * Returns the CPU ticks of a process and its exited children; 0 if the process is not in one of these sessions, or has
 * just exited.
 */
async function ticksOf(pid: string, sessions: ReadonlySet<number>): Promise<number> {
  const stat = await readFile(join('/proc', pid, 'stat'), 'utf8').catch(() => '')
  const [, , , session, ...rest] = parseStatFields(stat)
  if (!sessions.has(Number(session))) return 0
  // Fields 14 to 17 of the line: utime, stime, cutime, cstime. `rest` begins with field 7.
  return rest.slice(7, 11).reduce((sum, field) => sum + Number(field), 0)
}
