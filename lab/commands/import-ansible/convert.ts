import { isIP } from 'node:net'
import { dirname, relative, resolve } from 'node:path'
import { groupName, hostName } from '../../../engine/inventory/names.ts'
import { type Login, loginFrom } from './login.ts'
import { type AnsibleGroup, type AnsibleInventory, type AnsibleVars, ansibleError } from './model.ts'
import type { AnsibleSettings } from './settings.ts'
import { type ImportedVars, importVars, type PlainVars } from './variables.ts'

export interface ConvertedHost {
  readonly name: string
  /** The name in Ansible's inventory. */
  readonly original: string
  /** The host pattern as written there, which may be a range. */
  readonly writtenAs: string
  /** `file:line:col` in Ansible's inventory. */
  readonly place: string
  readonly groups: readonly string[]
  readonly login: Login
  readonly vars: PlainVars
  /** The host's variables merged with those of its groups, by Ansible's precedence. */
  readonly effectiveVars: PlainVars
  readonly notes: readonly string[]
}

/** An Ansible inventory converted to andamio's fields, with notes about the settings that have no equivalent. */
export interface Converted {
  /** Fields with the same value for all hosts. */
  readonly login: Login
  /** Set if it is not ~/.ssh/config. */
  readonly sshConfig?: string
  readonly vars: PlainVars
  readonly hosts: readonly ConvertedHost[]
  readonly groups: readonly {
    readonly name: string
    readonly original: string
    readonly children: readonly string[]
    readonly vars: PlainVars
    readonly notes: readonly string[]
  }[]
  /** Notes about the inventory as a whole. */
  readonly notes: readonly string[]
}

interface ConvertOptions {
  /** Group names that the user chose. */
  readonly renamed: ReadonlyMap<string, string>
  readonly settings: AnsibleSettings
  /** Folder of the new inventory, to which its paths are relative. */
  readonly folder: string
}

export function convert(inventory: AnsibleInventory, { renamed, settings, folder }: ConvertOptions): Converted {
  const userGroups = [...inventory.groups.values()].filter(({ name }) => name !== 'all' && name !== 'ungrouped')
  const groupOf = groupNames(userGroups, renamed)
  const nameOf = hostNames([...inventory.hosts.values()], new Set(groupOf.values()))
  const omittedHosts: string[] = []
  const sshConfigs = new Set<string | undefined>()
  const used = new Set<string>()
  const path = (text: string, base = settings.folder): string =>
    /^[~/]/.test(text) ? text : relative(folder, resolve(base, text))
  const hosts = [...inventory.hosts.values()].flatMap((host): ConvertedHost[] => {
    const vars = new Map([...settings.vars, ...varsOf(inventory, host.name)])
    const read = loginFrom(vars, { name: host.name, inventoryFolder: dirname(host.place), path })
    if (read.unsupportedReason !== undefined) {
      omittedHosts.push(`the host ${host.name} is left out. ${read.unsupportedReason}`)
      return []
    }
    sshConfigs.add(read.sshConfig)
    for (const name of read.used) used.add(name)
    const imported = importVars([host.vars, host.folderVars], new Set(read.used))
    const groups = userGroups.filter(group => group.hosts.has(host.name)).map(({ name }) => groupOf.get(name) ?? name)
    return [
      {
        name: nameOf.get(host.name) ?? host.name,
        original: host.name,
        writtenAs: host.writtenAs,
        groups: [...new Set(groups)],
        place: host.place,
        login: read.login,
        vars: imported.vars,
        effectiveVars: importVars([vars], new Set(read.used)).vars,
        notes: [...read.notes, ...describeOmitted(imported)],
      },
    ]
  })
  const shared = sharedNotes(hosts)
  const [sshConfig] = sshConfigs
  const importGroupVars = (group: AnsibleGroup | undefined) =>
    importVars(group ? [group.vars, group.folderVars] : [], used)
  const globalVars = importGroupVars(inventory.groups.get('all'))
  return {
    login: commonLogin(hosts),
    ...(sshConfigs.size === 1 && sshConfig !== undefined ? { sshConfig } : {}),
    vars: globalVars.vars,
    hosts: hosts.map(host => ({ ...host, notes: host.notes.filter(note => !shared.has(note)) })),
    groups: userGroups.map(group => {
      const imported = importGroupVars(group)
      return {
        name: groupOf.get(group.name) ?? group.name,
        original: group.name,
        children: [...group.children].map(child => groupOf.get(child) ?? child),
        vars: imported.vars,
        notes: describeOmitted(imported),
      }
    }),
    notes: [
      ...inventory.skipped.map(({ place, text }) => `${place} was skipped: ${text}`),
      ...inventory.notes.map(({ place, text }) => `${place}: ${text}`),
      ...omittedHosts,
      ...(sshConfigs.size > 1
        ? ['ssh -F: the hosts use different config files; merge them and set static.sshConfig to the result']
        : []),
      ...shared.values(),
      ...noteMissingUsers(hosts),
      ...describeOmitted(globalVars),
    ],
  }
}
const MAX_LISTED = 20

/** The defaults differ: Ansible logs in as the current user. */
function noteMissingUsers(hosts: readonly ConvertedHost[]): readonly string[] {
  const names = hosts.filter(({ login }) => login.user === undefined).map(({ name }) => name)
  const which = names.length === hosts.length ? 'all hosts' : formatList(names)
  return names.length === 0
    ? []
    : [`the login user of ${which}, which Ansible leaves to ssh: andamio uses root, unless ~/.ssh/config sets a User`]
}

const describeOmitted = ({ omitted }: ImportedVars): readonly string[] =>
  [...omitted].map(([reason, names]) => `${reason}: ${names.join(', ')}`)

/**
 * Merges each note that several hosts share into one note: otherwise a large inventory would consist mostly of
 * comments.
 */
function sharedNotes(hosts: readonly ConvertedHost[]): ReadonlyMap<string, string> {
  const owners = new Map<string, string[]>()
  for (const { name, notes } of hosts) for (const note of notes) owners.set(note, [...(owners.get(note) ?? []), name])
  const shared = [...owners].filter(([, names]) => names.length > 1)
  return new Map(
    shared.map(([note, names]) => [note, names.length === hosts.length ? note : `${note} (${formatList(names)})`]),
  )
}

const formatList = (names: readonly string[]): string =>
  names.length > MAX_LISTED
    ? `${names.slice(0, MAX_LISTED).join(', ')} and ${names.length - MAX_LISTED} more`
    : names.join(', ')

function commonLogin(hosts: readonly ConvertedHost[]): Login {
  const [first] = hosts
  const common: Login = {}
  if (first === undefined || hosts.length < 2) return common
  const isShared = (field: keyof Login): boolean =>
    hosts.every(({ login }) => JSON.stringify(login[field]) === JSON.stringify(first.login[field]))
  const { user, port, key, jump } = first.login
  if (user !== undefined && isShared('user')) common.user = user
  if (port !== undefined && isShared('port')) common.port = port
  if (key !== undefined && isShared('key')) common.key = key
  if (jump !== undefined && isShared('jump')) common.jump = jump
  return common
}

/** Returns every group of a host, parents before their children, and `all` first. */
function groupsOf(inventory: AnsibleInventory, host: string): readonly AnsibleGroup[] {
  const depths = depthsOf(inventory)
  const found = new Set<string>(['all'])
  const visit = (name: string): void => {
    found.add(name)
    for (const group of inventory.groups.values())
      if (group.children.has(name) && !found.has(group.name)) visit(group.name)
  }
  for (const group of inventory.groups.values()) if (group.hosts.has(host) && !found.has(group.name)) visit(group.name)
  const groups = [...found].flatMap(name => inventory.groups.get(name) ?? [])
  const order = (group: AnsibleGroup): readonly (number | string)[] => [
    depths.get(group.name) ?? 1,
    Number(group.vars.get('ansible_group_priority')?.value ?? 1),
    group.name,
  ]
  return groups.sort((one, other) => compare(order(one), order(other)))
}

/**
 * Returns a host's variables with Ansible's precedence: from the inventory, then from `group_vars`; groups before their
 * children; then the host's own.
 */
export function varsOf(inventory: AnsibleInventory, name: string): AnsibleVars {
  const groups = groupsOf(inventory, name)
  const host = inventory.hosts.get(name)
  const layers = [
    ...groups.map(group => group.vars),
    ...groups.map(group => group.folderVars),
    host?.vars ?? new Map(),
    host?.folderVars ?? new Map(),
  ]
  const merged: AnsibleVars = new Map(layers.flatMap(layer => [...layer]))
  merged.delete('ansible_group_priority')
  return merged
}

/** Length of the longest path to each group: 0 for `all`, 1 for a group without a parent. */
function depthsOf({ groups }: AnsibleInventory): ReadonlyMap<string, number> {
  const depths = new Map<string, number>([['all', 0]])
  const descend = (name: string, depth: number): void => {
    if ((depths.get(name) ?? -1) >= depth && name !== 'all') return
    if (name !== 'all') depths.set(name, depth)
    for (const child of groups.get(name)?.children ?? []) descend(child, depth + 1)
  }
  for (const name of groups.keys()) if (name !== 'all') descend(name, 1)
  descend('all', 0)
  return depths
}

function compare(one: readonly (number | string)[], other: readonly (number | string)[]): number {
  for (const [i, value] of one.entries()) {
    const against = other[i] as number | string
    if (value !== against) return value < against ? -1 : 1
  }
  return 0
}

interface Named {
  readonly name: string
  readonly place: string
}

/** Throws if names differ only by case, because DNS and andamio, unlike Ansible, are case-insensitive. */
function assertNoCaseCollisions(all: readonly Named[], what: string): void {
  const seen = new Map<string, Named>()
  for (const one of all) {
    const other = seen.get(one.name.toLowerCase())
    if (other !== undefined && other.name !== one.name)
      throw ansibleError(
        one.place,
        `the ${what} ${one.name} and ${other.name} (${other.place}) differ only by case`,
        'Rename one of them there.',
      )
    seen.set(one.name.toLowerCase(), one)
  }
}

const label = (name: string): string =>
  name
    .toLowerCase()
    .replace(/[^a-z0-9-]+/g, '-')
    .replace(/^-+|-+$/g, '')

/**
 * Returns valid group names for andamio: `web_servers` becomes `web-servers`. `renamed` contains the user's choices;
 * several groups may get the same name.
 */
function groupNames(groups: readonly Named[], renamed: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  assertNoCaseCollisions(groups, 'groups')
  const names = new Map<string, string>()
  const owners = new Map<string, string>()
  for (const { name, place } of groups) {
    const chosen = renamed.get(name)
    const newName = chosen ?? startWithLetter(label(name), 'group').slice(0, 40)
    const owner = owners.get(newName)
    if (!groupName.pattern.test(newName))
      throw ansibleError(
        place,
        `${newName}, for the group ${name}, is not ${groupName.what}`,
        `Choose another: --group ${name}=NAME`,
      )
    if (owner !== undefined && chosen === undefined)
      throw ansibleError(
        place,
        `the groups ${owner} and ${name} would both be called ${newName}`,
        `Choose another: --group ${name}=NAME`,
      )
    owners.set(newName, name)
    names.set(name, newName)
  }
  return names
}

/**
 * Returns host names: the first label of a DNS name if it is unique, else the complete name with hyphens. No host gets
 * the name of a group.
 */
function hostNames(hosts: readonly Named[], taken: ReadonlySet<string>): ReadonlyMap<string, string> {
  assertNoCaseCollisions(hosts, 'hosts')
  const short = (written: string): string => {
    const name = written.slice(written.lastIndexOf('@') + 1)
    return startWithLetter(label(isIP(name) ? name : (name.split('.')[0] ?? '')), 'host')
  }
  const uses = new Map<string, number>()
  for (const { name } of hosts) uses.set(short(name), (uses.get(short(name)) ?? 0) + 1)
  const names = new Map<string, string>()
  const usedNames = new Set(taken)
  for (const { name, place } of hosts) {
    const candidates = [
      ...(uses.get(short(name)) === 1 ? [short(name)] : []),
      startWithLetter(label(name), 'host'),
      `${short(name)}-host`,
    ]
    const found = candidates.find(candidate => hostName.pattern.test(candidate) && !usedNames.has(candidate))
    if (found === undefined)
      throw ansibleError(place, 'the name cannot be converted to a host name', `Rename it there: ${hostName.what}.`)
    usedNames.add(found)
    names.set(name, found)
  }
  return names
}

const startWithLetter = (name: string, prefix: string): string =>
  (/^[a-z]/.test(name) ? name : `${prefix}-${name}`).replace(/-+$/, '')
