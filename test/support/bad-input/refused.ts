import assert from 'node:assert'
import { expect } from 'vitest'
import type { Event, Failure } from '../../../engine/report/events.ts'
import { say } from '../log.ts'
import type { PlaybookResult } from '../run-playbook.ts'

export interface Refusal {
  readonly exit: number
  readonly code: string
  /** Text that the error must contain: the lock's holder, the place in a file, or the actual value. */
  readonly names?: RegExp
}

/** Fails unless a run ended with exactly one error, with this code and status, its place, its cause and a next step. */
export function refused(result: PlaybookResult, { exit, code, names }: Refusal): void {
  const failures = failuresOf(result)
  expect(
    failures.map(failure => failure.code),
    'error codes',
  ).toEqual([code])
  const [failure] = failures as [Failure]
  say(`saw: exit ${result.exit}, ${failure.code}: ${failure.message}; ${failure.cause ?? ''} (at ${failure.place})`)
  expect(result.exit, 'exit status').toEqual(exit)
  assert(Boolean(failure.place), 'the error has a place')
  assert(Boolean(failure.next), 'the error has a next step')
  // For a usage error, the message itself has the cause.
  assert(exit === 64 || Boolean(failure.cause), 'the error has a cause')
  if (names)
    assert(names.test(Object.values(failure).flat().join('\n')), `it names ${names}: ${JSON.stringify(failure)}`)
}

/** Returns the failures from the events, or from the text output if there was no run. */
function failuresOf({ events, stderr }: PlaybookResult): Failure[] {
  const failures = events.flatMap(failureIn)
  if (events.length > 0) return failures
  const starts = [...stderr.matchAll(/^ +error +/gm)].map(({ index }) => index)
  return starts.map((start, number) => readBlock(stderr.slice(start, starts[number + 1])))
}

const failureIn = (event: Event): readonly Failure[] => ('failure' in event && event.failure ? [event.failure] : [])

function readBlock(block: string): Failure {
  const part = (label: string) => {
    const lines = block.match(new RegExp(`^ +${label} +(.*(?:\\n {10,}.*)*)`, 'm'))?.[1]
    return lines === undefined ? {} : { [label]: lines.replace(/\s+/g, ' ') }
  }
  const { error = '', code = '' } = { ...part('error'), ...part('code') } as { error?: string; code?: string }
  return { message: error, code: code.split(' ')[0] ?? '', ...part('place'), ...part('cause'), ...part('next') }
}
