import { setImmediate } from 'node:timers/promises'
import type { Connection } from '../../connection/connection.ts'
import type { Change, Failure, Json } from '../../report/events.ts'
import { convergeList, keyOf } from '../../resource/converge.ts'
import { NotConverged } from '../../resource/converge-errors.ts'
import { listDesired } from '../../resource/desired.ts'
import { type ProbeSources, probeResources } from '../../resource/probe-runner.ts'
import {
  type Answer,
  type AnyResource,
  isCondition,
  lossesOf,
  operator,
  type Ref,
  unknown,
} from '../../resource/resource.ts'
import { declaredAt, PlaybookError, playbookFailure, reportRoleWarnings } from '../ending/playbook-error.ts'
import { exitOf, failureOf, isUnreachable, RunStopped } from '../ending/stop.ts'
import { assignFolds } from '../roles/folds.ts'
import type { AnyRole } from '../roles/role.ts'
import type { PrefetchedState } from '../run/read-ahead.ts'
import type { Run } from '../run/run.ts'
import { refuseDrainOfAll, refuseSharedFetch, refuseUnknownHosts } from './across-hosts.ts'
import { HostAroundHooks } from './around-hooks.ts'
import { declarationsOn } from './declarations.ts'
import { evaluateRoles, prepareList, type RoleResource, validateFreshAfter } from './role-evaluation.ts'

/**
 * Plays all roles of a play on one target and reports every outcome. Never throws: a failure concerns only its host.
 */
export async function playRoles(
  run: Run,
  play: string,
  target: string,
  isHost: boolean,
  roles: readonly AnyRole[],
  options?: ListOptions,
): Promise<void> {
  await playList(run, play, target, isHost, () => evaluateRoles(run, target, roles), { ...options, roles })
}

/** Reads the state of the roles' resources on one target. */
export async function readRoles(
  run: Run,
  target: string,
  isHost: boolean,
  roles: readonly AnyRole[],
): Promise<PrefetchedState> {
  // Hosts are slowest, so their scripts go first: `queryHost` sends them after one turn of the event loop.
  if (!isHost) await setImmediate().then(() => setImmediate())
  const wanted = prepareList(run, target, await evaluateRoles(run, target, roles))
  const resources = wanted.map(({ resource }) => resource)
  return { wanted, answers: await probeAfterFirstBoot(run, target, resources, await sourcesOf(run, target, isHost)) }
}

const sourcesOf = async (run: Run, target: string, isHost: boolean): Promise<ProbeSources> => ({
  session: api => run.hosts.api(api),
  ...(isHost ? { host: await hostSource(run, target) } : {}),
})

interface ListOptions {
  /** The roles that have declared the list. */
  readonly roles?: readonly AnyRole[]
  /** The list is the `before` or `afterwards` of another host's `around`, so a saved plan need not contain it. */
  readonly surrounds?: boolean
  /** Whether several hosts play this role, without `serial`. */
  readonly isUnbatched?: (role: string) => boolean
  /** Awaited before the first change of a list with `around`. True if other hosts may have gone first. */
  readonly awaitTurn?: () => Promise<boolean>
}

/** Converges a list of resources on one target and reports each resource, and the failure that ended the list. */
export async function playList(
  run: Run,
  play: string,
  target: string,
  isHost: boolean,
  makeList: () => Promise<readonly RoleResource[]>,
  { roles = [], surrounds = false, isUnbatched, awaitTurn }: ListOptions = {},
): Promise<void> {
  if (run.signal.aborted) return
  let current: { readonly resource: AnyResource; readonly since: number } | undefined
  let turn: 'not needed' | 'needed' | 'taken' = 'not needed'
  const declarations = declarationsOn(run, target)
  const roleOf = new Map<AnyResource, string>()
  const parentOf = new Map<AnyResource, AnyResource>()
  const eventFields = ({ kind, id }: Ref, role: string) => ({ play, host: target, role, kind, id })
  function validateResource(resource: AnyResource, role: string): void {
    refuseUnknownHosts(run, resource)
    refuseSharedFetch(run, target, resource)
    if (!surrounds) declarations.add({ role, resource }, parentOf.get(resource))
    if (resource.around && isUnbatched?.(role)) refuseDrainOfAll(target, resource)
    if (resource.around && turn === 'not needed') turn = 'needed'
  }
  async function takeTurn(resource: AnyResource): Promise<boolean> {
    if (turn !== 'needed' || isCondition(resource) || !awaitTurn) return false
    turn = 'taken'
    return awaitTurn()
  }
  try {
    const prefetched = surrounds ? undefined : await run.ahead.take(play, target)
    const declared = prefetched?.wanted ?? prepareList(run, target, await makeList())
    for (const { resource, role } of declared) roleOf.set(resource, role)
    const list = [...roleOf.keys()]
    const folds = assignFolds(run.foldRule, target, roleOf, roles)
    reportRoleWarnings(run)
    validateFreshAfter(list)
    if (isHost && !surrounds) declarations.contradictions.addPlay(play, declared)
    for (const [resource, role] of roleOf) validateResource(resource, role)
    // Prefetched state does not reflect what the plays since then would change on other hosts.
    const readAhead = list.some(({ readsFrom }) => readsFrom) ? undefined : prefetched?.answers
    const sources = await sourcesOf(run, target, isHost)
    const consent = (changes: readonly Change[]): Promise<void> =>
      run.gate.consent(lossesOf(changes).map(loss => ({ host: target, ...loss })))
    let probedAt = performance.now()
    await convergeList(
      list,
      {
        check: run.options.check,
        consent,
        assumed: ({ probe }) => probe.of !== 'api' && sources.host !== undefined && 'expected' in sources.host,
        ask: async resources => {
          const began = performance.now()
          const answers =
            readAhead && resources === list ? readAhead : await probeAfterFirstBoot(run, target, resources, sources)
          const seconds = (performance.now() - began) / 1000
          // Requests made during an apply count toward that resource.
          if (!current && resources.length > 0)
            run.emit({ type: 'looked', play, host: target, resources: resources.length, seconds })
          run.onAnswers?.(target, answers)
          if (isHost) run.provider.onProbed?.(target, answers)
          if (resources === list) await consent(earlyChanges(answers))
          return answers
        },
        writerFor: ({ probe }, bundle) =>
          probe.of === 'api' ? run.hosts.apiWriter(probe.target, target) : run.hosts.writer(target, bundle),
        onExpand: (parent, children) => {
          const role = roleOf.get(parent) ?? ''
          const wanted = children.map(child => ({ role, resource: inheritBlocks(parent, child) }))
          const admitted = prepareList(run, target, wanted).map(({ resource }) => resource)
          reportRoleWarnings(run)
          validateFreshAfter(admitted, [...roleOf.keys()])
          if (isHost && !surrounds)
            declarations.contradictions.addRead(
              play,
              admitted.map(resource => ({ role, resource })),
            )
          for (const child of admitted) {
            roleOf.set(child, role)
            parentOf.set(child, parent)
            validateResource(child, role)
          }
          return admitted
        },
        onSplit: (whole, parts) => {
          const parent = parentOf.get(whole)
          for (const part of parts) {
            roleOf.set(part, roleOf.get(whole) ?? '')
            if (parent) parentOf.set(part, parent)
          }
        },
        claim: async resource => {
          run.ahead.end()
          if (!run.gate.isBackingUp && !surrounds && !isCondition(resource))
            requirePlanned(run, target, [
              ...withAncestors(resource, parentOf),
              { kind: 'role', id: roleOf.get(resource) ?? '' },
            ])
          const hasWaited = await takeTurn(resource)
          // Resources on this machine are guarded by its local lock, and may be created before any host.
          if (!run.lease || (resource.probe.of === 'api' && resource.probe.target === operator)) return hasWaited
          await run.lease.permit()
          const isStale = hasWaited || probedAt < run.lease.acquiredAt
          probedAt = performance.now()
          return isStale
        },
        ...(run.options.diff && { readText: texts => probeResources(texts, sources) }),
        changed: run.results.changedOn(target),
        signal: run.signal,
        surroundings: new HostAroundHooks(run, target, (host, resources, cause) => {
          const wanted = resources.map(resource => ({ resource, role: roleOf.get(cause) ?? '' }))
          return playList(run, play, host, true, async () => wanted, { surrounds: true })
        }),
      },
      {
        onStart: resource => {
          current = { resource, since: performance.now() }
          run.emit({ type: 'resource.start', ...eventFields(resource, roleOf.get(resource) ?? '') })
        },
        onEnd: (resource, { output, ignored, warnings = [], ...found }, seconds) => {
          // A wait in `around`, such as for connections to drain, is expected, and does not count as a change.
          const hasWaited = surrounds && isCondition(resource) && found.changes.length > 0
          const verdict: typeof found = hasWaited ? { outcome: 'ok', changes: [] } : found
          current = undefined
          if (ignored) run.emit({ type: 'notice', level: 'warning', text: describeIgnored(target, resource, ignored) })
          for (const warning of warnings) {
            const text = `${[target, declaredAt(resource)].filter(Boolean).join(', ')}: ${warning}`
            run.emit({ type: 'notice', level: 'warning', text })
          }
          run.results.count(target, verdict.outcome)
          // This is a placeholder for resources that are not known yet, which may create or change anything.
          if (verdict.outcome === 'unknown' && (resource.kind === 'role' || resource.readsFrom))
            run.results.changedOn(target).add(keyOf({ kind: 'role', id: roleOf.get(resource) ?? '' }))
          if (resource.probe.of === 'both' && verdict.changes.length > 0)
            run.results.changedOn(resource.probe.api.target.name).add(keyOf(resource))
          run.values.record(target, resource, verdict.outcome)
          if (resource.kind === 'fetch' && run.options.check && verdict.outcome !== 'ok')
            run.localFiles.skippedFetch ??= 'this play'
          if (ignored) run.results.count(target, 'ignored')
          const printed = output !== undefined && run.options.verbose ? { output } : {}
          const { failure } = verdict
          const isUnknownOnNewHost = verdict.outcome === 'unknown' && run.hosts.found.get(target)?.is === 'absent'
          const parent = parentOf.get(resource)
          const fold = folds.get(resource)
          run.emit({
            type: 'resource.end',
            ...eventFields(resource, roleOf.get(resource) ?? ''),
            seconds,
            ...verdict,
            ...printed,
            ...(fold && { fold }),
            ...(isUnknownOnNewHost && { desired: listDesired(resource) }),
            ...(ignored && { ignored: locate(ignored, target, resource) }),
            ...(parent && { within: `${parent.kind} ${parent.id}` }),
            ...(failure && { failure: locate(failure, target, resource), goesOn: true }),
          })
        },
      },
    )
  } catch (error) {
    // An interrupt, a lost lease or a failed backup before a data loss ends the whole run, not just this host. A
    // failure in the `before` or `afterwards` of `around` was already reported for its own host.
    if (run.signal.aborted || run.lease?.refused || error instanceof RunStopped) return
    // Print pending warnings: one of them, such as a misspelled group, may explain the error.
    reportRoleWarnings(run)
    const exit = exitOf(error)
    const culprit = error instanceof NotConverged ? error.resource : current?.resource
    const failure = locate(
      failureOf(attributeToRole(error, culprit)),
      target,
      isUnreachable(exit) ? undefined : culprit,
    )
    run.results.failures.set(target, exit)
    if (isUnreachable(exit)) {
      run.results.count(target, 'unreachable')
      run.emit({ type: 'host.unreachable', host: target, failure })
      return
    }
    run.results.count(target, 'failed')
    const seconds = current ? (performance.now() - current.since) / 1000 : 0
    const named = current
      ? eventFields(current.resource, roleOf.get(current.resource) ?? '')
      : eventFields({ kind: 'play', id: play }, '')
    run.emit({ type: 'resource.end', ...named, outcome: 'failed', changes: [], seconds, failure })
  }
}

const earlyChanges = (answers: ReadonlyMap<AnyResource, Answer<Json>>): readonly Change[] =>
  [...answers].flatMap(([resource, answer]) =>
    resource.asksEarly && answer.is !== 'unknown' ? resource.diff(answer, { change: () => false }) : [],
  )

/** Attributes a TypeError to the user's role: late values and `read` results fail only after it has returned. */
function attributeToRole(error: unknown, resource: AnyResource | undefined): unknown {
  if (!(error instanceof TypeError) || !resource?.site || playbookFailure(error)) return error
  return new PlaybookError(error.message, (error as Partial<PlaybookError>).next, resource)
}

/** Locates a failure at the line of the user's role, unless it has a more exact place in the user's files. */
function locate(failure: Failure, target: string, resource: AnyResource | undefined): Failure {
  const isExact = ['playbook-invalid', 'template-invalid', 'plan-outdated'].includes(failure.code) && failure.place
  return { ...failure, place: (!isExact && resource && declaredAt(resource)) || (failure.place ?? target) }
}

function describeIgnored(target: string, resource: AnyResource, { message, cause, stderr }: Failure): string {
  const reason = [message, cause, stderr?.at(-1)].filter(Boolean).join(': ')
  return `${target} continues after a failed attempt at ${declaredAt(resource) ?? resource.id}. ${reason}`
}

/** The resources of a `read` belong to its `attempt` and its `around`. */
const inheritBlocks = ({ attempt, around }: AnyResource, child: AnyResource): AnyResource => ({
  ...(attempt && { attempt }),
  ...child,
  ...(around && { around: [...around, ...(child.around ?? [])] }),
})

/** The resource, and each `read` that it is within. */
function withAncestors(resource: AnyResource, parentOf: ReadonlyMap<AnyResource, AnyResource>): readonly Ref[] {
  const parent = parentOf.get(resource)
  return [resource, ...(parent ? withAncestors(parent, parentOf) : [])]
}

/** A plan that lists a `read` or a role as unknown also permits the resources within it. */
function requirePlanned(run: Run, target: string, candidates: readonly Ref[]): void {
  const refusals: unknown[] = []
  for (const candidate of candidates)
    try {
      run.options.permits?.(target, candidate)
      return
    } catch (error) {
      refusals.push(error)
    }
  throw refusals[0]
}

/** Returns the host's connection; in check mode, a substitute for a host that does not exist. */
async function hostSource(run: Run, host: string): Promise<Connection | { expected: (resource: Ref) => Answer<Json> }> {
  const found = run.hosts.found.get(host) ?? { is: 'absent' }
  if (run.options.check && found.is === 'absent') {
    return { expected: ({ kind, id }) => run.provider.pristine(host, kind, id) ?? unknown(`until ${host} exists`) }
  }
  if (run.options.check && found.is === 'stopped') return { expected: () => unknown(`until ${host} is started`) }
  return (await run.hosts.session(host)).connection
}

/**
 * Probes the resources once the host has settled. The first request is sent with the one for the facts, so only its
 * response shows whether cloud-init is still running. If so, the probes run again after it; in check mode, the state is
 * unknown.
 */
async function probeAfterFirstBoot(
  run: Run,
  target: string,
  resources: readonly AnyResource[],
  sources: ProbeSources,
): Promise<ReadonlyMap<AnyResource, Answer<Json>>> {
  const began = performance.now()
  const answers = await probeResources(resources, sources)
  if (!sources.host || 'expected' in sources.host) return answers
  const { facts, since } = await (await run.hosts.session(target)).firstBoot
  if (run.options.check && facts.cloudInit.is === 'running')
    return probeResources(resources, {
      ...sources,
      host: { expected: () => unknown(`until cloud-init on ${target} ends`) },
    })
  return since > began ? probeResources(resources, sources) : answers
}
