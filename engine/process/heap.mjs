// @ts-check
// Plain JavaScript, because the loader of the program uses it.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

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

/**
 * Stops the growth of V8's young generation, which would take 28 MB within the first second. Call it before the bundle
 * is loaded, because its code cache fits only one set of flags.
 */
export const keepYoungHeapSmall = () => setFlagsFromString('--semi-space-growth-factor=1')

const bytesPerCollection = 4_000_000
let streamedBytes = 0
/** @type {((options: { type: 'minor' }) => void) | undefined} */
let collect

/**
 * Frees the buffers that a stream has sent or received. They take little of the heap, so V8 would let 64 MB of
 * them pile up.
 * @param {number} bytes
 */
export function countStreamed(bytes) {
  streamedBytes += bytes
  if (streamedBytes < bytesPerCollection) return
  streamedBytes = 0
  if (!collect) {
    keepHeapSmall()
    // `gc` exists only in contexts created after the flag is set.
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc')
  }
  collect?.({ type: 'minor' })
}
