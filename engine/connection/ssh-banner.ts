import { once } from 'node:events'
import { createConnection } from 'node:net'
import { notYet, pollUntil } from '../process/poll.ts'
import { unlessAborted } from './failures.ts'

/** Checks once whether an SSH server sends its banner within `limitMs`. */
export async function sendsSshBanner(address: string, port: number, limitMs: number): Promise<boolean> {
  const socket = createConnection({ host: address, port })
  const signal = AbortSignal.timeout(limitMs)
  try {
    const closed = once(socket, 'close', { signal }).then(() => [])
    const [first] = (await Promise.race([once(socket, 'data', { signal }), closed])) as [Buffer?]
    return first?.toString('latin1').startsWith('SSH-') ?? false
  } catch {
    // Refused, unreachable, closed or silent: no answer yet.
    return false
  } finally {
    socket.destroy()
  }
}

export interface SshWait {
  readonly address: string
  readonly port: number
  readonly limitSeconds: number
  /** Called between tries; throws to give up early. */
  throwIfHostFailed(): Promise<void>
  readonly signal?: AbortSignal | undefined
}

/** Waits for the banner of an SSH server. Returns false after the time limit. */
export async function waitForSsh(wait: SshWait): Promise<boolean> {
  const { address, port, limitSeconds, throwIfHostFailed, signal } = wait
  return pollUntil({ limitSeconds, everySeconds: 0.1 }, async () => {
    if (await unlessAborted(signal, sendsSshBanner(address, port, 2000), () => undefined)) return true
    await throwIfHostFailed()
    return notYet(false)
  })
}
