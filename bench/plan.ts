/**
 * Time and memory of `up --check` without a lab, for an app of 500 objects and one of 5,000. If CHECKOUT is given, its
 * runs alternate with this checkout's. Prints medians, and fails if a goal is missed.
 * npx tsx bench/plan.ts [CHECKOUT [ROUNDS]]
 */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { writeApp } from './plan/app.ts'
import { median } from './results.ts'

const project = fileURLToPath(new URL('..', import.meta.url))
const [baseline, rounds = 5] = process.argv.slice(2)
const scratch = mkdtempSync(join(tmpdir(), 'andamio-plan-'))
process.on('exit', () => rmSync(scratch, { recursive: true }))

for (const size of [500, 5000]) {
  const hosts = readFileSync(join(project, 'inventory/local.yaml'), 'utf8').replace('lab: lab', 'lab: bench-plan')
  writeFileSync(join(scratch, `${size}.yaml`), `${hosts}apps: { bench: { manifests: ${writeApp(scratch, size)} } }\n`)
}

interface Sample {
  readonly seconds: number
  readonly megabytes: number
}

function measure([checkout, size]: readonly [string, number]): Sample {
  const args = [join(checkout, 'playbooks/up.mjs'), '--check', '--json', '--inventory', join(scratch, `${size}.yaml`)]
  const env = { ...process.env, XDG_STATE_HOME: join(scratch, 'state'), XDG_CACHE_HOME: join(scratch, 'cache') }
  const began = performance.now()
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8', maxBuffer: 2 ** 28 })
  const seconds = (performance.now() - began) / 1000
  const end = stdout.trim().split('\n').at(-1) ?? ''
  if (status !== 2) throw new Error(`up --check exited with ${status}: ${stderr}${end}`)
  return { seconds, megabytes: JSON.parse(end).memoryBytes / 1e6 }
}

const contenders = [[project, 500], [project, 5000], ...(baseline ? [[baseline, 500] as const] : [])] as const
// The first run of a checkout bundles its sources.
for (const contender of contenders.filter(([, size]) => size === 500)) measure(contender)
const samples = Array.from({ length: Number(rounds) }, () => contenders.map(measure))
const [small, large, before] = contenders.map(([checkout, size], index) => {
  const medianOf = (field: keyof Sample) => median(samples.flatMap(round => round[index]?.[field] ?? []))
  console.log(
    `${checkout}, ${size} objects: ${medianOf('seconds').toFixed(2)} s, ${medianOf('megabytes').toFixed(0)} MB`,
  )
  return { seconds: medianOf('seconds'), megabytes: medianOf('megabytes') }
}) as [Sample, Sample, Sample?]

function reportGoal(what: string, value: number, goal: number): void {
  console.log(`${what}: ${value.toFixed(2)}, goal at most ${goal}${value <= goal ? '' : ': MISSED'}`)
  if (!(value <= goal)) process.exitCode = 1
}
reportGoal('MB for 500 objects', small.megabytes, 150)
reportGoal('time ratio, 5,000 to 500 objects', large.seconds / small.seconds, 12)
if (before) reportGoal('time ratio to the other checkout, 500 objects', small.seconds / before.seconds, 1.2)
