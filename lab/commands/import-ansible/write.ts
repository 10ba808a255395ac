import { isDeepStrictEqual } from 'node:util'
import type { AndamioError } from '../../../engine/errors.ts'
import { InventoryError, type InventoryProblem } from '../../../engine/inventory/document.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { expandRange } from '../../../engine/inventory/names.ts'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import type { Converted, ConvertedHost } from './convert.ts'
import type { Login } from './login.ts'
import { ansibleError } from './model.ts'
import { importedRole, type PlainVars } from './variables.ts'

/** Number of problems to list; further ones are only counted. */
const MAX_LISTED = 20

export interface WriteOptions {
  readonly lab: string
  /** Source inventories, for the first line. */
  readonly from: readonly string[]
  /** Sources of further login settings. */
  readonly settingsFrom?: readonly string[]
}

/**
 * Writes an inventory for `provider: static`. Comments list the settings that are not converted, with the reason.
 * Throws `ansible-inventory-invalid` (exit 64), with places in Ansible's files, if andamio would refuse the result.
 */
export function write(converted: Converted, options: WriteOptions): string {
  const parse = (text: string) => parseInventory('the new inventory', text, { roleVars: {} })
  const problemsOf = (error: unknown): readonly InventoryProblem[] => {
    if (error instanceof InventoryError) return error.problems
    throw error
  }
  try {
    const text = textOf(pinVars(converted, parse(textOf(converted, options))), options)
    parse(text)
    return text
  } catch (error) {
    // Import the hosts without variables if the variables are too many or too deeply nested.
    const text = textOf(withoutVars(converted, problemsOf(error)[0]?.message), options)
    try {
      parse(text)
      return text
    } catch (error) {
      throw conversionError(problemsOf(error), converted.hosts, options.from)
    }
  }
}

/** Group precedence differs in Ansible. Where the results differ, sets Ansible's value as a host variable. */
function pinVars(converted: Converted, lab: LabHosts): Converted {
  const given = new Map(lab.hosts.map(({ name, vars }) => [name, vars[importedRole] ?? {}]))
  const hosts = converted.hosts.map(host => {
    const differing = Object.entries(host.effectiveVars).filter(
      ([name, value]) => !isDeepStrictEqual(given.get(host.name)?.[name], value),
    )
    return { ...host, vars: { ...host.vars, ...Object.fromEntries(differing) } }
  })
  return { ...converted, hosts }
}

const withoutVars = (converted: Converted, problem: string | undefined): Converted => ({
  ...converted,
  vars: {},
  hosts: converted.hosts.map(host => ({ ...host, vars: {} })),
  groups: converted.groups.map(group => ({ ...group, vars: {} })),
  notes: [...converted.notes, `all your variables, because they would make this inventory invalid: ${problem}`],
})

function conversionError(
  problems: readonly InventoryProblem[],
  hosts: readonly ConvertedHost[],
  from: readonly string[],
): AndamioError {
  const found = problems.map(({ path, message }) => {
    const [, written, field] = /^hosts\.([^.]+)(?:\.(.+))?$/.exec(path) ?? []
    const host = hosts.find(({ name }) => name === written) ?? hosts.find(({ name }) => expands(written, name))
    return host === undefined
      ? { place: from.join(', '), text: path === '' ? message : `${path}: ${message}` }
      : { place: host.place, text: `${host.original}: ${field === undefined ? '' : `${field}: `}${message}` }
  })
  const [first] = found
  const lines = found.slice(0, MAX_LISTED).map(({ place, text }) => `${place} ${text}`)
  if (found.length > MAX_LISTED) lines.push(`and ${found.length - MAX_LISTED} more`)
  return ansibleError(
    first?.place ?? from.join(', '),
    found.length === 1 ? `${first?.text}` : `${found.length} settings cannot be used:\n${lines.join('\n')}`,
  )
}

const expands = (range: string | undefined, name: string): boolean =>
  range !== undefined && expandRange(range).includes(name)

function textOf(converted: Converted, { lab, from, settingsFrom = [] }: WriteOptions): string {
  const { login, sshConfig, vars, hosts, groups, notes } = converted
  const settings = { ...login, sshConfig }
  const common = Object.values(settings).some(value => value !== undefined)
    ? [`static: ${flow(settings)} # how to log in to all of them`]
    : []
  return [
    comment(`Made from ${from.join(', ')}, an Ansible inventory.`),
    ...settingsFrom.map(source => comment(`Login settings were also read from ${source}.`)),
    ...notes.map(note => comment(`Not carried over: ${note}`)),
    ...([converted, ...hosts, ...groups].some(({ vars }) => hasAny(vars))
      ? [comment(`Variables belong to roles: replace \`${importedRole}\` by the name of the role that has them.`)]
      : []),
    `lab: ${lab}`,
    'provider: static',
    ...common,
    'hosts:',
    ...groupByRange(hosts).flatMap(run => hostLines(run, login)),
    ...(groups.length > 0 ? ['groups:'] : []),
    ...mergeGroups(groups).flatMap(groupLines),
    ...varsLines(vars, ''),
    '',
  ].join('\n')
}

function groupLines({ name, original, children, vars, notes }: Converted['groups'][number]): readonly string[] {
  const comments = notes.map(note => comment(`not carried over: ${note}`, '  '))
  if (!hasAny(vars))
    return [...comments, `  ${name}: ${flow(children.length > 0 ? { children } : {})}${noteRename(name, original)}`]
  return [
    ...comments,
    `  ${name}:${noteRename(name, original)}`,
    ...(children.length > 0 ? [`    children: ${flow(children)}`] : []),
    ...varsLines(vars, '    '),
  ]
}

const hasAny = (vars: PlainVars): boolean => Object.keys(vars).length > 0

function varsLines(vars: PlainVars, indent: string): readonly string[] {
  const lines = Object.entries(vars).map(([name, value]) => `    ${scalar(name)}: ${flow(value)}`)
  return hasAny(vars) ? ['vars:', `  ${importedRole}:`, ...lines].map(line => indent + line) : []
}

/** Groups hosts of one range in Ansible's inventory, to write them as a range again. */
function groupByRange(hosts: readonly ConvertedHost[]): readonly (readonly ConvertedHost[])[] {
  const found: ConvertedHost[][] = []
  for (const host of hosts) {
    const last = found.at(-1)
    const before = last?.[0]
    const isSameRange = before !== undefined && before.writtenAs === host.writtenAs && host.writtenAs !== host.original
    if (isSameRange && JSON.stringify(sharedFields(before)) === JSON.stringify(sharedFields(host))) last?.push(host)
    else found.push([host])
  }
  return found.flatMap(run => (run.length > 1 && rangeOf(run) === undefined ? run.map(host => [host]) : [run]))
}

const sharedFields = ({ groups, vars, notes, login }: ConvertedHost): unknown => ({
  groups,
  vars,
  notes,
  ...login,
  address: undefined,
})

/** Returns name and address of several hosts as ranges; undefined if they do not form one. */
function rangeOf(run: readonly ConvertedHost[]): { readonly name: string; readonly address: string } | undefined {
  const range = run[0]?.writtenAs.replace(/:\d+$/, '').replaceAll('[:', '[0:') ?? ''
  const [short = range] = /^(?:\[[^\]]*\]|[^.[\]])+/.exec(range) ?? []
  const expandsTo = (text: string, expected: readonly (string | undefined)[]): boolean =>
    JSON.stringify(expandRange(text)) === JSON.stringify(expected)
  const names = run.map(({ name }) => name)
  const dashed = range.replaceAll('.', '-')
  const name = [short, dashed, short.toLowerCase(), short.replaceAll('_', '-')].find(text => expandsTo(text, names))
  const addresses = run.map(({ login }) => login.address)
  return name !== undefined && expandsTo(range, addresses) ? { name, address: range } : undefined
}

function hostLines(run: readonly ConvertedHost[], common: Login): readonly string[] {
  const [host] = run
  if (host === undefined) return []
  const { groups, login, vars, notes, original } = host
  const range = run.length > 1 ? rangeOf(run) : undefined
  const own = Object.entries({ ...login, address: range?.address ?? login.address }).filter(
    ([field, value]) => value !== undefined && !Object.hasOwn(common, field),
  )
  const name = range?.name ?? host.name
  // A range or an address already shows the original name.
  const tail = range === undefined && original !== login.address ? noteRename(name, original) : ''
  const fields = {
    ...(groups.length > 0 && { groups }),
    ...Object.fromEntries(own),
    ...(hasAny(vars) && { vars: { [importedRole]: vars } }),
  }
  return [...notes.map(note => comment(`not carried over: ${note}`, '  ')), `  ${scalar(name)}: ${flow(fields)}${tail}`]
}

/** Merges groups that got the same name. */
function mergeGroups(groups: Converted['groups']): Converted['groups'] {
  const found = new Map<string, Converted['groups'][number]>()
  for (const group of groups) {
    const before = found.get(group.name)
    found.set(group.name, {
      ...group,
      original: before ? `${before.original}, ${group.original}` : group.original,
      children: [...new Set([...(before?.children ?? []), ...group.children])].filter(child => child !== group.name),
      vars: { ...before?.vars, ...group.vars },
      notes: [...(before?.notes ?? []), ...group.notes],
    })
  }
  return [...found.values()]
}

const noteRename = (name: string, original: string): string =>
  name === original ? '' : ` # ${printable(original)} in Ansible`

/** Makes any text a single line, because names and places come from other people's files. */
const comment = (text: string, indent = ''): string => `${indent}# ${printable(text)}`
const printable = (text: string): string => text.replace(/[\p{Cc}\u2028\u2029]/gu, '\uFFFD')

function flow(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(flow).join(', ')}]`
  if (value === null || typeof value !== 'object') return scalar(value)
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
  return fields.length === 0
    ? '{}'
    : `{ ${fields.map(([name, field]) => `${scalar(name)}: ${flow(field)}`).join(', ')} }`
}

function scalar(value: unknown): string {
  if (typeof value !== 'string') return JSON.stringify(value)
  const plain = /^[A-Za-z~/][\w.~/@-]*$|^\d+(\.\d+){3}$/.test(value)
  return plain && !/^(true|false|null|~)$/i.test(value) ? value : JSON.stringify(value)
}
