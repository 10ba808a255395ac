import { readdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeAll, describe, expect, it } from 'vitest'
import { runForText, type TextResult } from '../engine/process/testing/children.ts'
import type { RunEnd, RunStart } from '../engine/report/events.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder } from '../engine/testing/scratch.ts'
import { commands } from '../lab/program/commands.mjs'
import { eventsOf } from '../lab/testing/events-of.ts'
import { writeUniqueInventory } from '../lab/testing/own-inventory.ts'

suiteNeeds('linux')

const project = fileURLToPath(new URL('..', import.meta.url))
const zx = join(project, 'node_modules', 'zx', 'build', 'cli.js')
const playbooks = ['up', 'down', 'verify', 'demo', 'status', 'kubeconfig', 'ssh', 'diagnose']
/** In a user namespace without a mapping, the user is `nobody` and still owns the checkout, wherever it is. */
const asNobody = process.getuid?.() === 0 ? ['/usr/bin/unshare', '--user', '--'] : []

// Each of these programs reads hundreds of files. What needs no process of its own is tested in playbooks.test.ts; the
// bundled program is tested in lib/.

const home = useSharedFolder()

/** Fails if TypeScript is loaded: that would take most of the time of `--help`. */
const noLoader = {
  NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(
    `import { registerHooks } from 'node:module'
     registerHooks({ load: (url, context, next) => { if (url.endsWith('.ts')) throw new Error(url); return next(url, context) } })`,
  )}`,
}

/** Runs a playbook on a bare machine: no root, no programs in the PATH, no cache, no state. */
const bare = (playbook: string, ...args: readonly string[]) =>
  node({}, zx, join(project, 'playbooks', `${playbook}.mjs`), ...args)

function node(more: Record<string, string>, ...args: readonly string[]): Promise<TextResult> {
  const env = {
    ...more,
    PATH: dirname(process.execPath),
    // From vitest.setup.ts: an installed docker must not reach its service.
    ANDAMIO_DOWNLOADS: 'off',
    DOCKER_HOST: process.env.DOCKER_HOST,
    CONTAINER_HOST: process.env.CONTAINER_HOST,
    HOME: home,
    XDG_CACHE_HOME: join(home, 'cache'),
    XDG_STATE_HOME: join(home, 'state'),
  }
  const [program = '', ...rest] = [...asNobody, process.execPath, ...args]
  return runForText(program, rest, { env, cwd: project })
}

describe('the first run on a bare machine', () => {
  it('--check shows a complete plan without unknowns, and creates nothing', async () => {
    const { exit, stdout, stderr } = await bare(
      'up',
      '--check',
      '--json',
      '--inventory',
      (await writeUniqueInventory()).file,
    )
    const events = eventsOf(stdout)
    const [start, end] = [events[0] as RunStart, events.at(-1) as RunEnd]
    expect(start.startup?.every(({ seconds }) => seconds > 0)).toBe(true)
    expect(exit).toBe(2)
    expect(end).toMatchObject({ type: 'run.end', exit: 2, roundTrips: 0 })
    expect(Object.keys(end.hosts)).toEqual(['cp', 'worker1', 'worker2', 'worker3', 'nfs'])
    expect(Object.keys(end.others ?? {})).toEqual(['lab', 'cluster', 'registry'])
    const counts = { ...end.hosts, ...end.others }
    const targets = Object.entries(counts)
    expect(targets.filter(([, count]) => count.unknown + count.failed + count.unreachable > 0)).toEqual([])
    expect(targets.every(([, count]) => count.changed > 0)).toBe(true)
    // Except the bundled program, for the next start.
    expect([await readdir(home), await readdir(join(home, 'cache/andamio'))]).toEqual([['cache'], ['program']])

    // The plan must match the run that "Your first lab" shows.
    const [guide = ''] = (await readFile(join(project, 'docs/getting-started.md'), 'utf8')).split('\n## 2.')
    const shown = [...guide.matchAll(/^(\S+) +: ok=(\d+) +would-change=(\d+)/gm)]
    expect(shown.length).toBeGreaterThan(3)
    for (const [, target = '', ok, changed] of shown) {
      const count = counts[target]
      expect([target, count?.ok, count?.changed]).toEqual([target, Number(ok), Number(changed)])
    }
    const shownLines = guide.split('\n').filter(line => line.startsWith('  would change '))
    expect(shownLines.length).toBeGreaterThan(3)
    const plain = (line: string) => line.replaceAll(/ +/g, ' ')
    const printed = stderr.split('\n').map(plain)
    for (const line of shownLines) expect(printed).toContain(plain(line))
  })

  it('--help explains it', async () => {
    const { exit, stdout } = await bare('up', '--help')
    expect([exit, stdout]).toEqual([0, expect.stringMatching(/^Usage: [\s\S]*Exit codes:/)])
  })

  const helpOf = new Map<string, string>()
  beforeAll(async () => {
    const script = `const { command } = await import('./playbooks/lib/playbook.mjs')
    for (const name of ${JSON.stringify([...commands.keys()])}) {
      process.argv = ['node', 'andamio', '--help']
      process.stdout.write('\\0' + name + '\\0')
      await command(name)
    }`
    const { stdout } = await node(noLoader, '--input-type=module', '--eval', script)
    const [, ...parts] = stdout.split('\0')
    for (let i = 0; i < parts.length; i += 2) helpOf.set(parts[i] ?? '', parts[i + 1] ?? '')
  })

  it('no --help needs TypeScript', () => {
    expect([...commands.keys()].filter(name => !helpOf.get(name)?.includes('Exit codes:'))).toEqual([])
  })

  it.each(playbooks)('%s --help lists its exit codes', playbook => {
    const stdout = helpOf.get(playbook) ?? ''
    expect(stdout).toMatch(new RegExp(`Examples:\n  npx (zx playbooks/|andamio )${playbook}`))
    const ends = [...stdout.matchAll(/^ +(\d+) {2}\S/gm)].map(([, status]) => Number(status))
    expect(ends).toEqual(expect.arrayContaining([0, 64, 70, 130]))
    // The help lists 2 and 3 only with --check, and 75 only for playbooks that take the lock.
    expect([ends.includes(2), ends.includes(3)]).toEqual(Array(2).fill(stdout.includes('--check  ')))
    expect(ends.includes(75)).toBe(['up', 'down', 'verify', 'demo'].includes(playbook))
  })
})

it('refuses an unknown flag', async () => {
  const { exit, stdout, stderr } = await bare('up', '--chekc')
  expect([exit, stdout, stderr]).toEqual([64, '', expect.stringContaining('did you mean --check')])
})
