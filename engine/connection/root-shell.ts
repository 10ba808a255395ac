import { randomBytes } from 'node:crypto'
import { PassThrough, Writable } from 'node:stream'
import { quote } from '../shell/quote.ts'
import type { RunningCommand } from './running-command.ts'

/**
 * The loop of a persistent shell: reads the lengths of a command and of its input, then both, runs the command, and
 * ends its output with a marker that no command can know. `dd` reads exactly the given length, while other tools read
 * ahead. A command that arrives without its marker is incomplete and does not run. `dd` has read all input before it
 * passes any on, so unread input is never taken for the next command; its complaint about a closed pipe is discarded.
 * Every process costs milliseconds on a small host, so a short one-line command is sent in the header line,
 * with length 0.
 */
const loop = `read -r mark || exit 0
while read -r length input line; do
  [ "$length" = 0 ] || line=$(dd bs="$length" count=1 iflag=fullblock status=none) || exit 98
  case $line in *"$mark") ;; *) exit 98 ;; esac
  if [ "$input" = 0 ]; then
    eval "$line" </dev/null
  else
    dd bs="$input" count=1 iflag=fullblock status=none 2>/dev/null | eval "$line"
  fi
  status=$?
  printf '%s\\n' "$mark" >&2
  printf '%s %s\\n' "$mark" "$status"
done`

/** The simple command that starts such a shell. */
export const rootShellCommand = `sh -c ${quote(loop)}`

/**
 * A shell that runs one command after the other. Becoming root is most of the cost of a short command: sudo asks PAM
 * and writes three lines to the journal, and a login shell is started for it. A persistent shell pays that cost once.
 */
export class RootShell {
  readonly #session: RunningCommand
  readonly #createError: (cause: string) => Error
  readonly #mark = randomBytes(16).toString('hex')
  #current: { readonly stdout: DelimitedOutput; readonly stderr: DelimitedOutput } | undefined
  #ended = false

  /** `session` runs `rootShellCommand`; `broken` creates the error for a command that got no response. */
  constructor(session: RunningCommand, broken: (cause: string) => Error) {
    this.#session = session
    this.#createError = broken
    session.stdout.on('data', (chunk: Buffer) => this.#current?.stdout.push(chunk))
    session.stderr.on('data', (chunk: Buffer) => this.#current?.stderr.push(chunk))
    session.stdin.on('error', () => undefined) // reported through `ended`
    const end = (): void => this.#end()
    session.ended.then(end, end)
    session.stdin.write(`${this.#mark}\n`)
  }

  /** Whether the shell can accept a command. */
  get isFree(): boolean {
    return !this.#ended && this.#current === undefined
  }

  get hasEnded(): boolean {
    return this.#ended
  }

  /** Runs a command with `input` on stdin; without it, end-of-file. */
  start(simpleCommand: string, input: Uint8Array = new Uint8Array()): RunningCommand {
    if (!this.isFree) throw new Error('a shell runs one command at a time')
    const [stdout, stderr] = [new DelimitedOutput(this.#mark), new DelimitedOutput(this.#mark)]
    this.#current = { stdout, stderr }
    const line = `${simpleCommand} # ${this.#mark}`
    const head = isShort(line) ? `0 ${input.length} ${line}\n` : `${Buffer.byteLength(line)} ${input.length}\n${line}`
    this.#session.stdin.write(Buffer.concat([Buffer.from(head), input]))
    return {
      stdin: nullStream(),
      stdout: stdout.content,
      stderr: stderr.content,
      ended: this.#waitForExit(stdout, stderr),
      terminate: () => this.#session.terminate(),
      abandon: () => this.close(),
    }
  }

  async #waitForExit(stdout: DelimitedOutput, stderr: DelimitedOutput): ReturnType<() => RunningCommand['ended']> {
    const [status] = await Promise.all([stdout.end, stderr.end])
    this.#current = undefined
    if (status !== undefined) return { code: Number(status) }
    const { code, signal } = await this.#session.ended
    // 1: sudo refused; 127: sudo is not installed. Other statuses do not say what happened to the command.
    if (code === 1 || code === 127) return { code }
    throw this.#createError(`its root shell exited (${signal ?? `status ${code}`}) without the command's result`)
  }

  close(): void {
    this.#end()
    this.#session.abandon()
  }

  #end(): void {
    this.#ended = true
    this.#current?.stdout.cutOff()
    this.#current?.stderr.cutOff()
  }
}

/** Shells read a line byte by byte, which is fast enough only for short ones. */
const isShort = (line: string): boolean => line.length < 200 && !/[\n\0]/.test(line)

const nullStream = (): Writable => new Writable({ write: (_chunk, _encoding, done) => done() })

/** One command's part of an output stream, up to a line that begins with the marker. */
class DelimitedOutput {
  readonly content = new PassThrough()
  /** The rest of the marker's line, once all content was read; undefined if the stream ended before it. */
  readonly end: Promise<string | undefined>
  readonly #mark: string
  #buffered = Buffer.alloc(0)
  #markerSuffix: string | undefined

  constructor(mark: string) {
    this.#mark = mark
    this.end = new Promise(resolve => this.content.once('end', () => resolve(this.#markerSuffix)))
  }

  push(chunk: Buffer): void {
    if (this.content.writableEnded) return
    const bytes = Buffer.concat([this.#buffered, chunk])
    const at = bytes.indexOf(this.#mark)
    // Hold back the last bytes of an incomplete line, which may be the beginning of a marker.
    const contentEnd = at >= 0 ? at : Math.max(bytes.lastIndexOf('\n') + 1, bytes.length - this.#mark.length + 1)
    this.content.write(bytes.subarray(0, contentEnd))
    this.#buffered = bytes.subarray(contentEnd)
    const lineEnd = at < 0 ? -1 : this.#buffered.indexOf('\n')
    if (lineEnd < 0) return
    this.#markerSuffix = this.#buffered.toString('latin1', this.#mark.length, lineEnd).trim()
    this.content.end()
  }

  /** The stream has ended. */
  cutOff(): void {
    if (!this.content.writableEnded) this.content.end(this.#buffered)
  }
}

/** The root shells of a connection: one per concurrent command, started when needed. */
export class RootShells {
  readonly #open: (milliseconds: number) => Promise<RunningCommand>
  readonly #createError: (cause: string) => Error
  #shells: readonly RootShell[] = []

  /** `open` starts `rootShellCommand` as root. */
  constructor(open: (milliseconds: number) => Promise<RunningCommand>, broken: (cause: string) => Error) {
    this.#open = open
    this.#createError = broken
  }

  /** Runs a simple command in a free shell, or in a new one, which must start within `milliseconds`. */
  async start(simpleCommand: string, input: Uint8Array | undefined, milliseconds: number): Promise<RunningCommand> {
    const free = this.#shells.find(shell => shell.isFree)
    if (free) return free.start(simpleCommand, input)
    const shell = new RootShell(await this.#open(milliseconds), this.#createError)
    this.#shells = [...this.#shells.filter(({ hasEnded }) => !hasEnded), shell]
    return shell.start(simpleCommand, input)
  }

  /** Closes an idle shell, to make room for another session. */
  closeIdle(): void {
    this.#shells.find(({ isFree }) => isFree)?.close()
    this.#shells = this.#shells.filter(({ hasEnded }) => !hasEnded)
  }
}
