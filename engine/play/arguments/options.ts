import { Option } from 'commander'
import { usageError } from '../../errors.ts'
import { calledAs } from '../../inventory/called-as.mjs'
import { defaultInventory } from '../../inventory/command-for.ts'
import type { ExitStatus, Flag, SharedFlag } from './option-list.mjs'
import type { Read } from './read-arguments.mjs'

export interface Options {
  readonly playbook: string
  /** Name or path. */
  readonly inventory: string
  /** `--inventory` or `--plan` names the inventory. */
  readonly isNamedInventory?: boolean
  /** Nothing has selected an inventory, so suggested commands need not name it. */
  readonly isDefaultInventory?: boolean
  /** A command in this folder selects this inventory without `--inventory`, with and without `ANDAMIO_INVENTORY`. */
  readonly isImpliedInventory?: boolean
  /** `ANDAMIO_INVENTORY` has selected the inventory. */
  readonly isFromVariable?: boolean
  /** The inventory was chosen by what this machine can run, now or by an earlier `env`. */
  readonly isMachineDefault?: boolean
  readonly limit?: string
  /** Role names, separated by commas. */
  readonly only?: string
  /** Names of roles to skip, separated by commas. */
  readonly skip?: string
  /** Each as `ROLE.NAME=VALUE`. */
  readonly var?: readonly string[]
  /** Overrides the inventory's source. */
  readonly source?: 'mirror' | 'upstream'
  readonly check: boolean
  /** File to which check mode writes its plan. */
  readonly out?: string
  /** Saved plan to apply. */
  readonly plan?: string
  readonly diff: boolean
  readonly yes: boolean
  readonly forks: number
  readonly acceptNewHostKeys: boolean
  readonly takeOver: readonly string[]
  readonly pruneData: boolean
  readonly strict?: boolean
  readonly verbose: boolean
  readonly json: boolean
  readonly junit?: string
  readonly html?: string
  readonly profile: boolean
  readonly execLog?: string
  /** Positional arguments by their declared names. */
  readonly args: Readonly<Record<string, string>>
  /** Arguments after those, if the playbook allows any. */
  readonly rest: readonly string[]
  /** The playbook's own flags, in camel case. */
  readonly extra: Readonly<Record<string, string | boolean>>
  /** Those flags of `extra` that take a value. */
  readonly values: Readonly<Record<string, string>>
  /** The values of the playbook's own flags that may be repeated. */
  readonly lists?: Readonly<Record<string, readonly string[]>>
}

const DEFAULT_FORKS = 10

/**
 * Turns the result of `readOptions` into options. Throws a usage error (exit 64) on anything unknown, before any
 * connection: a mistyped `--check` must never become a real run.
 */
export function optionsOf(playbook: string, read: Read, about: OptionsFor): Options {
  const { values, args } = parsedOrThrow(read, calledAs(playbook))
  const own = new Set((about.extraOptions ?? []).map(({ flags }) => new Option(flags).attributeName()))
  const given = Object.entries(values).filter(([name]) => own.has(name))
  const lists = given.filter((each): each is [string, string[]] => Array.isArray(each[1]))
  const extra = given.filter(([, value]) => !Array.isArray(value)) as [string, string | boolean][]
  const shared = Object.fromEntries(Object.entries(values).filter(([name]) => !own.has(name)))
  refuseContradictions(shared)
  return {
    inventory: defaultInventory,
    check: false,
    diff: false,
    yes: false,
    forks: DEFAULT_FORKS,
    acceptNewHostKeys: false,
    takeOver: [],
    pruneData: false,
    verbose: false,
    json: false,
    profile: false,
    // Shared flags have the names of these fields, and the types that `readOptions` gives their values.
    ...(shared as Partial<Options>),
    playbook,
    args: Object.fromEntries((about.args ?? []).map(({ name }, i) => [name, args[i] ?? ''])),
    rest: args.slice(about.args?.length ?? 0),
    extra: Object.fromEntries(extra),
    values: Object.fromEntries(extra.filter((each): each is [string, string] => typeof each[1] === 'string')),
    ...(lists.length > 0 && { lists: Object.fromEntries(lists) }),
  }
}

/** Options that a plan already contains. */
const storedInPlan = [
  'inventory',
  'limit',
  'only',
  'skip',
  'var',
  'source',
  'takeOver',
  'pruneData',
  'check',
  'out',
  'diff',
] as const

function refuseContradictions(given: Readonly<Record<string, unknown>>): void {
  if (given.pruneData && given.limit !== undefined) {
    throw usageError({
      message: '--prune-data and --limit exclude each other',
      cause: 'pruning compares everything that is declared with everything that exists, and a limit hides a part of it',
      next: 'leave out one of the two',
    })
  }
  const conflicting = given.plan === undefined ? undefined : storedInPlan.find(name => given[name] !== undefined)
  if (conflicting !== undefined) {
    const flag = `--${conflicting.replace(/[A-Z]/g, letter => `-${letter.toLowerCase()}`)}`
    throw usageError({
      message: `--plan and ${flag} exclude each other`,
      cause: 'a plan contains the inventory and the options it was made with',
      next: `leave out ${flag}, or create another plan with --check --out`,
    })
  }
  if (given.out !== undefined && given.check !== true && given.plan === undefined)
    throw usageError({ message: '--out requires --check', next: 'add --check, which creates the plan' })
}

export interface Argument extends Pick<Flag, 'help' | 'choices' | 'default'> {
  readonly name: string
  /** True by default. */
  readonly required?: boolean
}

/** Describes a playbook: used to parse its arguments and to generate its `--help`. */
export interface OptionsFor {
  /** One sentence: what the playbook does. */
  readonly summary: string
  /** The shared flags that apply; all of them by default. */
  readonly uses?: readonly SharedFlag[]
  /** Flags of this playbook only. */
  readonly extraOptions?: readonly Flag[]
  /** Positional arguments, in order; by default any argument is refused. */
  readonly args?: readonly Argument[]
  /** Further arguments, passed on to another program; after `--`, or with `flags`, they may look like flags. */
  readonly rest?: {
    readonly name: string
    readonly help: string
    readonly flags?: boolean
    readonly required?: boolean
  }
  /** Lines below `Examples:`, without the program's name: `--check  what would change`. By default the name alone. */
  readonly examples?: readonly string[]
  /** Exit statuses it can end with; all by default. */
  readonly exits?: readonly ExitStatus[]
}

type Values = Extract<Read, { values: unknown }>

/** Returns the values of a command line without `--help`. Throws a usage error (exit 64) if it was not understood. */
export function parsedOrThrow(read: Read, called: string): Values {
  if ('values' in read) return read
  if ('refused' in read) throw usageError({ message: read.refused, place: called, next: read.next })
  throw new Error('--help is handled earlier')
}
