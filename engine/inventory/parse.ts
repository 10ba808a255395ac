import { isIP, SocketAddress } from 'node:net'
import { InventoryDocument, type Path } from './document.ts'
import { applyLimit, resolveMembership } from './groups.ts'
import type { InventoryHost, LabHosts, RoleEntry } from './lab.ts'
import { expandRange, hostName, isValidHostPattern, MAX_HOSTS, MAX_STATIC_HOSTS, suggestValidName } from './names.ts'
import { applyOverrides, type Override } from './overrides.ts'
import type { ProviderName } from './provider-fields.ts'
import { checkRoleOrder, checkRoleTargets, roleEntries } from './roles.ts'
import { type ParsedValues, parseValues } from './schema.ts'
import { findTypoInKey } from './typos.ts'
import { checkRoleVars, checkVars, mergeVars, sourceAt, type VarsOptions } from './variables.ts'

/** Identifies the role variable that a problem is about. */
export interface VariableRef {
  readonly role: string
  readonly variable: string
}

/**
 * Reports a problem. The first argument is a host name, a path in the inventory, or undefined for `hosts` as a whole.
 * With `at`, the problem points to the line that sets that field or variable (for the host, a group or the lab), or to
 * the host's name if it is not set.
 */
export type ReportInventoryProblem = (
  of: string | readonly string[] | undefined,
  message: string,
  next: string,
  at?: string | VariableRef,
) => void

export interface ParseOptions extends VarsOptions {
  /** Groups that plays use; a host's group must be one of these or be declared. Without it, every group exists. */
  readonly knownGroups?: readonly string[]
  /** The targets of other plays. Each is a host, or else is treated like a group of `knownGroups`. */
  readonly playTargets?: readonly string[]
  /** No play uses groups, so a host may be in any: for playbooks that do not know the groups of others. */
  readonly anyGroup?: boolean
  /** Providers that this version supports; default: all that inventories may use. */
  readonly providers?: readonly ProviderName[]
  readonly limit?: string
  /** Values of `--var`. Those for roles that are not in `roleVars` are ignored. */
  readonly overrides?: readonly Override[]
  /** The caller's own validation of the whole lab. */
  readonly needs?: (lab: LabHosts, refuse: ReportInventoryProblem) => void
}

type HostEntry = ParsedValues['hosts'][string] & { readonly writtenAs: string }

/** Parses and validates an inventory. Throws `InventoryError` with all problems and their places. */
export function parseInventory(file: string, text: string, options: ParseOptions): LabHosts {
  const document = new InventoryDocument(file, text)
  refuseTooManyHosts(document)
  const { provider: namedProvider, inventory } = parseValues(document, options.providers)
  const provider = namedProvider ?? 'static'
  const entries = expandHosts(document, inventory.hosts, provider === 'static' ? MAX_STATIC_HOSTS : MAX_HOSTS)
  const roles = roleEntries(document)
  const { knownGroups = [], playTargets = [], anyGroup = knownGroups.length === 0 } = options
  const roleGroups = roles?.flatMap(({ on }) => on).filter(name => name !== 'all' && !entries.has(name)) ?? []
  const listed = new Set([...entries.values()].flatMap(({ groups }) => groups))
  // An empty group with the same name as a host would hide that host.
  const playGroups = playTargets.filter(name => !entries.has(name) || listed.has(name))
  const { groupsOf, hostsOf } = resolveMembership(
    document,
    inventory.groups,
    entries,
    [...knownGroups, ...playGroups, ...roleGroups],
    anyGroup,
  )
  const existing = [...hostsOf].flatMap(([group, members]) =>
    members.length > 0 || group in inventory.groups ? group : [],
  )
  // Hosts with invalid names have been reported already; they and their groups still count.
  const refused = Object.entries(inventory.hosts).filter(([name]) => !isValidHostPattern(name))
  const targets = ['all', ...existing, ...entries.keys(), ...refused.flatMap(([name, { groups }]) => [name, ...groups])]
  checkRoleTargets(document, roles ?? [], new Set(targets))
  checkEntries(document, roles ?? [], options)

  checkVars(document, ['vars'], inventory.vars, options, roles)
  for (const [group, { vars }] of Object.entries(inventory.groups)) {
    checkVars(document, ['groups', group, 'vars'], vars, options, roles)
  }
  for (const [host, { vars }] of Object.entries(inventory.hosts)) {
    checkVars(document, ['hosts', host, 'vars'], vars, options, roles)
  }
  const written = (inventory as unknown as Readonly<Record<string, object | undefined>>)[provider] ?? {}
  refuseSharedAddresses(document, entries, written)
  refuseUnreadUserData(document, entries)

  // Later checks run only on valid parts.
  const isValid = document.snapshotValidity()
  const fieldsOf = (at: Path, written: unknown): Record<string, unknown> =>
    Object.fromEntries(Object.entries(written ?? {}).filter(([field]) => isValid([...at, field])))
  const hosts = [...entries].map(([name, { groups: _, vars, writtenAs, ...size }]): InventoryHost => {
    const groups = groupsOf.get(name) ?? []
    const groupVars = groups.map(group => inventory.groups[group]?.vars ?? {})
    return {
      name,
      groups,
      size: fieldsOf(['hosts', writtenAs], size) as InventoryHost['size'],
      vars: mergeVars(inventory.vars, ...groupVars, vars),
    }
  })
  const names = hosts.map(host => host.name)
  const settings = fieldsOf([provider], written)
  const asWritten: LabHosts = {
    name: inventory.lab,
    file,
    provider,
    settings: settings as LabHosts['settings'],
    source: inventory.source,
    ...(inventory.mirror && { mirror: inventory.mirror }),
    ...(inventory.protect !== undefined && { protect: inventory.protect }),
    ...(inventory.playbook !== undefined && { playbook: inventory.playbook }),
    ...(inventory.manualCluster && { manualCluster: inventory.manualCluster }),
    hosts,
    selected: names,
    groups: hostsOf,
    ...(roles && { roles }),
    vars: inventory.vars,
    ...(inventory.apps && { apps: inventory.apps }),
    ...(inventory.systems?.length > 0 && { systems: inventory.systems }),
  }
  document.reportChangedNumbers(['vars', 'apps'])
  const lab = applyOverrides(asWritten, options.overrides ?? [], options)
  // Checks of the whole lab make sense only if its groups and provider are valid.
  const hasValidGroups = document.isValidAt(/^(hosts|groups|vars)?$|^groups\.|^hosts\.[^.]*(\.groups\b.*)?$/)
  if (namedProvider !== undefined && hasValidGroups && document.isValidAt(new RegExp(`^${provider}$`)))
    try {
      options.needs?.(lab, createProblemReporter(document, entries, { ...lab, settings: written }, inventory.groups))
    } catch (error) {
      // Report the inventory's own problems completely, before an error in another file.
      document.throwIfAny()
      throw error
    }
  document.throwIfAny()
  return options.limit === undefined ? lab : { ...lab, selected: applyLimit(options.limit, names, hostsOf) }
}

/** Comes first, because every later check takes time for each host of each range. */
function refuseTooManyHosts(document: InventoryDocument): void {
  const { hosts } = (document.value ?? {}) as { readonly hosts?: unknown }
  let count = 0
  for (const written of typeof hosts === 'object' ? Object.keys(hosts ?? {}) : []) {
    if (count > MAX_STATIC_HOSTS) {
      document.problem(['hosts'], `has more than ${MAX_STATIC_HOSTS} hosts`, 'split it into several inventories')
      document.throwIfAny()
    }
    const names = expandRange(written)
    count += typeof names === 'string' ? 1 : names.length
  }
}

/** The checks of `roles:` that need the loaded roles. */
function checkEntries(document: InventoryDocument, entries: readonly RoleEntry[], options: VarsOptions): void {
  const { entryRoles } = options
  if (entryRoles === undefined) return
  checkRoleOrder(document, entries, entryRoles)
  for (const [index, { vars = {} }] of entries.entries())
    checkRoleVars(entryRoles[index] ?? '', vars, options, sourceAt(document, ['roles', index, 'vars']))
}

const createProblemReporter = (
  document: InventoryDocument,
  entries: ReadonlyMap<string, HostEntry>,
  { provider, settings, hosts, vars }: Pick<LabHosts, 'provider' | 'hosts' | 'vars'> & { readonly settings: object },
  groups: ParsedValues['groups'],
): ReportInventoryProblem => {
  // Invalid fields have been reported already.
  const isValid = document.snapshotValidity()
  const findVariablePath = (
    host: string | undefined,
    entry: HostEntry | undefined,
    { role, variable }: VariableRef,
  ) => {
    const hostGroups = hosts.find(({ name }) => name === host)?.groups.toReversed() ?? []
    const places: (readonly [Path, unknown])[] = [
      [['hosts', entry?.writtenAs ?? ''], entry?.vars],
      ...hostGroups.map(group => [['groups', group], groups[group]?.vars] as const),
      [[], vars],
    ]
    const found = places.find(([, given]) => Object.hasOwn((given as ParsedValues['vars'])?.[role] ?? {}, variable))
    return found && [...found[0], 'vars', role, variable]
  }
  return (of, message, next, at) => {
    if (Array.isArray(of)) return document.problem(of, message, next)
    const host = of as string | undefined
    const entry = host === undefined ? undefined : entries.get(host)
    const inHost = ['hosts', ...(host === undefined ? [] : [entry?.writtenAs ?? host])]
    const fieldAt = (field: string): Path | undefined =>
      entry && field in entry ? [...inHost, field] : !entry || field in settings ? [provider, field] : undefined
    const path = at === undefined ? undefined : typeof at === 'string' ? fieldAt(at) : findVariablePath(host, entry, at)
    if (path !== undefined) {
      if (isValid(path)) document.problem(path, message, next)
    }
    // A check of a whole host may fail only because one of its fields is invalid.
    else if (entry === undefined || isValid(inHost)) document.problem(inHost, message, next, 'key')
  }
}

function expandHosts(
  document: InventoryDocument,
  written: ParsedValues['hosts'],
  maxHosts: number,
): ReadonlyMap<string, HostEntry> {
  const entries = new Map<string, HostEntry>()
  for (const [writtenAs, host] of Object.entries(written)) {
    const names = expandRange(writtenAs)
    const refuse = (message: string, next?: string) => document.problem(['hosts', writtenAs], message, next, 'key')
    if (typeof names === 'string') {
      refuse(names, 'worker[1:3] is worker1, worker2 and worker3')
      continue
    }
    const addressesAt = expandAddressRanges(document, writtenAs, host, names.length)
    for (const [i, name] of names.entries()) {
      const earlier = entries.get(name)
      const typo = findTypoInKey(name)
      if (typo) refuse(typo.message, typo.next)
      else if (!hostName.pattern.test(name)) refuse(`expected ${hostName.what}`, suggestValidName(name, hostName))
      else if (earlier)
        refuse(`host ${name} already exists`, `it is in ${earlier.writtenAs}, too: rename or remove one`)
      else entries.set(name, { ...host, ...addressesAt(i), writtenAs })
      if (!hostName.pattern.test(name)) break
    }
  }
  const isEmpty = Object.keys(written).length === 0 && document.isValidAt(/^hosts$/)
  if (isEmpty) document.problem(['hosts'], 'has no hosts', 'a lab needs at least one')
  if (entries.size > maxHosts) document.problem(['hosts'], `has ${entries.size} hosts, more than ${maxHosts}`)
  return entries
}

/** Returns a function that gives host `i` of a range its addresses from a range such as `10.20.0.[11:13]`. */
function expandAddressRanges(
  document: InventoryDocument,
  writtenAs: string,
  host: ParsedValues['hosts'][string],
  count: number,
): (i: number) => Readonly<Record<string, string>> {
  const lists = ['address', 'internal'].flatMap(field => {
    const written = (host as Record<string, unknown>)[field]
    const all = typeof written === 'string' && written.includes('[') ? expandRange(written) : ''
    if (typeof all === 'string') return []
    if (all.length === count) return [[field, all] as const]
    const message = `expected as many addresses as hosts, ${count}, got ${all.length}`
    document.problem(['hosts', writtenAs, field], message, 'worker[1:3] goes with 10.20.0.[11:13]')
    return []
  })
  return i => Object.fromEntries(lists.map(([field, all]) => [field, all[i] as string]))
}

/**
 * Refuses two names for one machine, because their roles and hostnames would conflict. Also refuses two machines with
 * the same internal address, as behind VirtualBox's NAT, because they cannot form a cluster.
 */
function refuseSharedAddresses(
  document: InventoryDocument,
  entries: ReadonlyMap<string, HostEntry>,
  settings: { readonly port?: unknown; readonly jump?: unknown },
): void {
  const bySshEndpoint = new Map<string, string>()
  const byInternalAddress = new Map<string, { readonly name: string; readonly isInternal: boolean }>()
  for (const [name, entry] of entries) {
    const login = { port: 22, jump: [], ...settings, ...entry } as Readonly<Record<string, unknown>>
    const [address, internal] = [login.address, login.internal].map(normalizeAddress)
    const refuse = (field: string, message: string) =>
      document.problem(['hosts', entry.writtenAs, field], message, `${name} needs one of its own`)
    if (address !== undefined) {
      const key = JSON.stringify([address, login.port, login.jump])
      const other = bySshEndpoint.get(key)
      if (other === undefined) bySshEndpoint.set(key, name)
      else refuse('address', `is the address of ${other}, too`)
    }
    const internalAddress = internal ?? address
    const other = internalAddress === undefined ? undefined : byInternalAddress.get(internalAddress)
    if (internalAddress !== undefined && other === undefined)
      byInternalAddress.set(internalAddress, { name, isInternal: internal !== undefined })
    else if (other && (internal !== undefined || other.isInternal))
      refuse(internal === undefined ? 'address' : 'internal', `is also the internal address of ${other.name}`)
  }
}

/**
 * Returns the normal form of an address or name; undefined for a range that does not match its hosts, which was
 * reported before.
 */
function normalizeAddress(address: unknown): string | undefined {
  if (typeof address !== 'string' || address.includes('[')) return undefined
  const isPlainIpv6 = isIP(address) === 6 && !address.includes('%')
  return isPlainIpv6 ? new SocketAddress({ address, family: 'ipv6' }).address : address.toLowerCase().replace(/\.$/, '')
}

/** Only cloud-init reads user data: on other images it would silently be ignored. */
function refuseUnreadUserData(document: InventoryDocument, entries: ReadonlyMap<string, HostEntry>): void {
  const unread = [...entries.values()].filter(entry => {
    const { userData, image } = entry as { userData?: unknown; image?: unknown }
    return userData !== undefined && image !== 'cloud'
  })
  for (const written of new Set(unread.map(({ writtenAs }) => writtenAs))) {
    const path = ['hosts', written, 'userData']
    document.problem(path, 'is ignored by this image', 'user data is for cloud-init: add `image: cloud`', 'key')
  }
}
