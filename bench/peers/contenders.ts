import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { formatNameRanges } from '../../engine/report/text.ts'
import type { PeersEnvironment } from './environment.ts'
import { noDifferences } from './render/shell.ts'
import type { Testbed } from './testbed.ts'
import type { Command, TimedRun } from './timed-run.ts'

const project = fileURLToPath(new URL('../..', import.meta.url))

export interface Contender {
  command(testbed: Testbed, peers: PeersEnvironment): Command
  /** Throws unless its output shows that all hosts were reached, and that this many resources changed on each. */
  assertValid(run: TimedRun, testbed: Testbed, changed: ExpectedChanges): void
}

/** Expected number of changes per host, or any number if the hosts were blank. */
export type ExpectedChanges = number | 'any'

type NamedHosts = readonly { readonly name: string }[]

const environment = (testbed: Testbed, { bin }: PeersEnvironment): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: `${bin}:${process.env.PATH}`,
  HOME: join(testbed.folder, 'home'),
  XDG_STATE_HOME: join(testbed.folder, 'state'),
  // Otherwise npx asks its registry for a newer npm, because the home folder is new.
  npm_config_update_notifier: 'false',
  // No tool uses TLS here. With this variable, Node parses certificates at every start.
  NODE_EXTRA_CA_CERTS: undefined,
})

/**
 * Reads lines like `h1 : ok=20 changed=0 unreachable=0 failed=0`, which both Ansible and andamio print at the end.
 * Without a change, andamio has one line for all hosts.
 */
export function checkRecap(
  { output, exit }: TimedRun,
  { hosts }: { readonly hosts: NamedHosts },
  changed: ExpectedChanges,
): void {
  const [, folded = ''] = /^PLAY RECAP (.+) : ok=\d+ changed=0 unreachable=0 failed=0$/m.exec(output) ?? []
  const isConverged = `${folded},`.startsWith(`${formatNameRanges(hosts.map(({ name }) => name))},`)
  const lines = new Map(
    [...output.matchAll(/^(\S+)\s*: ok=\d+\s+changed=(\d+)\s+unreachable=(\d+)\s+failed=(\d+)/gm)].map(
      ([, host = '', ...counts]) => [host, counts.map(Number)],
    ),
  )
  const wrong = hosts.filter(({ name }) => {
    const [changes, unreachable, failed] = lines.get(name) ?? (isConverged ? [0, 0, 0] : [])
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

const names = (hosts: NamedHosts): string => hosts.map(({ name }) => name).join(', ') || 'none'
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
    command: installedIn('project'),
    assertValid: checkRecap,
  },
  // This and `release` use the checkout that `--release` names.
  'release-installed': {
    command: installedIn('release'),
    assertValid: checkRecap,
  },
  andamio: {
    command: andamioCommand('work.mjs', 'npx', 'zx'),
    assertValid: checkRecap,
  },
  'andamio-node': {
    command: andamioCommand('work.mjs', 'node'),
    assertValid: checkRecap,
  },
  release: {
    command: andamioCommand('release.mjs', 'node'),
    assertValid: checkRecap,
  },
  ansible: {
    command: ansible('pipelined'),
    assertValid: checkRecap,
  },
  'ansible-free': {
    command: ansible('free'),
    assertValid: checkRecap,
  },
  mitogen: {
    command: ansible('mitogen'),
    assertValid: checkRecap,
  },
  'mitogen-free': {
    command: ansible('mitogen-free'),
    assertValid: checkRecap,
  },
  pyinfra: {
    command: (testbed, peers) => ({
      program: 'pyinfra',
      args: ['-y', '--sudo', 'inventory.py', 'deploy.py'],
      cwd: join(testbed.folder, 'pyinfra'),
      env: environment(testbed, peers),
    }),
    assertValid: checkGrandTotal,
  },
  // The baseline: a script for exactly this work, over one new OpenSSH connection per host.
  limit: {
    command: bareSsh('look'),
    assertValid: checkProbeOutput,
  },
  'limit-blank': {
    command: bareSsh('apply'),
    assertValid: ({ exit, output }) => {
      if (exit !== 0) throw invalid(output, `exit ${exit}`)
    },
  },
} satisfies Record<string, Contender>

export type ContenderName = keyof typeof contenders
