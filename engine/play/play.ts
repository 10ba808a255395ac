import pLimit from 'p-limit'
import type { ApiTarget } from '../resource/probe.ts'
import { closest } from '../suggest.ts'
import { rehearseRole, type Wanted } from './ask-roles.ts'
import { playList, playRoles, readRoles } from './play-roles.ts'
import { calledFrom, PlaybookError } from './playbook-error.ts'
import type { AnyRole, Role, Var } from './role.ts'
import type { Run } from './run.ts'
import { defineStep, hostLeftOut, type Need, type Step, withPlay } from './step.ts'
import { stopIfFailed } from './stop.ts'

export interface PlayOptions {
  /** A group or host of the inventory, or an API such as the cluster's. */
  readonly on: string | ApiTarget<unknown, unknown>
  readonly roles: readonly AnyRole[]
  /** Number of hosts in parallel; default `--forks`. */
  readonly serial?: number
}

/**
 * Plays roles on hosts. Hosts run in parallel and do not wait for each other; the play ends when all have finished. For
 * an API, `--limit` decides by the host that it runs on.
 */
export function play(title: string, options: PlayOptions): Step {
  validateOptions(title, options)
  const { on, roles, serial } = options
  return {
    title,
    place: calledFrom(),
    roles: roles as readonly Role<Readonly<Record<string, Var>>>[],
    groups: typeof on === 'string' ? [on] : [],
    maintains: [{ on, roles }],
    needs: needsOf(on, roles),
    plays: [title],
    readAhead(run: Run): void {
      const isHost = typeof on === 'string'
      const targets = isHost ? run.hostsIn(on).slice(0, serial ?? run.options.forks) : [on.name]
      for (const target of targets) run.ahead.start(title, target, () => readRoles(run, target, isHost, roles))
    },
    async perform(run: Run): Promise<void> {
      const { onlyRoles } = run.options
      const played = onlyRoles ? roles.filter(({ name }) => onlyRoles.includes(name)) : roles
      if (played.length < roles.length && played.length === 0) return
      const left = typeof on === 'string' ? undefined : hostLeftOut(run, on)
      if (left !== undefined) {
        run.emit({ type: 'notice', level: 'info', text: `${title}: skipped, because ${left} is outside --limit` })
        return
      }
      if (typeof on === 'string' && hidesHost(run, on)) {
        const text = `${title}: runs on no host, because ${on} is a group and the host ${on} is not in it`
        run.emit({ type: 'notice', level: 'warning', text })
      }
      const targets = typeof on === 'string' ? run.hostsIn(on) : [on.name]
      await playOn(run, title, new Map(targets.map(target => [target, played])), typeof on === 'string', serial)
    },
  }
}

/** Groups of the lab's own plays exist even if they are empty, and a host may have the name of one. */
const hidesHost = ({ lab }: Run, name: string): boolean =>
  lab.groups.get(name)?.length === 0 && lab.hosts.some(host => host.name === name)

/** A role, and the groups or hosts to play it on. */
export interface Assignment {
  readonly role: AnyRole
  readonly on: readonly string[]
}

/** A play in which each host gets the roles that are assigned to it, so that one round trip probes all of them. */
export const playAssigned = (title: string, assignments: readonly Assignment[]): Step => ({
  title,
  roles: assignments.map(({ role }) => role),
  groups: ['all'],
  maintains: assignments.flatMap(({ role, on }) => on.map(group => ({ on: group, roles: [role] }))),
  needs: assignments.flatMap(({ role, on }) => on.flatMap(group => needsOf(group, [role]))),
  plays: [title],
  async perform(run: Run): Promise<void> {
    const rolesOf = rolesByHost(run, assignments)
    if (rolesOf.size > 0) await playOn(run, title, rolesOf, true)
  },
})

/** Finds mistakes in the roles before the first step, so that they do not fail a run after its long part. */
export const rehearse = (assignments: readonly Assignment[]): Step =>
  defineStep({
    title: 'Evaluate the roles',
    offline: true,
    async perform(run: Run): Promise<void> {
      for (const [host, roles] of rolesByHost(run, assignments)) for (const role of roles) rehearseRole(run, host, role)
    },
  })

function rolesByHost(run: Run, assignments: readonly Assignment[]): ReadonlyMap<string, readonly AnyRole[]> {
  const rolesOf = new Map<string, readonly AnyRole[]>()
  const hostsOf = (name: string) =>
    hidesHost(run, name) ? run.hostsIn('all').filter(host => host === name) : run.hostsIn(name)
  for (const { role, on } of assignments.filter(({ role }) => run.options.onlyRoles?.includes(role.name) ?? true))
    for (const host of on.flatMap(hostsOf)) {
      const roles = rolesOf.get(host) ?? []
      if (!roles.some(({ name }) => name === role.name)) rolesOf.set(host, [...roles, role])
    }
  return rolesOf
}

async function playOn(
  run: Run,
  title: string,
  rolesOf: ReadonlyMap<string, readonly AnyRole[]>,
  areHosts: boolean,
  serial?: number,
): Promise<void> {
  const limit = pLimit(serial ?? run.options.forks)
  await withPlay(run, title, [...rolesOf.keys()], () =>
    Promise.all(
      [...rolesOf].map(([target, roles]) =>
        run.inTurn(target, async () => {
          // It may have failed in a parallel play, on which this one builds. `doctor` reads on after a failure.
          if (run.failures.has(target) && !run.options.check) return
          await limit(() => playRoles(run, title, target, areHosts, roles))
        }),
      ),
    ),
  )
  stopIfFailed(run)
}

/** Plays resources that belong to no host, and stops the run if one fails. */
export async function playResources(run: Run, title: string, target: string, wanted: readonly Wanted[]): Promise<void> {
  await withPlay(run, title, [target], () => playList(run, title, target, false, async () => wanted))
  stopIfFailed(run)
}

/**
 * Playbooks have no type checker: without this, a missing option would fail far from its line, or the play would do
 * nothing.
 */
function validateOptions(title: unknown, options: Readonly<Record<string, unknown>> | PlayOptions | undefined): void {
  if (typeof title !== 'string') throw new PlaybookError('play takes a title first, then { on, roles }')
  const { on, roles, ...others } = (options ?? {}) as Readonly<Record<string, unknown>>
  const name = `the play ${JSON.stringify(title)}`
  for (const option of Object.keys(others)) {
    const meant = closest(option, ['on', 'roles', 'serial'])
    if (meant) throw new PlaybookError(`${name} has no option ${option}`, `Did you mean ${meant}?`)
  }
  const isTarget = typeof on === 'string' || typeof (on as ApiTarget<unknown, unknown> | undefined)?.open === 'function'
  if (!isTarget) throw new PlaybookError(`${name} has no group or host to run on`, "Add it: on: 'workers'.")
  if (!Array.isArray(roles)) throw new PlaybookError(`${name} has no list of roles`, 'Add it: roles: [roles.base].')
  const odd = roles.findIndex(role => typeof role?.name !== 'string' || typeof role.resources !== 'function')
  if (odd >= 0)
    throw new PlaybookError(`${name}: number ${odd + 1} of its roles is not a role`, 'Create roles with defineRole.')
}

function needsOf(on: PlayOptions['on'], roles: readonly AnyRole[]): readonly Need[] {
  const ofRoles = roles.flatMap(role => role.needs ?? [])
  if (typeof on === 'string') return ofRoles.map(group => ({ on: { group: on }, group }))
  const api = { api: on.name, ...(on.group === undefined ? {} : { group: on.group }) }
  return ofRoles.map(group => ({ on: api, group }))
}

/** Runs plays in parallel. A host that is in several of them plays them one after the other. */
export const parallel = (...steps: readonly Step[]): Step =>
  together(steps, async run => {
    const ends = await Promise.allSettled(steps.map(step => step.perform(run)))
    const failed = ends.find(end => end.status === 'rejected')
    if (failed) throw failed.reason
  })

/** Runs plays one after the other, as one of the steps of `parallel`. Stops also if another of those has failed. */
export const inOrder = (...steps: readonly Step[]): Step =>
  together(steps, async run => {
    for (const step of steps) {
      stopIfFailed(run)
      await step.perform(run)
    }
  })

/**
 * Returns the steps after one that starts the reads of all their plays, so that a run without changes does not wait for
 * one play after the other. The titles of the plays must differ.
 */
export const readingAhead = (...steps: readonly (Step | readonly Step[])[]): readonly Step[] => [
  defineStep({
    title: 'Read ahead',
    async perform(run: Run): Promise<void> {
      if (!run.isPartial) inOrder(...steps.flat()).readAhead?.(run)
    },
  }),
  ...steps.flat(),
]

const together = (steps: readonly Step[], perform: Step['perform']): Step => ({
  title: steps.map(step => step.title).join(' | '),
  roles: steps.flatMap(step => step.roles),
  groups: steps.flatMap(step => step.groups),
  maintains: steps.flatMap(step => step.maintains ?? []),
  needs: steps.flatMap(step => step.needs ?? []),
  plays: steps.flatMap(step => step.plays ?? []),
  readAhead(run: Run): void {
    for (const step of steps) step.readAhead?.(run)
  },
  perform,
})
