import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { TimedPhase } from '../report/events.ts'
import { parseStatFields, ticksPerSecond } from './identity.ts'

/**
 * Returns the startup phases in order: npx if it was used, Node and zx, loading the program, and reading its input.
 * Returns them once, and only in a program: `playbook.mjs` sets the marks.
 */
export async function measureStartup(): Promise<readonly TimedPhase[]> {
  const [called, loaded] = ['andamio called', 'andamio loaded'].map(mark => {
    const at = performance.getEntriesByName(mark, 'mark')[0]?.startTime
    performance.clearMarks(mark)
    return at
  })
  if (called === undefined || loaded === undefined) return []
  const now = performance.now()
  const npx = await npxSeconds()
  return [
    ...(npx === undefined ? [] : [{ what: 'npx', seconds: npx }]),
    { what: 'Node and zx', seconds: called / 1000 },
    { what: 'loading the program', seconds: (loaded - called) / 1000 },
    { what: 'reading the inventory', seconds: (now - loaded) / 1000 },
  ]
}

/** Returns how long npx had run when this process began; undefined without npx, or if it cannot be determined. */
async function npxSeconds(): Promise<number | undefined> {
  const own = await processOf('self')
  let ancestor = own && (await processOf(own.parent))
  // Usually there is a shell between the two.
  for (let up = 0; up < 2 && ancestor && !isNpx(ancestor); up++) ancestor = await processOf(ancestor.parent)
  return own && ancestor && isNpx(ancestor) ? (own.startTicks - ancestor.startTicks) / ticksPerSecond : undefined
}

const isNpx = ({ commandLine }: { readonly commandLine: string }): boolean => /^npm exec\b/.test(commandLine)

async function processOf(pid: string) {
  try {
    const [stat, commandLine] = await Promise.all(
      ['stat', 'cmdline'].map(file => readFile(`/proc/${pid}/${file}`, 'utf8')),
    )
    const fields = parseStatFields(stat ?? '')
    return { parent: fields[1] ?? '', startTicks: Number(fields[19]), commandLine: commandLine ?? '' }
  } catch {
    return undefined
  }
}

/**
 * Returns the peak memory of this process in bytes. The value of `getrusage` may be that of the process that started
 * this one, because Linux counts the time before the exec; /proc does not.
 */
export function peakMemory(): number {
  try {
    return peakMemoryOf('self')
  } catch {
    // Not Linux. In KiB.
    return process.resourceUsage().maxRSS * 1024
  }
}

/** Returns the peak memory of a running process, on Linux. Throws if it is not available. */
export function peakMemoryOf(pid: number | 'self'): number {
  const [, kibibytes] = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
  if (kibibytes === undefined) throw new Error(`/proc/${pid}/status has no VmHWM line`)
  return Number(kibibytes) * 1024
}
