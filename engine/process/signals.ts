// One Ctrl+C may arrive twice: from the terminal, and from npx, which passes its own signal on. Only where `sh` is dash
// does a shell stand between them.
const signals = ['SIGINT', 'SIGTERM'] as const

/** npx takes about a millisecond, and nobody presses a key twice within this time. */
const echoMs = 100

const listeners = new Set<() => void>()
let receivedAt = Number.NEGATIVE_INFINITY

/** An event that the program emits itself has no `signal`, and no echo. */
function receive(signal?: NodeJS.Signals): void {
  if (signal && performance.now() - receivedAt < echoMs) return
  for (const listener of [...listeners]) listener()
  receivedAt = performance.now()
}

/** Calls `listener` once for each interrupt, until the returned function is called. */
export function onInterrupt(listener: () => void): () => void {
  if (listeners.size === 0) for (const signal of signals) process.on(signal, receive)
  listeners.add(listener)
  return () => {
    listeners.delete(listener)
    if (listeners.size === 0) for (const signal of signals) process.off(signal, receive)
  }
}
