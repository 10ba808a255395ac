// @ts-check
import { readdirSync } from 'node:fs'

/**
 * A flag as commander writes it: `-i, --inventory <name|path>`.
 * @typedef {object} Flag
 * @property {string} flags
 * @property {string} help
 * @property {boolean} [repeats]
 * @property {boolean} [required]
 * @property {readonly string[]} [choices]
 * @property {string} [default]
 * @property {readonly string[]} [conflicts] The names of flags that exclude it.
 */

/** @typedef {keyof typeof sharedFlags} SharedFlag */
/** @typedef {keyof typeof exitMeanings} ExitStatus */

/**
 * Flags that playbooks share; each playbook takes those that apply to it.
 * @satisfies {Record<string, Flag>}
 */
export const sharedFlags = /** @type {const} */ ({
  inventory: { flags: '-i, --inventory <name|path>', help: 'which hosts: a name under inventory/, or a YAML file' },
  limit: { flags: '-l, --limit <hosts>', help: 'only these hosts or groups: workers,!worker3 · work* · a,&b' },
  only: { flags: '--only <roles>', help: 'play only these roles, e.g. base,web; what they need must exist' },
  skip: { flags: '--skip <roles>', help: 'leave out these roles' },
  var: { flags: '--var <role.name=value>', help: 'set a variable, whatever the inventory says (repeatable)' },
  source: { flags: '--source <mirror|upstream>', help: 'source of packages and images; overrides the inventory' },
  check: { flags: '-C, --check', help: 'show what would change; change nothing' },
  out: { flags: '--out <file>', help: 'with --check: write what would change to a file, for --plan' },
  plan: {
    flags: '--plan <file>',
    help: 'apply a saved plan; refuse if anything has changed since',
  },
  strict: { flags: '--strict', help: 'stop if the plan finds that an app will not work' },
  diff: { flags: '-D, --diff', help: 'show what differs inside files' },
  yes: { flags: '-y, --yes', help: 'answer every question with yes' },
  forks: { flags: '-f, --forks <number>', help: 'hosts worked on at once' },
  acceptNewHostKeys: { flags: '--accept-new-host-keys', help: 'trust the key of a host never seen before, this once' },
  takeOver: {
    flags: '--take-over <host>',
    help: 'reset this host although it is a node of another cluster (repeatable)',
  },
  pruneData: { flags: '--prune-data', help: 'also let pruning remove volumes, claims, namespaces and CRDs' },
  verbose: { flags: '-v, --verbose', help: 'one line per host, with unchanged resources and the output of commands' },
  json: { flags: '--json', help: 'one event per line on stdout; messages go to stderr' },
  junit: { flags: '--junit <file>', help: 'write a JUnit report' },
  html: { flags: '--html <file>', help: 'write one HTML page: timeline, critical path, changes' },
  profile: { flags: '--profile', help: 'end with what took longest' },
  execLog: {
    flags: '--exec-log <file>',
    help: 'log every script that runs on hosts, one line of JSON each (docs/reference/output.md)',
  },
})

export const listBuiltinInventories = () =>
  readdirSync(new URL('../../../inventory', import.meta.url)).flatMap(file => /^(.+)\.yaml$/.exec(file)?.[1] ?? [])

/** Meaning of the exit statuses, in every playbook that can end with them. */
export const exitMeanings = /** @type {const} */ ({
  0: 'done, or nothing to do',
  2: '--check found changes, or drift a difference',
  3: '--check has unknowns, with or without changes; or grade left something out',
  64: 'bad input, or a loss or cost without consent',
  65: 'a host key was refused',
  69: 'a host or the cluster is unreachable',
  70: 'something failed; --verbose and docs/errors.md help',
  75: 'another run holds the lab',
  130: 'interrupted, or stdout was closed; the same command resumes',
})
