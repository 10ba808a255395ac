import { AndamioError, usageError } from '../../errors.ts'
import type { Json } from '../../report/events.ts'
import { Late } from '../../resource/late.ts'
import { allPartsOf, overlaps, refsOf } from '../../resource/parts.ts'
import type { HostProbe } from '../../resource/probe.ts'
import {
  type AnyResource,
  absent,
  flatResources,
  type Ref,
  remainingChanges,
  unknown,
} from '../../resource/resource.ts'
import { PlaybookError } from '../ending/playbook-error.ts'
import { exitOf, failureOf } from '../ending/stop.ts'
import { type AnyRole, inventoryVarsOf, type RoleView, resolveVars } from '../roles/role.ts'
import { withDefinedVars } from '../roles/undefined-vars.ts'
import type { Run } from '../run/run.ts'

/** A resource and the name of the role that declares it. */
export interface RoleResource {
  readonly resource: AnyResource
  readonly role: string
}

/**
 * Returns the resources that the roles of a play declare for a target. Most of them use late values, so that the first
 * request to a host also returns its facts. If a role needs a fact that is not known yet, the host is asked for its
 * facts first.
 */
export async function evaluateRoles(
  run: Run,
  target: string,
  roles: readonly AnyRole[],
): Promise<readonly RoleResource[]> {
  const first = evaluateOnce(run, target, roles)
  if (first.missed.length === 0) return first.wanted
  for (const host of new Set(first.missed.map(({ host }) => host)))
    if (run.hosts.found.get(host)?.is === 'running') await awaitFacts(run, host, target)
  const second = evaluateOnce(run, target, roles)
  const unresolved = new Map(second.missed.map(({ host, role }) => [role, host]))
  return [
    ...second.wanted,
    ...[...unresolved].map(([role, host]) =>
      placeholderFor(role, `it depends on facts of ${host}, which are known once it runs`),
    ),
  ]
}

/** Returns what roles declare, as far as that is known without contacting a host. A role's own play reports its error. */
export const listDeclared = (run: Run, target: string, roles: readonly AnyRole[]): readonly RoleResource[] =>
  roles.flatMap(role => {
    try {
      return evaluateOnce(run, target, [role]).wanted
    } catch {
      return []
    }
  })

/** Like `listDeclared`, without users' roles that may declare something else if they knew a host's facts. */
export const listCertain = (run: Run, target: string, roles: readonly AnyRole[]): readonly RoleResource[] =>
  roles.flatMap(role => {
    try {
      const { wanted, missed } = evaluateOnce(run, target, [role], withLaterFacts)
      // Shipped roles pass a missing fact on as a late value.
      return mergeDuplicates(wanted.filter(({ resource }) => missed.length === 0 || !resource.site))
    } catch {
      return []
    }
  })

/** A step that has not run yet may provide a fact without announcing it, such as `packages of HOST`. */
function withLaterFacts(view: RoleView): RoleView {
  const fact: RoleView['lab']['fact'] = name => {
    try {
      return view.lab.fact(name)
    } catch {
      return new Late<never>(name, () => undefined)
    }
  }
  return { ...view, lab: { ...view.lab, fact } }
}

/** Merges a list, and adapts its resources to their roles and to the kind of run. */
export function prepareList(run: Run, target: string, wanted: readonly RoleResource[]): readonly RoleResource[] {
  let all: readonly RoleResource[] | undefined
  function listAll(): readonly RoleResource[] {
    all ??= [
      ...wanted,
      ...run.playbook.steps.flatMap(step => listDeclared(run, target, step.rolesOn?.(run, target) ?? [])),
    ]
    return all
  }
  // A step that runs every time is no drift, and neither is the absence of its temporary file.
  const skipsRoutine = run.playbook.report === 'drift' && wanted.some(({ resource }) => resource.always)
  return mergeDuplicates(wanted).map(({ role, resource }): RoleResource => {
    if (skipsRoutine && resource.isSettled)
      return { role, resource: { ...resource, diff: current => remainingChanges(resource, current) } }
    const probe = resource.site && resource.probeFor?.({ role, listAll })
    return { role, resource: probe ? { ...resource, probe } : resource }
  })
}

export const isMissingFile = (error: unknown): boolean =>
  (error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT'

function evaluateOnce(run: Run, target: string, roles: readonly AnyRole[], adapt = (view: RoleView) => view) {
  /** Hosts whose facts a role read before they were known. */
  const missed: { readonly host: string; readonly role: string }[] = []
  const skipped = run.localFiles.skippedWriter
  let currentRole: string | undefined
  const view = adapt(
    run.view(target, host => {
      if (currentRole !== undefined) missed.push({ host, role: currentRole })
    }),
  )
  const declaredBy = (role: AnyRole, part: 'sources' | 'resources'): readonly AnyResource[] => {
    if (part === 'sources' && role.sources === undefined) return []
    const before = missed.length
    currentRole = role.name
    try {
      const resolved = resolveVars(role, inventoryVarsOf(run.lab, target, role.name), view)
      return listOf(
        withDefinedVars(resolved, role.vars, vars => role[part]?.(vars, view)),
        role.name,
      )
    } catch (error) {
      // The role ran with a missing fact, so ignore its error.
      if (missed.length > before) return []
      if (skipped && isMissingFile(error)) return []
      throw error
    } finally {
      currentRole = undefined
    }
  }
  const listed = (part: 'sources' | 'resources') =>
    roles.flatMap(role => {
      const list = declaredBy(role, part)
      // We cannot know whether a user's role reads files that a skipped step would write.
      const isUnsure = skipped && part === 'resources' && (list.length === 0 || list.some(({ site }) => site))
      const placeholders = isUnsure ? [placeholderFor(role.name, `it may use files that ${skipped} changes`)] : []
      return [...list.map(resource => ({ resource, role: role.name })), ...placeholders]
    })
  return { wanted: [...listed('sources'), ...listed('resources')], missed }
}

/**
 * Evaluates a role before any host is created, and throws (exit 64) for a mistake in it. An error after the role has
 * read a late value proves nothing, and is left to the play. So is a missing file, if `mayBeFetched`.
 */
export function validateRole(run: Run, host: string, role: AnyRole, mayBeFetched: () => boolean): void {
  let hasReadLate = false
  const late = (what: string) =>
    new Late<never>(what, () => {
      hasReadLate = true
      return undefined
    })
  const real = run.view(host)
  const view: RoleView = {
    ...real,
    facts: late(real.facts.what),
    lab: {
      ...real.lab,
      fact: late,
      addressOf: name => late(real.lab.addressOf(name).what),
      varsOf: (name, other) => resolveVars(other, inventoryVarsOf(run.lab, name, other.name), view),
    },
    varsOf: other => view.lab.varsOf(host, other),
  }
  try {
    listOf(
      withDefinedVars(view.varsOf(role), role.vars, vars => role.resources(vars, view)),
      role.name,
    )
  } catch (error) {
    if (!hasReadLate && !(isMissingFile(error) && mayBeFetched())) throw usageError(failureOf(error))
  }
}

/** The files of a `folder` do not count: they are probed and uploaded together. */
const maxResources = 20_000

function listOf(given: unknown, role: string): readonly AnyResource[] {
  let list: readonly AnyResource[]
  try {
    list = flatResources(given, `the role ${role}`)
  } catch (error) {
    throw new PlaybookError((error as Error).message)
  }
  if (list.filter(({ folder }) => folder === undefined).length <= maxResources) return list
  throw new PlaybookError(
    `the role ${role} has more than ${maxResources} resources`,
    'Check its loops. Copy many files with folder(), or split the role.',
  )
}

async function awaitFacts(run: Run, host: string, target: string): Promise<void> {
  try {
    await (await run.hosts.session(host)).facts
  } catch (error) {
    if (host === target) throw error
    const { message } = failureOf(error)
    throw new AndamioError(
      {
        code: 'no-facts',
        message: `A role needs facts of ${host}, and they could not be read`,
        cause: message,
        next: `Make ${host} reachable, then run the same command again.`,
      },
      exitOf(error),
    )
  }
}

/** A placeholder for the resources of a role that cannot be known yet. */
function placeholderFor(role: string, why: string): RoleResource {
  const probe: HostProbe<Json> = { of: 'host', keys: [], script: () => 'true', parse: () => unknown(why) }
  const noop = async () => undefined
  return { role, resource: { kind: 'role', id: role, probe, diff: () => [], apply: noop } }
}

/**
 * Merges identical declarations of a resource by several roles, e.g. a package or a folder. Throws if they differ: the
 * last one would win, and the next run would find the first one unmet.
 */
export function mergeDuplicates(wanted: readonly RoleResource[]): readonly RoleResource[] {
  const joined = new Map<string | RoleResource, RoleResource>()
  for (const one of splitOverlapping(wanted)) {
    const { kind, id, attempt, around, expand, parts } = one.resource
    const name = `${kind} ${id}`
    // Never merge these: a step of an `attempt` may be skipped, one of an `around` must stay within it, and two
    // `read`s may expand differently, as two folders at one path do.
    const key = attempt || around || expand || parts ? one : name
    const other = joined.get(key)
    if (other === undefined) joined.set(key, one)
    else {
      const combined = other.resource.join?.(one.resource)
      if (!combined) throwIfConflicting(name, other, one)
      joined.set(key, { ...other, resource: withRefs({ ...other.resource, ...combined }, one.resource) })
    }
  }
  return [...joined.values()]
}

function splitOverlapping(wanted: readonly RoleResource[]): readonly RoleResource[] {
  const list = wanted.map(({ resource }) => resource)
  return wanted.flatMap(one =>
    one.resource.parts && overlaps(one.resource, list)
      ? allPartsOf(one.resource).map(resource => ({ ...one, resource }))
      : one,
  )
}

/** Throws if a `freshAfter` names a resource whose changes would not be recorded before it. */
export function validateFreshAfter(list: readonly AnyResource[], before: readonly AnyResource[] = []): void {
  const nameOf = ({ kind, id }: Ref) => `${kind} ${id}`
  const seen = new Set(before.flatMap(refsOf).map(nameOf))
  for (const resource of list) {
    // A file's checksum shows its changes, wherever it is declared.
    const unseen = resource.watches?.find(ref => ref.kind !== 'file' && !seen.has(nameOf(ref)))
    if (unseen)
      throw new PlaybookError(
        `the freshAfter of ${nameOf(resource)} names ${nameOf(unseen)}, which is not applied earlier on this host`,
        'List that resource earlier in the same role. For a read(), name the resources inside it instead.',
        resource,
      )
    if (!resource.expand && resource.probe.of !== 'api')
      for (const ref of refsOf(resource)) if (ref.kind !== 'file') seen.add(nameOf(ref))
  }
}

function throwIfConflicting(key: string, one: RoleResource, other: RoleResource): void {
  const [mine, theirs] = [desiredStateOf(one.resource), desiredStateOf(other.resource)]
  if (JSON.stringify(mine) === JSON.stringify(theirs)) return
  const who = one.role === other.role ? `The role ${one.role} wants` : `The roles ${one.role} and ${other.role} want`
  const changesDiffer = JSON.stringify(mine.changes) !== JSON.stringify(theirs.changes)
  const isUnit = one.resource.kind === 'systemd-unit'
  const starts = [mine, theirs].filter(({ changes }) => changes.some(({ attribute }) => attribute === 'running'))
  const describe = (role: string, { changes, wish }: ReturnType<typeof desiredStateOf>) => {
    const seen = changes.map(({ attribute, after }) => `${attribute} ${JSON.stringify(after)}`).join(', ')
    return `${role}: ${changesDiffer || wish === undefined ? seen || (isUnit ? 'not started' : 'not there') : JSON.stringify(wish)}`
  }
  throw new PlaybookError(
    `${who} ${key} in two ways (${describe(one.role, mine)}; ${describe(other.role, theirs)})`,
    isUnit && starts.length === 1
      ? 'Declare the unit only once. To stop it during a change, write around([change], { on: host, before: [stop], afterwards: [start] }).'
      : adviseOnConflict(one, other),
    (other.resource.site ? other : one).resource,
  )
}

export function adviseOnConflict(...both: readonly [RoleResource, RoleResource]): string {
  const [shipped, ...others] = both.filter(({ resource }) => !resource.site)
  if (!shipped || others.length > 0) return 'Give both the same options, or declare the resource only once.'
  const { variable } = shipped.resource
  return variable
    ? `Remove it from your role, and set the variable ${variable} in the inventory instead.`
    : `Remove it from your role, or replace the role ${shipped.role} in a playbook of your own (docs/reference/playbooks.md).`
}

/** Returns what two resources are compared by: their probe, and their changes on an empty host. */
function desiredStateOf({ probe, diff, refuse, wish }: AnyResource) {
  const noEarlierChanges = { change: () => false }
  const fragments = probe.of === 'host' ? [probe.script(probe.keys)] : []
  return { changes: diff(absent, noEarlierChanges), refused: refuse?.(absent, noEarlierChanges), fragments, wish }
}

/** Adds the references of the other resource. */
function withRefs(one: AnyResource, other: AnyResource): AnyResource {
  const all = (name: 'after' | 'alters'): { readonly [name: string]: readonly Ref[] } => {
    const refs = [...(one[name] ?? []), ...(other[name] ?? [])]
    return refs.length === 0 ? {} : { [name]: refs }
  }
  return { ...one, ...all('after'), ...all('alters') }
}
