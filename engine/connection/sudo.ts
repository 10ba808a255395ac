import { randomBytes } from 'node:crypto'
import { PassThrough } from 'node:stream'
import { AndamioError, exitCode } from '../errors.ts'
import type { Secret } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import { adviseOnTerminal, findSudoRefusal, lastLines, unlessAborted } from './failures.ts'
import type { RunningCommand } from './running-command.ts'

const timeoutSeconds = 30

/**
 * Starts commands as root on a host whose sudo wants a password. The password is sent only in answer to sudo's prompt,
 * and the command's input only once the command runs, so neither can be taken for the other.
 */
export class PasswordSudo {
  readonly #host: string
  readonly #user: string
  readonly #password: Secret
  #queue: Promise<unknown> = Promise.resolve()
  /** A wrong password is tried once: several failures may lock the account. */
  #refusal: AndamioError | undefined

  constructor(host: string, user: string, password: Secret) {
    this.#host = host
    this.#user = user
    this.#password = password
  }

  /** `open` starts a command line as the login user. Throws `sudo-refused` (exit 69). */
  start(simpleCommand: string, open: (line: string) => Promise<RunningCommand>): Promise<RunningCommand> {
    const starting = this.#queue.then(() => this.#start(simpleCommand, open))
    this.#queue = starting.catch(() => undefined)
    return starting
  }

  async #start(simpleCommand: string, open: (line: string) => Promise<RunningCommand>): Promise<RunningCommand> {
    if (this.#refusal) throw this.#refusal
    const nonce = randomBytes(8).toString('hex')
    const [prompt, ready] = [`password-${nonce}`, `root-${nonce}`]
    const running = await open(
      `${sh`sudo -S -H -p ${prompt} -- sh -c ${`echo ${ready} >&2; exec "$@"`} sh`} ${simpleCommand}`,
    )
    const limit = AbortSignal.timeout(timeoutSeconds * 1000)
    try {
      return {
        ...running,
        stderr: await unlessAborted(limit, this.#authenticate(running, prompt, `${ready}\n`), () => undefined),
      }
    } catch (error) {
      running.abandon()
      throw error === limit.reason ? this.#refuse(`sudo did not answer within ${timeoutSeconds} s`) : error
    }
  }

  /** Answers the prompt, and resolves to the command's own stderr. */
  #authenticate({ stdin, stderr, ended }: RunningCommand, prompt: string, ready: string): Promise<PassThrough> {
    return new Promise((resolve, reject) => {
      let text = ''
      let hasAnswered = false
      const onEnd = (): void => {
        const output = text.replaceAll(prompt, '')
        reject(this.#refuse(findSudoRefusal(output) ?? lastLines(output, 1)[0] ?? 'sudo exited without a message'))
      }
      const onData = (chunk: Buffer): void => {
        text += chunk.toString('latin1')
        const prompts = text.split(prompt).length - 1
        if (text.includes(ready)) {
          const rest = new PassThrough()
          rest.write(text.slice(text.indexOf(ready) + ready.length), 'latin1')
          resolve(stderr.off('data', onData).off('end', onEnd).pipe(rest))
        } else if (prompts > 1) reject(this.#refuse('the password is wrong'))
        else if (prompts === 1 && !hasAnswered) {
          hasAnswered = true
          stdin.write(`${this.#password.reveal()}\n`)
        }
      }
      stderr.on('data', onData).on('end', onEnd)
      ended.catch(reject)
    })
  }

  #refuse(cause: string): AndamioError {
    this.#refusal ??= new AndamioError(
      {
        code: 'sudo-refused',
        message: `sudo on ${this.#host} did not let ${this.#user} become root`,
        place: this.#host,
        cause,
        next:
          adviseOnTerminal(cause, this.#host, this.#user) ??
          `Check sudoPassword in the inventory, and that ${this.#user} may run any command with sudo.`,
      },
      exitCode.unreachable,
    )
    return this.#refusal
  }
}
