/**
 * Compares this checkout with another commit on the default lab: a first `up`, a converged `up` and `up --check`.
 * Needs root, an idle machine and both mirrors, which are built first if necessary; then about 25 minutes.
 *
 *   npm run bench:lab [-- COMMIT]      default f7dc5fe; `-- none`: only this checkout
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { PlayEnd } from '../engine/report/events.ts'
import { nameOfThisRun } from '../test/support/lab-name.ts'
import { checkOut, runPlaybookOf } from '../test/support/release.ts'
import { type PlaybookResult, project } from '../test/support/run-playbook.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type LabMetrics, median, saveResults } from './results.ts'

const [commit = 'f7dc5fe'] = process.argv.slice(2)
/** The time of a converged run varies by about 20 %. */
const rounds = 7

// Earlier releases have only User Mode Linux.
process.env.ANDAMIO_ACCELERATOR = 'none'

async function measure(release: string, name: string, scratch: string): Promise<LabMetrics> {
  const lab = nameOfThisRun('bench')
  const env = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
  const inventory = join(scratch, `${lab}.yaml`)
  const builtin = parse(await readFile(join(release, 'inventory/local.yaml'), 'utf8'))
  await writeFile(inventory, stringify({ ...builtin, lab }))
  const playbook = (which: string, ...args: readonly string[]) =>
    runPlaybookOf(release, which, ['--inventory', inventory, ...args], env)
  const requireExit = (result: PlaybookResult, what: string, exit = 0) => {
    if (result.exit !== exit) throw new Error(`${what} of ${name} exited with ${result.exit}: ${result.stderr}`)
    return result
  }
  try {
    const up = requireExit(await playbook('up', '--yes'), 'up')
    say(`${name}: plays of up`)
    const ends = up.events.filter((event): event is PlayEnd => event.type === 'play.end')
    for (const { play, seconds } of ends) say(`  ${seconds.toFixed(1).padStart(6)} s  ${play}`)
    say(`${name}: slowest resources`)
    const applied = up.events.flatMap(event => (event.type === 'resource.end' ? [event] : []))
    for (const { seconds, host, kind } of applied.sort((a, b) => b.seconds - a.seconds).slice(0, 20))
      say(`  ${seconds.toFixed(1).padStart(6)} s  ${host} ${kind}`)
    // Time spent building the mirror is subtracted: only the lab is measured.
    const mirror = ends.find(({ play }) => play === 'Build the mirror')?.seconds ?? 0

    const [converged, check]: [number[], number[]] = [[], []]
    for (let round = 0; round < rounds; round++) {
      converged.push(requireExit(await playbook('up', '--yes'), 'a converged up').seconds)
      check.push(requireExit(await playbook('up', '--check'), 'up --check').seconds)
    }
    say(`${name}: converged runs took ${converged.map(seconds => seconds.toFixed(1)).join(', ')} s`)
    return {
      release: name,
      up: up.seconds - mirror,
      converged: median(converged),
      check: median(check),
      memory: (up.end?.memoryBytes ?? 0) / 2 ** 20,
    }
  } finally {
    await playbook('down', '--yes')
  }
}

const say = (text: string): void => void process.stdout.write(`${text}\n`)

const scratch = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
try {
  await measureReleases()
  await writePerformancePage()
} finally {
  await rm(scratch, { recursive: true, force: true })
}

async function measureReleases(): Promise<void> {
  const releases = [{ name: currentCommit(), folder: project }]
  if (commit !== 'none') {
    await checkOut(commit, join(scratch, 'release'))
    releases.unshift({ name: commit, folder: join(scratch, 'release') })
  }
  const labs: LabMetrics[] = []
  for (const { name, folder } of releases) labs.push(await measure(folder, name, scratch))
  console.table(labs)
  const [before, now] = labs
  if (!before || !now) return
  for (const name of ['up', 'converged', 'check'] as const)
    say(`${name}: ${(Number(now[name]) / Number(before[name])).toFixed(2)} times that of ${commit}`)
  say(`saved in ${await saveResults({ labs })}`)
}
