// @ts-check
// Plain JavaScript, because the loader of the program uses it.
import { setFlagsFromString } from 'node:v8'

/**
 * Makes V8 collect garbage more often, which saves up to 40 MB and does not slow a program that mostly waits. Do not
 * call it during startup: collections would take a third of the CPU time, and after a flag changes V8 rejects cached
 * code, even for Node's own modules.
 */
export const keepHeapSmall = () => setFlagsFromString('--optimize-for-size')
