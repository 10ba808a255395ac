import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type FileHandle, open } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import { AndamioError, exitCode } from '../engine/errors.ts'

export interface StepLock {
  /** Inherited by the step's commands, which hold the lock as long as they live. */
  readonly descriptor: number
  release(): Promise<void>
}

const pollMilliseconds = 300

/**
 * Lets one process at a time work in a step's scratch folder. It is a kernel lock (`flock`) on a file that this process
 * keeps open and its commands inherit, so it ends with the last process that has the file open. After a `kill -9`, the
 * next run waits for compilers that are still running, but never for dead processes. Calls `waiting` at each attempt
 * while another process holds the lock. Throws `mirror-step-locked` if the limit passes without a change of `progress`.
 */
export async function lockStep(
  path: string,
  options: {
    readonly limitSeconds: number
    readonly signal: AbortSignal
    readonly waiting: () => void
    /** Any value that changes while the holder works. */
    readonly progress?: () => Promise<unknown>
  },
): Promise<StepLock> {
  const file = await open(path, 'a', 0o600)
  try {
    let [since, seen] = [performance.now(), await options.progress?.()]
    while (!(await tryFlock(file))) {
      const now = await options.progress?.()
      if (now !== seen) [since, seen] = [performance.now(), now]
      if (performance.now() > since + options.limitSeconds * 1000) throw lockTimeoutError(path, options.limitSeconds)
      options.waiting()
      await pause(pollMilliseconds, undefined, { signal: options.signal })
    }
  } catch (error) {
    await file.close()
    throw error
  }
  return { descriptor: file.fd, release: () => file.close() }
}

/** Node has no flock: flock(1) locks the open file that it inherits from us, and the lock stays after it exits. */
async function tryFlock(file: FileHandle): Promise<boolean> {
  const child = spawn('flock', ['--exclusive', '--nonblock', '3'], { stdio: ['ignore', 'ignore', 'ignore', file.fd] })
  const [code] = (await once(child, 'close')) as [number | null]
  return code === 0
}

function lockTimeoutError(path: string, seconds: number): AndamioError {
  return new AndamioError(
    {
      code: 'mirror-step-locked',
      message: `Another process has locked this part of the mirror, and has made no progress for ${seconds} s`,
      place: path,
      cause: 'Another run is building this part, or a command from a killed run is still running.',
      next: `To find the process, run: fuser -v ${path}`,
    },
    exitCode.locked,
  )
}
