import { randomBytes } from 'node:crypto'

/** Returns a unique lab name, so that leftovers of an interrupted run do not matter. */
export const nameOfThisRun = (proof: string): string => `${proof}-${randomBytes(2).toString('hex')}`
