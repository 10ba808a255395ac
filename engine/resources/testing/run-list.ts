import { deepStrictEqual, notDeepStrictEqual } from 'node:assert/strict'
import { AndamioError } from '../../errors.ts'
import type { Change, Failure } from '../../report/events.ts'
import { convergeList } from '../../resource/converge.ts'
import { probeResources } from '../../resource/probe-runner.ts'
import type { AnyResource } from '../../resource/resource.ts'
import type { ContractHost } from './contract.ts'

export interface ListResult {
  /** `kind id: outcome`, in the order of the list. */
  readonly outcomes: readonly string[]
  /** Every changed attribute, as `kind id` and the change. */
  readonly changes: readonly (Change & { readonly of: string })[]
  readonly warnings: readonly string[]
}

/** Converges a list on a host, as a play does. */
export async function runList(host: ContractHost, list: readonly AnyResource[], check = false): Promise<ListResult> {
  const outcomes: string[] = []
  const changes: (Change & { of: string })[] = []
  const warnings: string[] = []
  const session = () => Promise.reject(new Error('no API here'))
  const target = {
    check,
    ask: (resources: readonly AnyResource[]) => probeResources(resources, { host: host.connection, session }),
    writerFor: () =>
      check ? Promise.reject(new Error('check mode asked for a writer')) : Promise.resolve(host.writer),
    changed: new Set<string>(),
  }
  await convergeList(list, target, {
    onStart: () => {},
    onEnd: ({ kind, id }, verdict) => {
      outcomes.push(`${kind} ${id}: ${verdict.outcome}`)
      warnings.push(...(verdict.warnings ?? []))
      changes.push(...verdict.changes.map(change => ({ of: `${kind} ${id}`, ...change })))
    },
  })
  return { outcomes, changes, warnings }
}

/** Checks, runs and checks again. Throws unless the run did what was predicted and left nothing to do. */
export async function runAsPredicted(
  host: ContractHost,
  ...list: readonly AnyResource[]
): Promise<ListResult['changes']> {
  const predicted = await runList(host, list, true)
  const { changes } = await runList(host, list)
  deepStrictEqual(changes, predicted.changes)
  const remaining = (await runList(host, list, true)).outcomes.filter(outcome => !outcome.endsWith(': ok'))
  deepStrictEqual(remaining, [])
  return changes
}

/**
 * Checks the contract of a `read` or an `attempt`, which are stateless: check mode writes nothing and predicts the
 * run, and a second run writes nothing.
 */
export async function assertListContract(host: ContractHost, list: readonly AnyResource[]): Promise<void> {
  const untouched = await host.written()
  const predicted = await runList(host, list, true)
  deepStrictEqual(await host.written(), untouched, 'check mode wrote something')
  deepStrictEqual((await runList(host, list)).changes, predicted.changes)
  const once = await host.written()
  notDeepStrictEqual(once, untouched, 'nothing was changed, so nothing is proven')
  await runList(host, list)
  deepStrictEqual(await host.written(), once, 'the second run wrote something')
}

/** Returns the failure with which a list ends; undefined if it succeeds. */
export async function failureOf(
  host: ContractHost,
  list: readonly AnyResource[],
  check = false,
): Promise<Failure | undefined> {
  try {
    await runList(host, list, check)
    return undefined
  } catch (error) {
    if (error instanceof AndamioError) return error.failure
    throw error
  }
}

/** Returns the code with which check mode and the run both refuse a list. Throws if they disagree. */
export async function refusalOf(host: ContractHost, ...list: readonly AnyResource[]): Promise<string | undefined> {
  const predicted = await failureOf(host, list, true)
  deepStrictEqual(await failureOf(host, list), predicted)
  return predicted?.code
}

/** Makes the resources those of one user's role, as a play does: each knows what the others declare. */
export function asRole(...list: readonly AnyResource[]): readonly AnyResource[] {
  const declarer = { role: 'demo', listAll: () => list.map(resource => ({ role: 'demo', resource })) }
  for (const resource of list) Object.assign(resource, { site: {} })
  return list.map(resource => ({ ...resource, probe: resource.probeFor?.(declarer) ?? resource.probe }))
}
