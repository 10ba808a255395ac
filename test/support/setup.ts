/** Runs before each file of end-to-end tests. */
import { afterEach, beforeEach, expect } from 'vitest'
import { leaveTerminalLab } from '../../kube/terminal.ts'
import { missedFigures, say } from './log.ts'

// No test reaches the lab that `andamio env` has given this terminal.
leaveTerminalLab()

// vitest passes no arguments on to its workers.
process.argv.splice(2, Infinity, ...JSON.parse(process.env.ANDAMIO_E2E_ARGS ?? '[]'))

beforeEach(({ task }) => say(`=== ${task.name}`))
afterEach(() => expect(missedFigures.splice(0), 'missed figures').toEqual([]))
