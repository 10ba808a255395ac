// @ts-check
// Plain JavaScript: see read-arguments.mjs.
import { Argument, Command, InvalidArgumentError, Option } from 'commander'
import { calledAs } from '../../inventory/called-as.mjs'
import { helpFooter } from './help-footer.mjs'
import { listBuiltinInventories, sharedFlags } from './option-list.mjs'
import { acceptDryRun, quietly, readArguments } from './read-arguments.mjs'

/** @import { Flag, SharedFlag } from './option-list.mjs' */
/** @import { OptionsFor } from './options.ts' */
/** @import { Read } from './read-arguments.mjs' */

/**
 * Reads the arguments after a playbook's file name.
 * @param {string} playbook
 * @param {readonly string[]} argv
 * @param {OptionsFor} about
 * @returns {Read}
 */
export function readOptions(playbook, argv, about) {
  const called = calledAs(playbook)
  const read = readArguments(createParser(called, about), about.rest?.flags ? separateRest(argv) : argv)
  return 'help' in read ? { help: read.help + helpFooter(called, about) } : read
}

/**
 * Puts `--` before the arguments of another program. Ours are a leading `--help` or `-i`, and `--inventory` anywhere.
 * @param {readonly string[]} argv
 */
function separateRest(argv) {
  if (argv[0] === '--help' || argv[0] === '-h') return argv
  const end = argv.includes('--') ? argv.indexOf('--') : argv.length
  const at = argv[0] === '-i' ? 0 : argv.slice(0, end).findIndex(arg => /^--inventory(=|$)/.test(arg))
  const rest = [...argv]
  const own = at < 0 ? [] : rest.splice(at, argv[at]?.includes('=') ? 1 : 2)
  return rest[0] === '--' ? [...own, ...rest] : [...own, '--', ...rest]
}

/**
 * @param {string} called
 * @param {OptionsFor} about
 */
export function createParser(called, { summary, uses, extraOptions, args, rest }) {
  const command = quietly(new Command(called).description(summary))
  for (const { name, help, required = true, choices, default: byDefault } of args ?? []) {
    const argument = new Argument(required ? `<${name}>` : `[${name}]`, help).default(byDefault)
    command.addArgument(choices ? argument.choices(choices) : argument)
  }
  if (rest) command.argument(rest.required ? `<${rest.name}...>` : `[${rest.name}...]`, rest.help)
  const own = (extraOptions ?? []).map(ownOption)
  const shared = (uses ?? /** @type {SharedFlag[]} */ (Object.keys(sharedFlags)))
    .map(optionFor)
    // An own flag of the playbook wins over a shared one of that name.
    .filter(({ long }) => !own.some(option => option.long === long))
  const first = everydayFlags.flatMap(flag => shared.filter(({ long }) => long === flag))
  const others = shared.filter(option => !first.includes(option))
  for (const option of [...first, ...own]) command.addOption(option)
  for (const option of others) command.addOption(others.length > 2 ? option.helpGroup('More options:') : option)
  return acceptDryRun(command)
}

/** @param {Flag} flag */
function ownOption({ flags, help, repeats, required = false, choices, default: byDefault, conflicts = [] }) {
  const option = new Option(flags, help)
    .default(byDefault)
    .makeOptionMandatory(required)
    .conflicts([...conflicts])
  return choices ? option.choices(choices) : (repeats ? repeatable : valued)(option)
}

/** The help begins with these, and goes on with the playbook's own flags. */
const everydayFlags = ['--inventory', '--check', '--diff', '--yes', '--limit', '--verbose']

/** @param {SharedFlag} name */
function optionFor(name) {
  const { flags, help } = sharedFlags[name]
  const option = valued(new Option(flags, name === 'inventory' ? `${help} (${describeInventories()})` : help))
  if (name === 'source') option.choices(['mirror', 'upstream'])
  if (name === 'limit' || name === 'only' || name === 'skip')
    option.argParser((value, /** @type {string | undefined} */ before) =>
      [before, notEmpty(value)].filter(Boolean).join(','),
    )
  if (name === 'takeOver' || name === 'var') repeatable(option)
  if (name === 'forks') option.argParser(forks)
  return option
}

const describeInventories = () =>
  `${listBuiltinInventories().join(', ')}; default: $ANDAMIO_INVENTORY, the nearest andamio.yaml, else docker or local`

/** @param {Option} option */
const repeatable = option =>
  option.argParser((value, /** @type {string[] | undefined} */ before) => [...(before ?? []), notEmpty(value)])

/** @param {Option} option */
const valued = option => (option.required ? option.argParser(notEmpty) : option)

/**
 * `--limit --check` is a forgotten value, and `--html ''` an unset variable in a shell script.
 * @param {string} value
 */
function notEmpty(value) {
  if (value.trim() === '') throw new InvalidArgumentError('It is empty.')
  if (value.startsWith('-')) throw new InvalidArgumentError('That is another flag: a value is missing before it.')
  return value
}

/** @param {string} value */
function forks(value) {
  const number = Number(value)
  if (!/^\d{1,3}$/.test(value) || number < 1) throw new InvalidArgumentError('It takes a whole number from 1 to 999.')
  return number
}
