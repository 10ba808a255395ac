import { deepStrictEqual } from 'node:assert/strict'
import type { Connection } from '../../connection/connection.ts'
import type { Json } from '../../report/events.ts'
import { converge } from '../../resource/converge.ts'
import type { HostWriter } from '../../resource/host.ts'
import { probeResources } from '../../resource/probe-runner.ts'
import type { Absent, Answer, AnyResource, Present, Resource } from '../../resource/resource.ts'
import type { Verdict } from '../command-verdict.ts'

/** A host to test resources on, with a way to detect writes. */
export interface ContractHost {
  readonly connection: Connection
  readonly writer: HostWriter
  /** Returns a text that changes when anything on the host was written. */
  written(): Promise<string>
}

export interface ContractCase {
  /** Must differ from the host's current state. */
  readonly wish: AnyResource
  /** Reverts the changes of `wish`: afterwards its probe must answer as before. */
  readonly undo?: AnyResource
}

const noEarlierChanges = { change: () => false }

/** A command's answer has the number of its next attempt, which every apply raises. */
function withoutSequence(answer: object): object {
  const { verdict } = answer as { verdict?: Verdict }
  return verdict ? { ...answer, verdict: { ...verdict, header: { ...verdict.header, sequence: 0 } } } : answer
}

/**
 * Checks on a real host that a resource meets the resource contract: probing changes nothing, check mode never
 * applies, after apply nothing differs, applying twice equals once, and absent reverts present. Throws on the first
 * violation.
 */
export async function assertResourceContract(
  host: ContractHost,
  { wish: resource, undo }: ContractCase,
): Promise<void> {
  const untouched = await host.written()
  const start = await probeState(host, resource)
  await checkMode(resource, start)
  deepStrictEqual(await host.written(), untouched, `${name(resource)}: probing or check mode wrote something`)

  await resource.apply(host.writer, start)
  const once = await probeState(host, resource)
  assertConverged(resource, once)

  await resource.apply(host.writer, once)
  const twice = await probeState(host, resource)
  assertConverged(resource, twice)
  deepStrictEqual(
    withoutSequence(twice),
    withoutSequence(once),
    `${name(resource)}: applying twice is not the same as once`,
  )

  const converged = await host.written()
  deepStrictEqual(await probeState(host, resource), twice, `${name(resource)}: two probes in a row disagree`)
  deepStrictEqual(await host.written(), converged, `${name(resource)}: probing changed what was there`)

  if (!undo) return
  const before = await probeState(host, undo)
  if (undo.diff(before, noEarlierChanges).length === 0) throw new Error(`${name(undo)}: reports nothing to remove`)
  await undo.apply(host.writer, before)
  assertConverged(undo, await probeState(host, undo))
  deepStrictEqual(await probeState(host, resource), start, `${name(undo)}: absent does not undo present`)
}

async function checkMode(resource: AnyResource, start: Answer<Json>): Promise<void> {
  const verdict = await converge(resource, {
    check: true,
    initialAnswer: () => start,
    currentAnswer: () => Promise.reject(new Error('check mode probed again')),
    probeAgain: () => Promise.reject(new Error('check mode applied')),
    will: noEarlierChanges,
    alteredBy: () => undefined,
    writerFor: () => Promise.reject(new Error('check mode asked for a writer')),
  })
  if (verdict.outcome !== 'would-change') throw new Error(`${name(resource)}: nothing to change, so nothing is proven`)
}

/** Probes a resource again; the answer must not be unknown. */
export async function probeState<S extends Json>(
  host: Pick<ContractHost, 'connection'>,
  resource: Resource<S>,
): Promise<Present<S> | Absent> {
  const session = () => Promise.reject(new Error('no API here'))
  const answer = (await probeResources([resource], { host: host.connection, session })).get(resource)
  if (!answer || answer.is === 'unknown') throw new Error(`${name(resource)} is unknown: ${answer?.why}`)
  return answer as Present<S> | Absent
}

function assertConverged(resource: AnyResource, answer: Present<Json> | Absent): void {
  const remaining = resource.diff(answer, noEarlierChanges)
  if (remaining.length > 0)
    throw new Error(`${name(resource)} still differs after it was applied: ${JSON.stringify(remaining)}`)
}

const name = ({ kind, id }: AnyResource): string => `${kind} ${id}`
