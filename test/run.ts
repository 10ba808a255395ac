/** Lists the end-to-end tests, or gives each selected file to vitest, in the namespaces that its level needs. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, isAbsolute, join } from 'node:path'
import { Command } from 'commander'
import { labLayout } from '../engine/state/layout.ts'
import { didYouMean } from '../engine/suggest.ts'
import {
  describeCommit,
  levels,
  type Result,
  recordResult,
  summarize,
  type TestFile,
  testFiles,
} from './support/catalog.ts'
import { project } from './support/run-playbook.ts'
import { type Started, takeStarted } from './support/started.ts'

// This process builds parts of the mirror too.
process.env.ANDAMIO_DOWNLOADS = 'off'
// Local hosts run on User Mode Linux unless a test asks for QEMU, or the caller sets `kvm`.
process.env.ANDAMIO_ACCELERATOR ??= 'none'

const list = levels.flatMap(level => [
  `\n${level}/`,
  ...testFiles.filter(file => file.level === level).map(file => `  ${file.name.padEnd(20)} ${summarize(file)}`),
])
const command = new Command('npm run e2e --')
  .argument('[names]', 'tests or levels, such as manifests,hosts/')
  .argument('[arguments...]', "passed on; the test's first comment explains them")
  .option('-t, --title <pattern>', 'run only the cases whose title matches')
  .allowUnknownOption()
  .addHelpText('after', list.join('\n'))
  .parse()
const [names = command.help(), ...args] = command.args
const { title } = command.opts<{ title?: string }>()
/** A path would mean nothing on another machine. */
const recordedArgs = args
  .filter(arg => arg !== '--pause')
  .map(arg => (isAbsolute(arg) ? 'FOLDER' : arg))
  .filter((arg, index, all) => arg !== 'FOLDER' || all[index - 1] !== arg)

function select(name: string): readonly TestFile[] {
  const found = testFiles.filter(file => name === file.name || name === `${file.level}/`)
  const known = testFiles.map(file => file.name)
  if (found.length === 0)
    command.error(`There is no test ${name}: ${didYouMean(name, known, 'there are')}`, { exitCode: 64 })
  return found
}

/** Tests of the level `api` have no network, nor has any with a NAME.prepare.ts, which downloads and builds for it. */
async function prepare({ level, path }: TestFile): Promise<readonly string[]> {
  const preparation = path.replace(/e2e\.ts$/, 'prepare.ts')
  if (existsSync(preparation)) await import(preparation)
  else if (level !== 'api') return []
  return (await import('./support/isolate.ts')).prepareIsolation()
}

/** Returns the exit status. Removes the local hosts that a failure has left; after an interruption, it also exits. */
async function runInterruptibly(
  argv: readonly string[],
  env: NodeJS.ProcessEnv,
  sharedFolder: string,
): Promise<number | null> {
  const child = spawn('env', argv, { cwd: project, env, stdio: 'inherit' })
  const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
  let isInterrupted = false
  const interrupt = (): void => {
    isInterrupted = true
    child.kill('SIGINT')
  }
  for (const signal of signals) process.on(signal, interrupt)
  const [status] = await once(child, 'exit')
  const started = takeStarted(sharedFolder)
  if (isInterrupted || status !== 0) await removeStarted(started)
  if (isInterrupted) {
    rmSync(sharedFolder, { recursive: true })
    process.exit(130)
  }
  for (const signal of signals) process.off(signal, interrupt)
  return status
}

/** An ordinary user's lab ends with that user's processes. */
async function removeUser(folder: string): Promise<void> {
  const { defineOrdinaryUser } = await import('./support/ordinary-user.ts')
  await defineOrdinaryUser([], basename(folder), dirname(folder)).remove()
}

async function removeStarted(started: readonly Started[]): Promise<void> {
  const { convergePlan } = await import('./support/converge-plan.ts')
  const { scratchLab } = await import('./support/scratch-lab.ts')
  // The runs end first, because they could start more hosts. Some have ended by themselves.
  for (const one of started) if ('processGroup' in one) spawnSync('kill', ['-KILL', '--', `-${one.processGroup}`])
  for (const one of started) if ('userFolder' in one) await removeUser(one.userFolder)
  for (const lab of started) {
    if (!('stateFolder' in lab) || !existsSync(labLayout(lab.stateFolder).network)) continue
    console.error(`Removing the lab ${lab.name}, which the test has left`)
    if (lab.down) {
      const argv = ['playbooks/lib/cli.mjs', 'down', '--yes', '--inventory', lab.down.inventory]
      if (spawnSync(process.execPath, argv, { cwd: project, env: { ...process.env, ...lab.down.env } }).status === 0)
        continue
    }
    // The test may have left an inventory that `down` refuses.
    await convergePlan((await scratchLab({ ...lab, hosts: {} })).provider.destroy(), 'hosts-first')
  }
}

async function run(file: TestFile, sharedFolder: string): Promise<Result> {
  const report = join(project, 'reports', `${file.name}.xml`)
  rmSync(report, { force: true })
  const filter = title === undefined ? [] : ['-t', title]
  const vitest = ['node_modules/.bin/vitest', 'run', '-c', 'vitest.e2e.config.ts', `--outputFile.junit=${report}`]
  const argv = [...(await prepare(file)), ...vitest, ...filter, file.path]
  const env = { ...process.env, ANDAMIO_E2E_ARGS: JSON.stringify(args), ANDAMIO_E2E_FOLDER: sharedFolder }
  const commit = describeCommit()
  const began = performance.now()
  const status = await runInterruptibly(argv, env, sharedFolder)
  const junit = existsSync(report) ? readFileSync(report, 'utf8') : ''
  const count = (name: string) => Number(new RegExp(`<testsuite .* ${name}="(\\d+)"`).exec(junit)?.[1] ?? 0)
  const [failed, skipped] = [count('failures'), count('skipped')]
  const passed = count('tests') - failed - skipped
  // For vitest, a run in which every test is skipped is a success.
  const isSuccess = status === 0 && passed > 0 && (skipped === 0 || title !== undefined)
  return {
    commit,
    args: [...recordedArgs, ...filter],
    isSuccess,
    passed,
    failed,
    skipped,
    seconds: (performance.now() - began) / 1000,
  }
}

const files = names.split(',').flatMap(select)
const isTest = (word: string): boolean => testFiles.some(({ name, level }) => [name, `${level}/`].includes(word))
for (const { name, path } of args.length > 0 ? files : [])
  if (
    args[0]?.split(',').some(isTest) ||
    !/process\.argv|parseArgs|support\/(corpus|user-project)\.ts/.test(readFileSync(path, 'utf8'))
  )
    command.error(`${name} takes no argument such as ${args[0]}. Separate tests with commas.`, { exitCode: 64 })
const sharedFolder = mkdtempSync(join(tmpdir(), 'andamio-e2e-'))
const summary: string[] = []
for (const file of files) {
  const result = await run(file, sharedFolder)
  recordResult(file, result)
  if (!result.isSuccess) process.exitCode = 1
  summary.push(`${file.name}: ${result.passed} passed, ${result.failed} failed, ${result.skipped} skipped`)
}
const labs = join(sharedFolder, 'small/state/andamio')
if (existsSync(labs) && readdirSync(labs).some(lab => existsSync(join(labs, lab, 'hosts'))))
  summary.push(`The shared lab was not removed; its inventory and state are in ${sharedFolder}/small`)
else rmSync(sharedFolder, { recursive: true })
console.log(summary.join('\n'))
