// @ts-check
// Plain JavaScript, because the loader of the program uses it.
import { setFlagsFromString } from 'node:v8'

/** An event of the process, because the loader and each bundle have their own copy of this module. */
export const beforeSmallHeap = 'andamio:before-small-heap'

/**
 * Makes V8 collect garbage more often, which saves up to 40 MB and does not slow a program that mostly waits. Do not
 * call it during startup: collections would take a third of the CPU time, and after a flag changes V8 rejects cached
 * code, even for Node's own modules.
 */
export function keepHeapSmall() {
  /** @type {NodeJS.EventEmitter} */
  const emitter = process
  emitter.emit(beforeSmallHeap)
  setFlagsFromString('--optimize-for-size')
}
