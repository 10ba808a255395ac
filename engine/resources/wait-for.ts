import { AndamioError } from '../errors.ts'
import { notYet, pollUntil } from '../process/poll.ts'
import { present, type Ref, type Resource } from '../resource/resource.ts'
import { compare } from './content.ts'

export interface WaitForOptions {
  /** The condition: `the API server to answer`. */
  readonly id: string
  /**
   * Read-only fragment that exits 0 if the condition holds and 1 if not yet; its output is shown as the current state.
   */
  readonly script: string
  readonly limitSeconds: number
  /** Default 2. */
  readonly everySeconds?: number
  /** Advice if the condition is never reached. */
  readonly next: string
  readonly after?: readonly Ref[]
}

/** A condition that becomes true by itself: `apply` waits for it within a limit, and reports the current state. */
export function waitFor(options: WaitForOptions): Resource<{ readonly met: boolean; readonly detail: string }> {
  const { id, limitSeconds, everySeconds = 2, after } = options
  const script = `detail=$(\n${options.script}\n)
case $? in (0) printf 'met\\n%s\\n' "$detail" ;; (1) printf 'not yet\\n%s\\n' "$detail" ;; (*) exit 2 ;; esac`
  const read = (output: string) => {
    const [status, ...detail] = output.split('\n')
    if (status !== 'met' && status !== 'not yet') throw new Error(`expected "met" or "not yet", got: ${status}`)
    return { met: status === 'met', detail: detail.join(' ').trim() }
  }
  return {
    kind: 'wait',
    id,
    ...(after && { after }),
    probe: { of: 'host', keys: [], script: () => script, parse: output => present(read(output)) },
    diff: current => compare({ met: true }, { met: current.is === 'present' && current.state.met }),
    adviseOn: () => options.next,
    apply(on) {
      const onWait = (detail: string) => on.waiting(id, limitSeconds, detail)
      const timeoutError = (detail: string) => waitTimedOut(on.host, options, detail)
      return pollUntil({ limitSeconds, everySeconds, signal: on.signal, onWait, timeoutError }, async () => {
        const { met, detail } = read(await on.run(`set +e\n${script}`, { what: `look for ${id}`, timeoutSeconds: 60 }))
        return met ? undefined : notYet(detail)
      })
    },
  }
}

function waitTimedOut(host: string, { id, limitSeconds, next }: WaitForOptions, detail: string): AndamioError {
  return new AndamioError({
    code: 'wait-timed-out',
    message: `Waited ${limitSeconds} s on ${host} for ${id}`,
    place: host,
    ...(detail && { cause: detail }),
    next,
  })
}
