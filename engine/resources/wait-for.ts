import { AndamioError } from '../errors.ts'
import { notYet, pollUntil } from '../process/poll.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { present, type Ref, type Resource } from '../resource/resource.ts'
import { quote } from '../shell/quote.ts'
import { redact } from '../shell/redact.ts'
import { Secret } from '../shell/secret.ts'
import { bytes, type Content, compare } from './content.ts'
import { checkEnvironment, conceal, exportPublic, exportSecrets } from './environment.ts'

export interface WaitForOptions {
  /** The condition: `the API server to answer`. */
  readonly id: string
  /**
   * Read-only fragment that exits 0 if the condition holds. Any failure means "not yet", except a missing program
   * (status 127, which `!` or `| grep -q` hides). Its output is shown as the current state.
   */
  readonly script: Content
  /** Environment variables. Secrets appear in no command line or log. */
  readonly env?: Readonly<Record<string, Eventual<string | number | Secret>>>
  readonly limitSeconds: number
  /** Default 2. */
  readonly everySeconds?: number
  /** Advice if the condition is never reached. */
  readonly next: string
  readonly after?: readonly Ref[]
}

/** A script that hangs counts as "not yet": after this time in a probe, and after up to a minute during the wait. */
const probeSeconds = 15

/** A condition that becomes true by itself: `apply` waits for it within a limit, and reports the current state. */
export function waitFor(options: WaitForOptions): Resource<{ readonly met: boolean; readonly detail: string }> {
  const { id, limitSeconds, everySeconds = 2, after } = options
  if (options.script === undefined) throw new TypeError(`waitFor ${id} needs a script`)
  const script = known(options.script) ?? (options.script instanceof Late && '')
  if (typeof script !== 'string' && !(script instanceof Secret || script instanceof Uint8Array))
    throw new TypeError(`waitFor: script must be a string, not ${JSON.stringify(options.script)}`)
  checkEnvironment(`waitFor ${id}`, options.env)
  const read = (output: string) => {
    const [status, ...detail] = output.split('\n')
    if (status !== 'met' && status !== 'not yet') throw new Error(`expected "met" or "not yet", got: ${status}`)
    return { met: status === 'met', detail: redact(detail.join('\n')).replaceAll('\n', ' ').trim() }
  }
  return {
    kind: 'wait',
    id,
    ...(after && { after }),
    probe: {
      of: 'host',
      keys: [],
      timeoutSeconds: probeSeconds + 2,
      script: () => attemptScript(options, probeSeconds),
      parse: output => present(read(output)),
    },
    diff: current => compare({ met: true }, { met: current.is === 'present' && current.state.met }),
    adviseOn: () => options.next,
    apply(on) {
      const onWait = (detail: string) => on.waiting(id, limitSeconds, detail)
      const timeoutError = (detail: string) => waitTimedOut(on.host, options, detail)
      return pollUntil({ limitSeconds, everySeconds, signal: on.signal, onWait, timeoutError }, async secondsLeft => {
        const seconds = Math.min(60, Math.max(probeSeconds, Math.ceil(secondsLeft)))
        const limits = { what: `look for ${id}`, timeoutSeconds: seconds + 5 }
        const { met, detail } = read(await on.run(`set +e\n${attemptScript(options, seconds)}`, limits))
        return met ? undefined : notYet(detail)
      })
    },
  }
}

/** Prints `met` or `not yet`, and then the script's output. The script goes through a pipe: it may contain a secret. */
function attemptScript({ script, env = {} }: WaitForOptions, seconds: number): string {
  const late = [script, ...Object.values(env)].find(value => value instanceof Late && value.value === undefined)
  if (late instanceof Late) return `echo not yet; echo ${quote(`${late.what} is not known`)}`
  const source = Buffer.from(bytes(script)).toString()
  const body = known(script) instanceof Secret ? conceal([source]) : source
  const text = ['{ :', ...exportPublic(env), conceal(exportSecrets(env)) + body, '} </dev/null'].join('\n')
  return `detail=$(printf %s ${quote(text)} | timeout -k 1 ${seconds} sh -s 2>&1); status=$?
case $status in
  (0) printf 'met\\n%s\\n' "$detail" ;;
  (127) printf 'A program is missing. %s\\n' "$detail" >&2; exit 127 ;;
  (124) printf 'not yet\\n%s\\n' "\${detail:-its script has timed out}" ;;
  (*) printf 'not yet\\n%s\\n' "\${detail:-its script ends with status $status}" ;;
esac`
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
