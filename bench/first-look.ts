/**
 * Measures the first commands of a new user, including npx and startup: `up --help` (goal 0.6 s), `up --check` on a
 * machine without anything installed (2 s), `mirror` with everything built (3 s). Median of eleven runs, alternating
 * with an empty `node` and with `npx zx --version`, which is the baseline: the ratio to the baseline stays meaningful
 * under load.
 * npm run bench:first-look [-- WORD ...]      only commands with one of these words: --help
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { median } from './results.ts'

const project = fileURLToPath(new URL('..', import.meta.url))
const scratch = await mkdtemp(join(tmpdir(), 'first-look-'))
const rounds = 11

const filters = process.argv.slice(2)
const baselineIndex = 1
const all: readonly { argv: readonly string[]; exit?: number; goal?: number; env?: Record<string, string> }[] = [
  { argv: ['node', '-e', '0'] },
  { argv: ['npx', 'zx', '--version'] },
  { argv: ['npx', 'zx', 'playbooks/up.mjs', '--help'], goal: 0.6 },
  // An empty home folder: no state, no cache, no mirror.
  {
    argv: ['npx', 'zx', 'playbooks/up.mjs', '--check'],
    exit: 2,
    goal: 2,
    env: { XDG_STATE_HOME: join(scratch, 'state'), XDG_CACHE_HOME: join(scratch, 'cache') },
  },
  { argv: ['npx', 'zx', 'scripts/mirror.mjs'], goal: 3 },
]
const contenders = all.filter(
  ({ argv, goal }) => goal === undefined || filters.length === 0 || filters.some(word => argv.includes(word)),
)

async function secondsOf({ argv: [program = '', ...args], exit = 0, env }: (typeof all)[number]): Promise<number> {
  const began = performance.now()
  const child = spawn(program, args, { cwd: project, stdio: 'ignore', env: { ...process.env, ...env } })
  const [status] = await once(child, 'close')
  if (status !== exit) throw new Error(`${program} ${args.join(' ')} exited with ${status}, not with ${exit}`)
  return (performance.now() - began) / 1000
}

try {
  const runs = contenders.map((): number[] => [])
  for (let round = 0; round < rounds; round++)
    for (const [index, contender] of contenders.entries()) runs[index]?.push(await secondsOf(contender))

  const head = ['median'.padStart(8), 'min'.padStart(7), 'max'.padStart(7), 'ratio'.padStart(7)].join(' ')
  process.stdout.write(`${head}   seconds, ${rounds} runs\n`)
  for (const [index, { argv, goal }] of contenders.entries()) {
    const seconds = runs[index] ?? []
    const medianSeconds = median(seconds)
    const ratio = median(seconds.map((second, round) => second / (runs[baselineIndex]?.[round] ?? Number.NaN)))
    const values = [Math.min(...seconds), Math.max(...seconds), ratio].map(value => value.toFixed(2).padStart(7))
    const columns = [medianSeconds.toFixed(2).padStart(8), ...values]
    const verdict = goal === undefined ? '' : `   goal ${goal} s${medianSeconds <= goal ? '' : ': MISSED'}`
    process.stdout.write(`${columns.join(' ')}   ${argv.join(' ')}${verdict}\n`)
    if (goal !== undefined && medianSeconds > goal) process.exitCode = 1
  }
} finally {
  await rm(scratch, { recursive: true, force: true })
}
