// @ts-check
// Plain JavaScript, because the loader of the program uses it.
import { setFlagsFromString } from 'node:v8'

/**
 * Makes V8 collect garbage more often, which saves up to 40 MB. A program that mostly waits for others does not notice
 * the time. Not for its start: there the collections would take a third of the CPU time, and after a change of a flag V8
 * rejects cached code, also that of Node's own modules.
 */
export const keepHeapSmall = () => setFlagsFromString('--optimize-for-size')
