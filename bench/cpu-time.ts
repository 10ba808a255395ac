import { readFileSync } from 'node:fs'
import { parseStatFields, ticksPerSecond } from '../engine/process/identity.ts'

/** Returns the fields of a process's `stat` after its name; undefined if it has just ended. */
function statOf(pid: number | string): readonly number[] | undefined {
  try {
    return parseStatFields(readFileSync(`/proc/${pid}/stat`, 'utf8')).map(Number)
  } catch {
    return undefined
  }
}

/**
 * Returns the CPU seconds of these processes, in user and system mode, including exited children. Unlike
 * elapsed time, they hardly depend on other load. For this process, only its children count.
 */
export function processCpuSeconds(pids: ReadonlySet<number>): number {
  const ticks = [...pids].map(pid => {
    // utime, stime, cutime, cstime
    const spent = statOf(pid)?.slice(11, 15) ?? []
    return spent.slice(pid === process.pid ? 2 : 0).reduce((sum, each) => sum + each, 0)
  })
  return ticks.reduce((sum, each) => sum + each, 0) / ticksPerSecond
}

/** Returns the CPU seconds of the whole machine since its boot, including local hosts. */
export function systemCpuSeconds(): number {
  const [user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0] =
    readFileSync('/proc/stat', 'utf8')
      .match(/^cpu +(.*)$/m)?.[1]
      ?.split(' ')
      .map(Number) ?? []
  return (user + nice + system + irq + softirq) / ticksPerSecond
}
