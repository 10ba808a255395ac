/**
 * andamio as an npm package: packed, installed globally and into empty projects, and compared with this checkout. It
 * needs root. With `--lab`, a real lab is built from the archive, which needs a built mirror.
 * `npm run e2e -- package [--lab]`. The package from git contains the last commit.
 */

import assert from 'node:assert'
import { readFileSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { runForText, type TextResult } from '../../engine/process/testing/children.ts'
import type { Change, Event, ResourceEnd } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { writeGuideProject } from '../../lab/testing/guide-project.ts'
import { listReleasesWith } from '../../lab/testing/releases.ts'
import { installGlobally, withProgramsOnPath } from '../support/global-install.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { leftovers } from '../support/local-lab.ts'
import { figure, say } from '../support/log.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const scratch = useSharedFolder()
const homes = { XDG_STATE_HOME: join(scratch, 'state'), XDG_CONFIG_HOME: join(scratch, 'config') }
const env = { ...process.env, ...homes, XDG_CACHE_HOME: join(scratch, 'cache'), AWS_EC2_METADATA_DISABLED: 'true' }
const checkout = join(project, 'playbooks/lib/cli.mjs')

function run(cwd: string, words: readonly string[], more: NodeJS.ProcessEnv = {}): Promise<TextResult> {
  const [program = '', ...args] = words
  return runForText(program, args, { cwd, env: { ...env, ...more } })
}

async function succeeds(cwd: string, words: readonly string[], more: NodeJS.ProcessEnv = {}): Promise<string> {
  const { exit, stdout, stderr } = await run(cwd, words, more)
  assert(exit === 0, `${words.join(' ')} ends with 0, not with ${exit}:\n${stdout.slice(-2000)}\n${stderr}`)
  return stdout
}

/** Creates an empty project with these packages. */
async function projectWith(name: string, ...packages: readonly string[]): Promise<string> {
  const folder = join(scratch, name)
  await mkdir(folder)
  await writeFile(join(folder, 'package.json'), JSON.stringify({ private: true, type: 'module' }))
  await succeeds(folder, ['npm', 'install', '--prefer-offline', ...packages], {
    XDG_CACHE_HOME: process.env.XDG_CACHE_HOME,
  })
  return folder
}

const eventsOf = (stdout: string): Event[] => stdout.split('\n').flatMap(line => (line ? [JSON.parse(line)] : []))

/** Returns the whole plan of `up --check`, with all values. */
async function planOf(cwd: string, program: readonly string[]): Promise<string[]> {
  const { exit, stdout, stderr } = await run(cwd, [...program, 'up', '--check', '--json'])
  expect(exit, `exit status of ${program.join(' ')} up --check (${stderr.slice(-1000)})`).toBe(2)
  const ends = eventsOf(stdout).filter((event): event is ResourceEnd => event.type === 'resource.end')
  const shown = ({ attribute, before, after }: Change) => `${attribute}: ${JSON.stringify([before, after])}`
  return ends.map(({ host, role, kind, id, outcome, changes }) =>
    [host, role, kind, id, outcome, ...changes.map(shown)].join(' '),
  )
}

/** Returns the processor time of a program in seconds; on a busy machine, this varies less than the elapsed time. */
async function processorSeconds(cwd: string, words: readonly string[]): Promise<number> {
  const script = 'TIMEFORMAT="%U %S"; time "$@" > /dev/null 2>&1'
  const { stderr } = await run(cwd, ['bash', '-c', script, 'time', ...words])
  return stderr
    .trim()
    .split(' ')
    .map(Number)
    .reduce((sum, seconds) => sum + seconds)
}

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN

const archive = join(scratch, 'andamio.tgz')
step('the archive contains everything that runs, and nothing else', async () => {
  const pack = ['npm', 'pack', '--json', '--pack-destination', scratch]
  const [packed] = JSON.parse(await succeeds(project, pack)) as { filename: string; files: { path: string }[] }[]
  const paths = packed?.files.map(({ path }) => path) ?? []
  await rename(join(scratch, packed?.filename ?? ''), archive)
  const needless =
    /(\.test\.\w+|_test\.go|\/test_\w+\.py|\.e2e\.ts|\.tgz)$|^(test|bench)\/|(^|\/)(testing|fixtures|samples|node_modules)\//
  expect(
    paths.filter(path => needless.test(path)),
    'files that only development needs',
  ).toEqual([])
  for (const path of [
    'LICENSE',
    'README.md',
    'docs/errors.md',
    'playbooks/lib/index.d.mts',
    'manifests/probe/30-deployment.yaml',
  ])
    assert(paths.includes(path), `${path} is in the archive`)
})

step('its types are those of the sources', async () => {
  const file = join(project, 'playbooks/lib/index.d.mts')
  const committed = await readFile(file, 'utf8')
  await succeeds(project, ['npm', 'run', 'types'])
  const made = await readFile(file, 'utf8')
  await writeFile(file, committed)
  assert(made === committed, '`npm run types` changes nothing')
})

let wanted: readonly string[]

beforeAll(async () => {
  wanted = await planOf(project, [process.execPath, checkout])
  assert(wanted.length > 100, `the checkout plans a lab (${wanted.length} resources)`)
})

const installed = join(scratch, 'archive')
for (const [name, address] of [
  ['archive', archive],
  ['git', `git+file://${project}`],
] as const) {
  step(`installed from ${name}, up --check plans the same as the checkout`, async () => {
    const folder = await projectWith(name, address)
    const plan = await planOf(folder, ['node_modules/.bin/andamio'])
    const differ = [...plan.filter(line => !wanted.includes(line)), ...wanted.filter(line => !plan.includes(line))]
    expect(differ).toEqual([])
    expect((await run(folder, ['npx', 'andamio', 'drift', '--quiet'])).exit, 'exit status of drift').toBe(2)
    const { stdout } = await run(folder, ['npx', 'andamio', 'up', '--check'])
    assert(!/npx zx|playbooks\//.test(stdout), 'its output names no command of a checkout')
    const client = await run(folder, ['npx', 'clienteFileManager', '127.0.0.1:1', 'lls'])
    assert(client.exit === 69 || client.stderr.includes('no credentials'), `the client runs: ${client.stderr}`)
  })

  step(`installed from ${name}, it bundles each program of our images`, async () => {
    const root = join(scratch, name, 'node_modules/andamio')
    const entries = (await readdir(join(root, 'images'), { recursive: true })).filter(path => path.endsWith('/main.ts'))
    expect(entries).toContain('file-manager/broker/main.ts')
    const out = join(scratch, `${name}-bundles`)
    const script = `const { load } = await import('./engine/process/bundle.mjs')
const { nodeProgram } = await load(undefined, 'kube/images/node-program.ts')
for (const entry of ${JSON.stringify(entries)})
  await nodeProgram.build({ folder: path.resolve('images', entry, '..') }, path.join(${JSON.stringify(out)}, entry))`
    await succeeds(root, [process.execPath, '--input-type', 'module', '--eval', script])
    const bundles = (await readdir(out, { recursive: true })).filter(path => path.endsWith('.mjs'))
    expect(bundles).toHaveLength(entries.length)
  })
}

step('after env, its programs run without npx in any folder', async () => {
  const script = `eval "$(npx andamio env --inventory practice)"; cd /
command -v kubectl; clienteFileManager --help; andamio status 2>&1; kubectl get nodes 2>&1`
  const { stdout, stderr } = await run(installed, ['bash', '--norc', '-c', script])
  say(stdout + stderr)
  expect(stdout).toMatch(/node_modules.*kubectl\n.*clienteFileManager.*practice.*practice/s)
})

step('its resources accept all that those of the previous release accept', async () => {
  const releases = listReleasesWith('surface.json')
  for (const release of releases)
    await writeFile(
      join(installed, `${release}.d.mts`),
      // A program's resources come from the installed release.
      (await succeeds(project, ['git', 'show', `${release}:playbooks/lib/index.d.mts`])).replace(
        'Resource<Json, unknown>',
        'never',
      ),
    )
  await writeFile(
    join(installed, 'compatible.ts'),
    `import { resources } from 'andamio'
type Calls<All> = { [Name in keyof All]: All[Name] extends (...args: infer Args) => unknown ? (...args: Args) => unknown : unknown }
export const calls: ${releases.map(release => `Calls<typeof import('./${release}.mjs').resources>`).join(' & ')} = resources`,
  )
  const flags = [
    '--noEmit',
    '--strict',
    '--skipLibCheck',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--typeRoots',
    join(project, 'node_modules/@types'),
  ]
  await succeeds(installed, [join(project, 'node_modules/.bin/tsc'), ...flags, 'compatible.ts'])
})

step("a project's playbook and role run, and the compiler checks them", async () => {
  await writeGuideProject(installed)
  const call = ['--inventory', 'site.yaml', '--check', '--json']
  const planned = async (file: string) => {
    const { stdout, stderr } = await run(installed, [process.execPath, file, ...call])
    const hosts = eventsOf(stdout).flatMap(event => ('role' in event && event.role === 'load-log' ? [event.host] : []))
    expect([...new Set(hosts)], `hosts of the role in ${file} (${stderr.slice(-500)})`).toEqual(['worker1', 'worker2'])
  }
  await planned('site.mjs')

  for (const name of ['site', 'load-log/role']) {
    const text = await readFile(join(installed, `${name}.mjs`), 'utf8')
    await writeFile(join(installed, `${name}.ts`), text.replace('role.mjs', 'role.ts'))
  }
  await planned('site.ts')
  const compilerOptions = {
    module: 'nodenext',
    target: 'es2023',
    strict: true,
    noEmit: true,
    allowImportingTsExtensions: true,
    types: ['node'],
    typeRoots: [join(project, 'node_modules/@types')],
  }
  await writeFile(join(installed, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['site.ts'] }))
  const compiler = [join(project, 'node_modules/.bin/tsc')]
  await succeeds(installed, compiler)
  const role = join(installed, 'load-log/role.ts')
  await writeFile(role, (await readFile(role, 'utf8')).replace('running: true', 'runing: true'))
  const { stdout } = await run(installed, compiler)
  assert(stdout.includes("Did you mean to write 'running'?"), `the compiler finds a misspelt name: ${stdout}`)
})

step('it starts as fast as the checkout, from one bundle', async () => {
  const programs = join(scratch, 'cache/andamio/program')
  const before = await readdir(programs, { recursive: true })
  const both: readonly [string, string][] = [
    [project, checkout],
    [installed, 'node_modules/.bin/andamio'],
  ]
  for (const [args, atMost] of [
    [['up', '--help'], 0.5],
    [['up', '--check'], 2],
  ] as const) {
    const seconds: [number[], number[]] = [[], []]
    for (let round = 0; round < 7; round++)
      for (const [i, [folder, program]] of both.entries())
        seconds[i]?.push(await processorSeconds(folder, [process.execPath, program, ...args]))
    const [here = 0, there = 0] = seconds.map(median)
    figure(`${args.join(' ')} in the checkout`, here, { atMost }, 's of processor')
    figure(`${args.join(' ')} from the package`, there / here, { atMost: 1.15 }, 'times that')
  }
  const after = await readdir(programs, { recursive: true })
  expect(
    after.filter(path => !before.includes(path)),
    'files that later runs add to the cache',
  ).toEqual([])
})

describe('installed once by an ordinary user', () => {
  const user = useOrdinaryUser([])
  const type = (script: string) =>
    user.sh(sh`mkdir -p ~/work; cd ~/work; ${withProgramsOnPath} bash -ec ${script} 2>&1`)
  const { version } = JSON.parse(readFileSync(join(project, 'package.json'), 'utf8'))

  step("the manual's command works from the checkout, and names the line for the PATH", async () => {
    const output = await installGlobally(user)
    expect(output).toContain(`  export PATH="$HOME/.local/bin:$PATH"\n${version}`)
    expect(await type('andamio --version')).toBe(version)
  })

  step('a new role is planned and type-checked in a folder without node_modules', async () => {
    expect(await type('andamio new role web')).toContain('\n  andamio test roles/web')
    const inventory = 'lab: once\nprovider: local\nhosts: { a: { memory: 1G, cpus: 1 } }\nroles: [./roles/web]'
    const plan = await type(sh`echo ${inventory} >andamio.yaml; andamio up --check --verbose || [ $? = 3 ]`)
    expect(plan).toContain('/etc/web-example.conf')
    expect(plan).not.toContain('npx')
    expect(await type('ls -A')).toBe('andamio.yaml\nroles')
    const role = join(user.home, 'work/roles/web')
    const compiler = [join(project, 'node_modules/.bin/tsc'), '--project', 'jsconfig.json']
    await succeeds(role, compiler)
    await type('sed -i s/running:/runing:/ roles/web/role.mjs')
    expect((await run(role, compiler)).stdout).toContain("Did you mean to write 'running'?")
  })

  step('the same command installs an archive and a git URL', async () => {
    await succeeds(user.home, ['sh', '-ec', sh`cp ${archive} .; git clone -q --bare ${project} andamio.git`])
    await succeeds(user.home, ['chown', '-R', String(user.uid), 'andamio.git'])
    for (const source of [join(user.home, 'andamio.tgz'), `git+file://${user.home}/andamio.git`]) {
      await type('npm uninstall --global --prefix ~/.local andamio; test ! -e ~/.local/bin/andamio')
      await installGlobally(user, source)
      expect(await type('andamio up --help'), source).toContain('Usage: andamio up')
    }
  })
})

if (process.argv.includes('--lab')) testLab(installed)

/** Builds a lab with the role of the guide, using the guide's commands. */
function testLab(folder: string): void {
  const name = nameOfThisRun('pkg')
  const inventory = join(folder, 'site.yaml')
  // The mirror is large; sharing it is safe, because its keys depend on the content.
  const shared = { XDG_CACHE_HOME: process.env.XDG_CACHE_HOME }
  const andamio = (...args: readonly string[]) => ['npx', 'andamio', ...args, '--inventory', 'site.yaml']
  step('a lab is built from the package', async () => {
    await writeFile(inventory, (await readFile(inventory, 'utf8')).replace('lab: site', `lab: ${name}`))
    say((await succeeds(folder, ['node', 'site.mjs', '--inventory', 'site.yaml'], shared)).slice(-1500))
    expect(
      (await run(folder, ['node', 'site.mjs', '--inventory', 'site.yaml', '--check'], shared)).exit,
      'a check',
    ).toBe(0)
    const load = await succeeds(
      folder,
      [...andamio('ssh', 'worker1'), '--', 'tail', '-n', '1', '/var/log/load'],
      shared,
    )
    assert(load.startsWith(`${name} worker1 `), `the project's role works: ${load}`)
  })
  step('verify runs from the package', async () => {
    say((await succeeds(folder, andamio('verify'), shared)).slice(-1500))
  })
  test('down leaves nothing', async () => {
    await succeeds(folder, andamio('down', '--yes'), shared)
    expect(await leftovers(name, homes.XDG_STATE_HOME), 'files left of the lab').toEqual([])
  })
}
