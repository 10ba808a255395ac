// Generates docs/reference/commands.md from the help of the commands.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { exitMeanings, sharedFlags } from '../engine/play/arguments/option-list.mjs'

const cwd = fileURLToPath(new URL('..', import.meta.url))
const readHelp = (...args: string[]): string =>
  execFileSync(process.execPath, ['playbooks/lib/cli.mjs', 'help', ...args], { cwd, encoding: 'utf8' }).replace(
    /npx (?:zx playbooks\/(\w+)\.mjs|andamio ([\w-]+))/g,
    'andamio $1$2',
  )

type Row = readonly [term: string, meaning: string]

/** The two columns of a section, with wrapped lines joined. */
function rowsOf(help: string, title: string): readonly Row[] {
  const section = help.split('\n\n').find(part => part.startsWith(`${title}:\n`)) ?? ''
  return section
    .trimEnd()
    .replace(/\n {5,}/g, '  ')
    .split('\n')
    .slice(1)
    .map(line => {
      const [term = '', ...meaning] = line.trim().split(/ {2,}/)
      return [term, meaning.join(' ')]
    })
}

function tabulate(head: string, rows: readonly Row[]): readonly string[] {
  const cells = rows.map(([term, meaning]) => [`\`${term}\``, meaning].map(cell => cell.replaceAll('|', '\\|')))
  return rows.length === 0
    ? []
    : [[`| ${head} | |`, '|---|---|', ...cells.map(row => `| ${row.join(' | ')} |`)].join('\n')]
}

const common = Object.values(sharedFlags).map(({ flags, help }): Row => [flags, help])
const isCommon = ([term, meaning]: Row): boolean =>
  common.some(([flags, help]) => flags === term && meaning.startsWith(help))

/** An example whose values all belong to `--inventory` only repeats the tables above it. */
const showsValues = ([line]: Row): boolean => !/^andamio [\w-]+( --inventory \S+| --[\w-]+)*$/.test(line)

function describeCommand(name: string): readonly string[] {
  const help = readHelp(name)
  const [usage = '', summary] = help.split('\n\n')
  const options = [...rowsOf(help, 'Options'), ...rowsOf(help, 'More options')].filter(
    ([flags]) => flags !== '-h, --help',
  )
  const shared = options.filter(isCommon).map(([flags]) => `\`${/--\S+/.exec(flags)}\``)
  const exits = rowsOf(help, 'Exit codes').map(([status]) => status)
  return [
    `### ${name}\n\`${usage.replace('Usage: ', '')}\``,
    `${summary}`.replaceAll('\n', ' '),
    ...tabulate('argument', [...rowsOf(help, 'Arguments'), ...options.filter(row => !isCommon(row))]),
    `${shared.length > 0 ? `Common options: ${shared.join(', ')}. ` : ''}Exit codes: ${exits.join(', ')}.`,
    ...tabulate('example', rowsOf(help, 'Examples').filter(showsValues)),
  ]
}

test('the command reference is current (vitest -u writes it)', { timeout: 180_000 }, async () => {
  const help = readHelp()
  const groups = (help.match(/^\w+ commands(?=:$)/gm) ?? []).map(title => ({
    title,
    names: rowsOf(help, title).map(([name]) => name),
  }))
  const page = [
    '# Commands\n<!-- Generated: npx vitest run playbooks/commands.test.ts -u -->\n`andamio help COMMAND` prints the same, with more examples.',
    groups.map(({ title, names }) => `- ${title}: ${names.map(name => `[${name}](#${name})`).join(', ')}`).join('\n'),
    '## Common options and exit codes',
    ...tabulate('option', common),
    ...tabulate('exit code', Object.entries(exitMeanings)),
    ...groups.flatMap(({ title, names }) => [`## ${title}`, ...names.flatMap(describeCommand)]),
  ]
  await expect(`${page.join('\n\n')}\n`).toMatchFileSnapshot('../docs/reference/commands.md')
})
