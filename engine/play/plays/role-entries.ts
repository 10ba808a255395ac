/** Plays the entries of an inventory's `roles:`, in as few plays as their `serial` and `after` allow. */
import { isDeepStrictEqual } from 'node:util'
import pLimit from 'p-limit'
import { usageError } from '../../errors.ts'
import type { RoleEntry } from '../../inventory/lab.ts'
import { formatNameRanges } from '../../report/text.ts'
import { failureOf } from '../ending/stop.ts'
import type { AnyRole } from '../roles/role.ts'
import type { Run } from '../run/run.ts'
import { ContradictionCheck } from './contradictions.ts'
import { describeSkip, groupShadowsHost, needsOf, playInBatches } from './play.ts'
import { playList } from './play-roles.ts'
import {
  evaluateRoles,
  isMissingFile,
  listDeclared,
  mergeDuplicates,
  type RoleResource,
  validateRole,
} from './role-evaluation.ts'
import { defineStep, type Step } from './step.ts'

/** An entry whose role has been loaded. */
export interface Assignment extends Omit<RoleEntry, 'role'> {
  readonly role: AnyRole
  /** Its position in `roles:`. */
  readonly index: number
  /** Excluded by `--skip`. */
  readonly isSkipped?: boolean
}

/** In a play, each host gets all its roles at once, so one round trip probes them. `all` includes other stages. */
export const playAssigned = (title: string, assignments: readonly Assignment[], all = assignments): Step => ({
  title,
  roles: assignments.map(({ role }) => role),
  groups: ['all'],
  rolesOn: (run, target) => rolesByHost(run, assignments).get(target) ?? [],
  needs: assignments.flatMap(({ role, on }) => on.flatMap(group => needsOf(group, [role]))),
  plays: splitIntoPlays(title, assignments).map(play => play.title),
  async perform(run: Run): Promise<void> {
    reportSkippedDependencies(run, assignments)
    const selected = assignments.filter(entry => isSelected(run, entry))
    reportSplitRollouts(run, selected)
    for (const { role, on, place } of selected)
      if (on.every(name => run.lab.groups.get(name)?.length === 0 && !groupShadowsHost(run, name)))
        run.ending.remind(`${place}: ${describeSkip(role.name, on)}`)
    // Check mode needs no separate plays. In a single list, a resource knows what earlier ones would create.
    const split = splitIntoPlays(title, selected)
    const isOneList = run.options.check && !(await needsSeparatePlays(run, split))
    const plays = isOneList ? [{ title, entries: selected }] : split
    const remaining = [...plays]
    const otherStage = all.filter(entry => isSelected(run, entry) && !assignments.includes(entry))
    run.ending.remindIfEndedEarly(() => describeUnstarted(run, remaining))
    for (const play of plays) {
      remaining.shift()
      await performPlay(run, play, { later: remaining.flatMap(({ entries }) => entries), otherStage, all })
    }
  },
})

/** Whether a role uses another host, or may use a fetched file: check mode must then know what earlier plays change. */
const needsSeparatePlays = async (run: Run, plays: readonly Play[]): Promise<boolean> =>
  (await evaluatePlays(run, plays.slice(1))).some(({ resource }) => resource.readsFrom || resource.around) ||
  (await evaluatePlays(run, plays.slice(0, -1))).some(isFetch)

const isFetch = ({ resource }: RoleResource): boolean => resource.kind === 'fetch'

/** Whether a role of the playbook fetches a file, which others may read although it does not exist yet. */
const fetchesFiles = (run: Run): boolean =>
  run.lab.selected.some(host =>
    run.playbook.steps.some(step => listDeclared(run, host, step.rolesOn?.(run, host) ?? []).some(isFetch)),
  )

async function evaluatePlays(run: Run, plays: readonly Play[]): Promise<readonly RoleResource[]> {
  const rolesOf = rolesByHost(
    run,
    plays.flatMap(({ entries }) => entries),
  )
  // The play itself reports a role that fails.
  const lists = await pLimit(run.options.forks).map(rolesOf, ([host, roles]) =>
    evaluateRoles(run, host, roles).catch(() => listDeclared(run, host, roles)),
  )
  return lists.flat()
}

/** Validates the roles before the first step, so that a mistake fails the run early, not after the slow steps. */
export const validateRoles = (assignments: readonly Assignment[]): Step =>
  defineStep({
    title: 'Evaluate the roles',
    offline: true,
    async perform(run: Run): Promise<void> {
      const selected = assignments.filter(entry => isSelected(run, entry))
      for (const [host, roles] of rolesByHost(run, selected)) {
        for (const role of roles) validateRole(run, host, role, () => fetchesFiles(run))
        refuseContradictions(run, host, assignments)
      }
    },
  })

/** A host without shipped roles loses no time if its own play finds them. */
function refuseContradictions(run: Run, host: string, assignments: readonly Assignment[]): void {
  const isShipped = ({ name }: AnyRole) => !assignments.some(({ role }) => role.name === name)
  if (!run.playbook.steps.some(step => step.rolesOn?.(run, host).some(isShipped))) return
  try {
    new ContradictionCheck(run, host).checkAhead()
  } catch (error) {
    throw usageError(failureOf(error))
  }
}

const isSelected = ({ options }: Run, { role, isSkipped }: Assignment): boolean =>
  !isSkipped && (options.onlyRoles?.includes(role.name) ?? true)

/** An `after` that names an excluded role is not an error, because `--only web` must deploy a single role. */
function reportSkippedDependencies(run: Run, assignments: readonly Assignment[]): void {
  const leftOut = assignments.filter(entry => !isSelected(run, entry)).map(({ role }) => role.name)
  for (const { role, after = [] } of assignments.filter(entry => isSelected(run, entry)))
    for (const name of after.filter(name => leftOut.includes(name)))
      run.emit({ type: 'notice', level: 'info', text: `${role.name} does not wait for ${name}, which is left out` })
}

/** Warns if `after` splits a rollout: a health check would run only once the release has reached all hosts. */
function reportSplitRollouts(run: Run, assignments: readonly Assignment[]): void {
  const plays = splitIntoPlays('', assignments).map(({ entries }) => entries)
  for (const [index, [entry]] of plays.entries()) {
    const before = plays[index - 1]
    if (!before || entry?.serial === undefined || !canJoin(before, { ...entry, after: [] })) continue
    run.warnOnce(
      `${entry.place}: because of "after", ${namesOf(before)} runs on all its hosts before ` +
        `${entry.role.name} starts. Without "after", these roles run together, batch by batch.`,
    )
  }
}

interface Play {
  readonly title: string
  readonly entries: readonly Assignment[]
}

function splitIntoPlays(title: string, assignments: readonly Assignment[]): readonly Play[] {
  const lists: Assignment[][] = []
  for (const entry of assignments) {
    const last = lists.at(-1)
    if (last && canJoin(last, entry)) last.push(entry)
    else lists.push([entry])
  }
  return lists.map(entries => ({ title: lists.length > 1 ? `${title}: ${namesOf(entries)}` : title, entries }))
}

/** Entries with equal hosts and `serial` share batches, so that a health check runs before the next batch. */
const canJoin = (play: readonly Assignment[], { on, serial, after = [] }: Assignment): boolean =>
  play.every(
    other =>
      !after.includes(other.role.name) &&
      isDeepStrictEqual(other.serial, serial) &&
      (serial === undefined || isDeepStrictEqual(new Set(other.on), new Set(on))),
  )

const namesOf = (entries: readonly Assignment[]): string =>
  [...new Set(entries.map(({ role }) => role.name))].join(', ')

/** The other entries of `roles:`, relative to one play. */
interface OtherEntries {
  /** Entries of later plays in the same stage. */
  readonly later: readonly Assignment[]
  readonly otherStage: readonly Assignment[]
  /** Every entry, including this play's and the excluded ones. */
  readonly all: readonly Assignment[]
}

async function performPlay(
  run: Run,
  { title, entries }: Play,
  { later, otherStage, all }: OtherEntries,
): Promise<void> {
  const rolesOf = rolesByHost(run, entries)
  if (rolesOf.size === 0) return
  const [laterRolesOf, otherRolesOf] = [rolesByHost(run, later), rolesByHost(run, otherStage)]
  const batches = {
    serial: entries[0]?.serial,
    forks: run.options.forks,
    on: entries.flatMap(({ on }) => on),
    // Entries with `serial` share a play only if they have the same hosts.
    roles: [...rolesOf.values()][0] ?? [],
  }
  const unbatched = [
    ...rolesByHost(
      run,
      entries.filter(({ serial }) => serial === undefined),
    ).values(),
  ]
  const isUnbatched = (name: string) => unbatched.filter(roles => roles.some(role => role.name === name)).length > 1
  async function listFor(host: string): Promise<readonly RoleResource[]> {
    const wanted = await evaluateRoles(run, host, rolesOf.get(host) ?? [])
    // Two plays that disagree about a resource would undo each other in every run.
    if (laterRolesOf.has(host)) {
      const following = await evaluateRoles(run, host, laterRolesOf.get(host) ?? []).catch(error => {
        if (isMissingFile(error) && fetchesFiles(run)) return []
        throw error
      })
      mergeDuplicates([...wanted, ...following])
    }
    if (otherRolesOf.has(host)) {
      // A role of the later stage may need the cluster. If it fails here, that stage does the comparison.
      const others = await evaluateRoles(run, host, otherRolesOf.get(host) ?? []).catch(() => [])
      compareStages(wanted, others)
    }
    return joinAcrossPlays(run, host, wanted, all)
  }
  await playInBatches(run, title, [...rolesOf.keys()], batches, (host, awaitTurn) =>
    playList(run, title, host, true, () => listFor(host), { isUnbatched, awaitTurn }),
  )
}

/** Throws if two uses of one role disagree about a resource. `ContradictionCheck` compares different roles. */
function compareStages(wanted: readonly RoleResource[], others: readonly RoleResource[]): void {
  const both = [...others, ...wanted]
  for (const name of new Set(wanted.map(({ role }) => role))) mergeDuplicates(both.filter(({ role }) => role === name))
}

/** Merges shared resources of all plays, even skipped ones: otherwise a firewall would close their ports. */
async function joinAcrossPlays(
  run: Run,
  host: string,
  wanted: readonly RoleResource[],
  all: readonly Assignment[],
): Promise<readonly RoleResource[]> {
  const isShared = ({ resource }: RoleResource): boolean =>
    resource.joinsAcrossPlays === true && !resource.attempt && !resource.around
  if (!wanted.some(isShared)) return wanted
  const allResources = await evaluateRoles(run, host, rolesByHost(run, all).get(host) ?? [])
  const first = wanted.findIndex(isShared)
  return wanted.flatMap((one, index) =>
    index === first ? mergeDuplicates(allResources.filter(isShared)) : isShared(one) ? [] : [one],
  )
}

function describeUnstarted(run: Run, plays: readonly Play[]): { readonly text: string } | undefined {
  const parts = plays.flatMap(({ entries }) => {
    const hosts = [...new Set(entries.flatMap(entry => hostsOf(run, entry)))]
    return hosts.length === 0 ? [] : `${namesOf(entries)} on ${formatNameRanges(hosts)}`
  })
  return parts.length === 0 ? undefined : { text: `Not started: ${parts.join('; ')}` }
}

const hostsOf = (run: Run, { on }: Assignment): readonly string[] =>
  on.flatMap(name =>
    groupShadowsHost(run, name) ? run.hosts.inGroup('all').filter(host => host === name) : run.hosts.inGroup(name),
  )

/** If several entries give a host the same role with the same variables, the role runs only once. */
function rolesByHost(run: Run, entries: readonly Assignment[]): ReadonlyMap<string, readonly AnyRole[]> {
  const entriesOf = new Map<string, readonly Assignment[]>()
  for (const entry of entries)
    for (const host of hostsOf(run, entry)) {
      const earlier = entriesOf.get(host) ?? []
      if (!earlier.some(({ role, vars }) => role.name === entry.role.name && isDeepStrictEqual(vars, entry.vars)))
        entriesOf.set(host, [...earlier, entry])
    }
  // The run's inventory has the values with `--var` applied and secrets decrypted.
  const withVars = ({ role, index }: Assignment) => ({ ...role, entryVars: run.lab.roles?.[index]?.vars })
  return new Map([...entriesOf].map(([host, list]) => [host, list.map(withVars)]))
}
