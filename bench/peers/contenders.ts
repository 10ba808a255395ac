import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { PeersEnvironment } from './environment.ts'
import { noDifferences } from './render/shell.ts'
import type { Testbed } from './testbed.ts'
import type { Command, TimedRun } from './timed-run.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))

export interface Contender {
  /** Name in the table. */
  readonly label: string
  /** Describes the tool's settings in docs/performance.md. */
  readonly settings: string
  command(testbed: Testbed, peers: PeersEnvironment): Command
  /** Throws unless its output shows that all hosts were reached, and that this many resources changed on each. */
  assertValid(run: TimedRun, testbed: Testbed, changed: ExpectedChanges): void
}

/** Expected number of changes per host, or any number if the hosts were blank. */
export type ExpectedChanges = number | 'any'

const environment = (testbed: Testbed, { bin }: PeersEnvironment): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: `${bin}:${process.env.PATH}`,
  HOME: join(testbed.folder, 'home'),
  XDG_STATE_HOME: join(testbed.folder, 'state'),
  // Otherwise npx asks its registry for a newer npm, because the home folder is new.
  npm_config_update_notifier: 'false',
  // No tool uses TLS here. With this variable, every start of Node 20 first parses all its root certificates.
  NODE_EXTRA_CA_CERTS: undefined,
})

/** Reads lines like `h1 : ok=20 changed=0 unreachable=0 failed=0`, which both Ansible and andamio print at the end. */
function checkRecap({ output, exit }: TimedRun, { hosts }: Testbed, changed: ExpectedChanges): void {
  const lines = new Map(
    [...output.matchAll(/^(\S+)\s*: ok=\d+\s+changed=(\d+)\s+unreachable=(\d+)\s+failed=(\d+)/gm)].map(
      ([, host = '', ...counts]) => [host, counts.map(Number)],
    ),
  )
  const wrong = hosts.filter(({ name }) => {
    const [changes, unreachable, failed] = lines.get(name) ?? []
    return unreachable !== 0 || failed !== 0 || (changed !== 'any' && changes !== changed)
  })
  if (exit !== 0 || wrong.length > 0) throw invalid(output, `exit ${exit}, unexpected result on ${names(wrong)}`)
}

/** Reads the last row of pyinfra's table: hosts, success, error, no change. */
function checkGrandTotal({ output, exit }: TimedRun, { hosts }: Testbed, changed: ExpectedChanges): void {
  const [, success, error] = output.match(/Grand total[^\n]*?\s+(\d+|-)\s+(\d+|-)\s+(?:\d+|-)\s*$/m) ?? []
  const expected = changed === 'any' ? success : changed === 0 ? '-' : String(changed * hosts.length)
  const reached = [...output.matchAll(/^\s*\[\S+\] Connected$/gm)].length
  if (exit !== 0 || error !== '-' || success !== expected || reached !== hosts.length)
    throw invalid(output, `exit ${exit}, ${reached} hosts reached, ${success} changed, ${error} failed`)
}

function checkProbeOutput({ output, exit }: TimedRun, { hosts }: Testbed): void {
  const good = output.split('\n').filter(line => line === noDifferences).length
  if (exit !== 0 || good !== hosts.length) throw invalid(output, `exit ${exit}, no differences on ${good} hosts`)
}

const names = (hosts: Testbed['hosts']): string => hosts.map(({ name }) => name).join(', ') || 'none'
const invalid = (output: string, why: string): Error => new Error(`${why}:\n${output.slice(-3000)}`)

const andamioCommand = (playbook: string, program: string, ...leadingArgs: readonly string[]): Contender['command'] => {
  return (testbed, peers) => ({
    program,
    args: [
      ...leadingArgs,
      join(testbed.folder, 'andamio', playbook),
      '--inventory',
      join(testbed.folder, 'andamio/lab.yaml'),
      `--forks=${testbed.hosts.length}`,
    ],
    cwd: project,
    env: environment(testbed, peers),
  })
}

const installedIn = (folder: string): Contender['command'] => {
  return (testbed, peers) => ({
    program: 'node_modules/.bin/andamio',
    args: ['up', '--inventory', 'lab.yaml'],
    cwd: join(testbed.folder, folder),
    env: environment(testbed, peers),
  })
}

const ansible = (config: string): Contender['command'] => {
  return (testbed, peers) => ({
    program: 'ansible-playbook',
    args: ['work.yaml'],
    cwd: join(testbed.folder, 'ansible'),
    env: { ...environment(testbed, peers), ANSIBLE_CONFIG: join(testbed.folder, 'ansible', `${config}.cfg`) },
  })
}

const bareSsh = (script: string): Contender['command'] => {
  return (testbed, peers) => ({
    program: 'sh',
    args: [`limit/${script}.sh`],
    cwd: testbed.folder,
    env: environment(testbed, peers),
  })
}

/** All contenders, by their names in the results. */
export const contenders = {
  'andamio-installed': {
    label: 'andamio, with the five roles or the mesh',
    settings:
      '`andamio up` of the installed package, without npx, and without `NODE_EXTRA_CA_CERTS`, with which Node 20 parses all its root certificates at every start',
    command: installedIn('project'),
    assertValid: checkRecap,
  },
  'release-installed': {
    label: 'the last release, with the five roles',
    settings: 'the same, installed from the checkout that `--release` names',
    command: installedIn('release'),
    assertValid: checkRecap,
  },
  andamio: {
    label: 'andamio, by `npx zx`',
    settings: 'the same playbook, after the start of npx and zx',
    command: andamioCommand('work.mjs', 'npx', 'zx'),
    assertValid: checkRecap,
  },
  'andamio-node': {
    label: 'andamio, otherwise',
    settings: 'a playbook run by `node`, on all hosts at once',
    command: andamioCommand('work.mjs', 'node'),
    assertValid: checkRecap,
  },
  release: {
    label: 'the last release, otherwise',
    settings: 'the same playbook, run by `node` with the checkout that `--release` names',
    command: andamioCommand('release.mjs', 'node'),
    assertValid: checkRecap,
  },
  ansible: {
    label: 'ansible-core, pipelined',
    settings:
      'pipelining, ControlPersist, forks for all hosts, no facts, an explicit interpreter, the default strategy',
    command: ansible('pipelined'),
    assertValid: checkRecap,
  },
  'ansible-free': {
    label: 'ansible-core, pipelined, `free`',
    settings: 'the same, but no host waits for others between two tasks',
    command: ansible('free'),
    assertValid: checkRecap,
  },
  'ansible-not-pipelined': {
    label: 'ansible-core, not pipelined',
    settings: 'the same without pipelining, which is the default',
    command: ansible('not-pipelined'),
    assertValid: checkRecap,
  },
  mitogen: {
    label: 'ansible-core with Mitogen',
    settings: "Mitogen's linear strategy, which keeps one interpreter per host for all tasks; otherwise as pipelined",
    command: ansible('mitogen'),
    assertValid: checkRecap,
  },
  'mitogen-free': {
    label: 'ansible-core with Mitogen, `free`',
    settings: 'the same, but no host waits for others between two tasks',
    command: ansible('mitogen-free'),
    assertValid: checkRecap,
  },
  pyinfra: {
    label: 'pyinfra',
    settings: 'all hosts at once, with `-y`, which skips its dry run',
    command: (testbed, peers) => ({
      program: 'pyinfra',
      args: ['-y', '--sudo', 'inventory.py', 'deploy.py'],
      cwd: join(testbed.folder, 'pyinfra'),
      env: environment(testbed, peers),
    }),
    assertValid: checkGrandTotal,
  },
  limit: {
    label: 'bare `ssh`, converged',
    settings: 'OpenSSH, one new connection per host, all at once; a script that checks exactly this work',
    command: bareSsh('look'),
    assertValid: checkProbeOutput,
  },
  'limit-blank': {
    label: 'bare `ssh`, from blank',
    settings:
      'OpenSSH, one new connection per host, all at once; apt-get and other commands, with few processes and no checks',
    command: bareSsh('apply'),
    assertValid: ({ exit, output }) => {
      if (exit !== 0) throw invalid(output, `exit ${exit}`)
    },
  },
} satisfies Record<string, Contender>

export type ContenderName = keyof typeof contenders
