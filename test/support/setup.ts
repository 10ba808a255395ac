/** Runs before each file of end-to-end tests. */
import { afterEach, beforeEach, expect } from 'vitest'
import { missedFigures, say } from './log.ts'

// vitest passes no arguments on to its workers.
process.argv.splice(2, Infinity, ...JSON.parse(process.env.ANDAMIO_E2E_ARGS ?? '[]'))

beforeEach(({ task }) => say(`=== ${task.name}`))
afterEach(() => expect(missedFigures.splice(0), 'missed figures').toEqual([]))
