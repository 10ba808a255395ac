/**
 * Times the everyday commands on the default lab. Needs root, a built mirror and an idle machine; under 15 minutes.
 *
 *   npm run bench:day               builds a lab, and removes it
 *   npm run bench:day -- FOLDER     keeps the lab in FOLDER. If a run or a test has kept one there, such as
 *                                   $KEEP_LAB/course, it uses that, and a new lab is not measured.
 *   npm run bench:day -- --release CHECKOUT [--rounds N]
 *                                   compares with another checkout, which has its node_modules. In each round, both
 *                                   build a lab, use it and remove it, one after the other.
 *   npm run bench:day -- --release CHECKOUT --project CLONES
 *                                   the same with the project of four-images.ts, in place of the default lab
 */
import assert from 'node:assert'
import { existsSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { runProgram } from '../engine/process/run.ts'
import { cacheFolder } from '../engine/state/folders.ts'
import { expectServed, nodes } from '../test/support/course/clients.ts'
import { TestLab } from '../test/support/lab.ts'
import { say } from '../test/support/log.ts'
import { changedIds, project } from '../test/support/run-playbook.ts'
import { systemCpuSeconds } from './cpu-time.ts'
import { createProjectLab, editProject, expectProjectServed } from './four-images.ts'
import { guestCpuSeconds } from './guest-cpu.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

process.env.ANDAMIO_DOWNLOADS = 'off'
process.env.ANDAMIO_ACCELERATOR = 'none'
const idleSeconds = 30

const titles = {
  new: '`up` of a new lab, with a built mirror',
  status: '`status`',
  up: 'a converged `up`',
  check: '`up --check`',
  idle: `the hosts' CPU time in ${idleSeconds} idle seconds`,
  stop: '`stop`',
  save: '`checkpoint save` of the stopped lab',
  start: '`up` after `stop`, until the client is served',
  revert: '`checkpoint revert`, until the client is served',
  restore: '`restore`, until the client is served',
  exec: '`exec all -- true`, which only logs in',
  project: 'the first `up` of a public project with four images',
  projectUp: 'a converged `up` of that project',
  projectPlan: 'its plan after an edit',
  projectStatus: '`status` of that project',
}
type Row = keyof typeof titles

interface Contender {
  readonly name: 'andamio' | 'release'
  readonly lab: TestLab
}

/** `lines` are those that the command prints for a user. */
type DaySample = Sample & { readonly lines?: number }

const { values, positionals } = parseArgs({
  options: { release: { type: 'string' }, project: { type: 'string' }, rounds: { type: 'string', default: '1' } },
  allowPositionals: true,
})
const commit = currentCommit()
const samples = new Map<Row, Partial<Record<Contender['name'], readonly DaySample[]>>>()

function record({ name }: Contender, row: Row, sample: DaySample): void {
  const earlier = samples.get(row)
  samples.set(row, { ...earlier, [name]: [...(earlier?.[name] ?? []), sample] })
  say(`${name}: ${titles[row]}: ${sample.seconds.toFixed(1)} s${sample.lines ? `, ${sample.lines} lines` : ''}`)
}

async function time<T>(work: () => Promise<T>): Promise<readonly [Sample, T]> {
  const [began, cpuBefore] = [performance.now(), systemCpuSeconds()]
  const result = await work()
  return [{ seconds: (performance.now() - began) / 1000, cpuSeconds: systemCpuSeconds() - cpuBefore }, result]
}

async function measure<T>(contender: Contender, row: Row, work: () => Promise<T>): Promise<T> {
  const [sample, result] = await time(work)
  record(contender, row, sample)
  return result
}

const measureUntilServed = (contender: Contender, row: Row, command: string, ...args: readonly string[]) =>
  measure(contender, row, () => contender.lab.succeed(command, ...args).then(() => expectServed(contender.lab)))

function countBuiltImages(): number {
  const folder = join(cacheFolder(), 'images')
  return existsSync(folder) ? readdirSync(folder, { recursive: true }).length : 0
}

/** Returns false, and saves no time, if `up` had to build something first. */
async function measureNewLab(contender: Contender, row: 'new' | 'project' = 'new'): Promise<boolean> {
  const images = countBuiltImages()
  const [sample, up] = await time(() => contender.lab.succeed('up', '--profile'))
  await (row === 'new' ? expectServed : expectProjectServed)(contender.lab)
  const hasBuilt = changedIds(up).some(id => /^\S+ mirror /.test(id)) || countBuiltImages() > images
  if (hasBuilt) say('up has built the mirror or a bundled image, so its time is not saved')
  else record(contender, row, sample)
  return !hasBuilt
}

/** `up` waits for workloads that are still starting, and `status` bundles its sources. */
async function warmUp(lab: TestLab): Promise<void> {
  for (const command of ['up', 'status']) await lab.succeed(command)
}

async function measureRunning(contender: Contender): Promise<void> {
  const { lab } = contender
  await warmUp(lab)
  for (let round = 0; round < minRounds; round++) {
    await measure(contender, 'status', () => lab.succeed('status'))
    assert.deepEqual(changedIds(await measure(contender, 'up', () => lab.succeed('up'))), [])
    await measure(contender, 'check', () => lab.succeed('up', '--check'))
  }
  const readCpuSeconds = () => guestCpuSeconds(lab.stateFolder, [...nodes, 'nfs'])
  const before = await readCpuSeconds()
  await sleep(idleSeconds * 1000)
  record(contender, 'idle', { seconds: (await readCpuSeconds()) - before })
}

/** A boot takes minutes, so each command runs once, and the lab is saved while it is stopped anyway. */
async function measureRestarts(contender: Contender): Promise<void> {
  const { lab } = contender
  const name = `bench-${process.pid}`
  await measure(contender, 'stop', () => lab.succeed('stop'))
  await measure(contender, 'save', () => lab.succeed('checkpoint', '--yes', 'save', name))
  try {
    await measureUntilServed(contender, 'start', 'up')
    await measureUntilServed(contender, 'revert', 'checkpoint', '--yes', 'revert', name)
  } finally {
    await lab.succeed('checkpoint', '--yes', 'delete', name)
  }
}

async function measureDay(folder: string | undefined): Promise<void> {
  const lab = new TestLab({ name: 'bench', from: 'local', folder: folder && resolve(folder) })
  const contender = { name: 'andamio', lab } as const
  try {
    await (existsSync(lab.stateFolder) ? lab.succeed('up') : measureNewLab(contender))
    await measureRunning(contender)
    await measureRestarts(contender)
  } finally {
    await lab.end()
  }
}

/** Runs a command without `--json`, which would print more. */
async function measureAsUser(
  contender: Contender,
  row: Row,
  command: string,
  ...rest: readonly string[]
): Promise<void> {
  const { within, program = '', inventory } = contender.lab
  const [env = '', ...args] = [...within, program, command, '--inventory', inventory, ...rest]
  const [sample, { code, stdout, stderr }] = await time(() => runProgram(env, args, { timeoutSeconds: 600 }))
  const lines = `${stderr}${stdout}`.trimEnd().split('\n')
  const isPlan = rest.includes('--check')
  assert.equal(code, isPlan ? 2 : 0, lines.join('\n'))
  if (command === 'up' && !isPlan) assert.match(lines.join('\n'), /^Nothing to do/m)
  record(contender, row, { ...sample, lines: lines.length })
}

async function measureDefaultLab(contender: Contender): Promise<void> {
  const { lab } = contender
  const backup = join(lab.folder, 'backup.tar.age')
  await warmUp(lab)
  for (let round = 0; round < minRounds; round++) {
    for (const row of ['status', 'up'] as const) await measureAsUser(contender, row, row)
    await measureAsUser(contender, 'exec', 'exec', 'all', '--', 'true')
  }
  await measure(contender, 'stop', () => lab.succeed('stop'))
  await measureUntilServed(contender, 'start', 'up', '--profile')
  await lab.succeed('backup', '--out', backup)
  await measureUntilServed(contender, 'restore', 'restore', '--yes', backup)
}

async function measureProject(contender: Contender): Promise<void> {
  await warmUp(contender.lab)
  for (let round = 0; round < minRounds; round++) {
    await measureAsUser(contender, 'projectStatus', 'status')
    await measureAsUser(contender, 'projectUp', 'up')
  }
  editProject(contender.lab)
  await measureAsUser(contender, 'projectPlan', 'up', '--check')
}

/** Returns false if the new lab had to build a part of the mirror first. */
async function measureCheckout(name: Contender['name'], checkout: string): Promise<boolean> {
  const clones = values.project && resolve(values.project)
  const lab = clones ? createProjectLab(clones) : new TestLab({ name: 'bench', from: 'local' })
  const contender = { name, lab }
  lab.program = join(checkout, 'playbooks/lib/cli.mjs')
  try {
    // Bundles the sources.
    await lab.run('up', '--check')
    if (!(await measureNewLab(contender, clones ? 'project' : 'new'))) return false
    await (clones ? measureProject : measureDefaultLab)(contender)
    return true
  } finally {
    await lab.end()
  }
}

async function compareWith(release: string, rounds: number): Promise<void> {
  const checkouts = [['release', resolve(release)] as const, ['andamio', project] as const]
  for (let round = 0; round < rounds; round++)
    for (const [name, checkout] of round % 2 ? checkouts.toReversed() : checkouts)
      assert((await measureCheckout(name, checkout)) || (await measureCheckout(name, checkout)), 'the mirror is built')
  for (const [row, { andamio, release }] of samples)
    say(`${titles[row]}: ${(medianSeconds(andamio) / medianSeconds(release)).toFixed(2)} of the release's time`)
}

await (values.release ? compareWith(values.release, Number(values.rounds)) : measureDay(positionals[0]))
const prefix = values.release ? 'compared' : 'day'
const cells = [...samples].map(([row, runs]) => ({
  cell: `${prefix}-${row}`,
  title: titles[row],
  commit,
  samples: runs,
}))
say(`saved in ${await saveResults({ cells })}`)
await writePerformancePage()
