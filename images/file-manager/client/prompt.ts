import { createInterface, type Interface } from 'node:readline'
import type { ReadStream } from 'node:tty'
import { whyNotName } from '../protocol/messages.ts'
import type { Context } from './commands/command.ts'
import { commands, requireCommand, runCommand } from './commands/index.ts'
import type { Reporter } from './events.ts'
import { type Link, listRemote } from './link.ts'
import { namesIn, pathFrom, statLocal } from './local-files.ts'
import { createTextReporter, type Stream } from './people.ts'
import { exits, problemOf } from './problem.ts'
import { escapeControls, parseWords, quoted, split, type Word } from './words.ts'

const promptText = '> '
const hint = '(Ctrl-C again, Ctrl-D or exit to leave)'

/** An interactive session: one command after the other, until the user leaves. */
export class Prompt {
  readonly report: Reporter
  readonly #input: ReadStream
  readonly #output: Stream
  #lines: string[] = []
  #onInput: (() => void) | undefined
  #reader: Interface | undefined
  #isAtPrompt = false
  #exitCode: number | undefined
  /** Whether the last input was Ctrl-C: another one ends the program. */
  #warned = false
  /** Aborts the running command. */
  #stop: (() => void) | undefined

  constructor(input: ReadStream, output: NodeJS.WriteStream) {
    this.#input = input
    this.#output = output
    const above: Stream = {
      isTTY: true,
      get columns() {
        return output.columns
      },
      write: text => this.#print(text),
    }
    this.report = createTextReporter({
      out: above,
      err: above,
      connection: 'out',
      idle: () => this.#isAtPrompt,
      ask: (question, signal) => this.#ask(question, signal),
    })
  }

  /** Returns the exit status. */
  async run(context: Context): Promise<number> {
    const remote = remoteNames(context.link)
    const names = { local: (start: string) => localNames(context.folder, start), remote }
    const reader = createInterface({
      input: this.#input,
      output: process.stdout,
      prompt: promptText,
      historySize: 1000,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, result: [string[], string]) => void) =>
        void complete(line, names).then(result => done(null, result)),
    })
    this.#reader = reader
    reader.on('line', line => this.#push(line))
    reader.on('SIGINT', () => this.#interrupt(reader))
    reader.on('close', () => this.#leave(exits.done))
    for (;;) {
      const line = await this.#next(reader)
      if (line === undefined) break
      this.#warned = false
      if (await this.#runLine(line, context)) break
    }
    reader.close()
    return this.#exitCode ?? exits.done
  }

  async #runLine(line: string, context: Context): Promise<boolean> {
    let words: readonly Word[]
    try {
      words = parseWords(line)
      if (words[0] !== undefined && requireCommand(words[0].text).name === 'exit') return true
    } catch (error) {
      this.report.emit({ type: 'problem', problem: problemOf(error) })
      return false
    }
    if (words.length > 0) await this.#perform(words, context)
    return false
  }

  /** Leaves raw mode during a command: typed text waits, and Ctrl-C is a signal. */
  async #perform(words: readonly Word[], context: Context): Promise<void> {
    const abort = new AbortController()
    const stop = (): void => {
      this.#warned = true
      abort.abort()
    }
    this.#stop = stop
    this.#reader?.pause()
    this.#input.setRawMode(false)
    process.on('SIGINT', stop)
    const exit = await runCommand(words, { ...context, report: this.report }, abort.signal)
    process.off('SIGINT', stop)
    this.#stop = undefined
    if (exit === exits.interrupted) this.#output.write('Interrupted. Run the same command again to resume.\n')
    this.#input.setRawMode(true)
    this.#reader?.resume()
  }

  /** The next line; undefined at the end of the input. */
  async #next(reader: Interface): Promise<string | undefined> {
    if (this.#lines.length === 0 && this.#exitCode === undefined) {
      this.#isAtPrompt = true
      reader.prompt()
      await new Promise<void>(resolve => {
        this.#onInput = resolve
      })
      this.#isAtPrompt = false
    }
    return this.#lines.shift()
  }

  #push(line: string): void {
    this.#lines.push(line)
    this.#isAtPrompt = false
    this.#onInput?.()
  }

  #leave(exit: number): void {
    if (this.#exitCode !== undefined) return
    // Ctrl-D leaves the cursor behind the prompt.
    if (this.#isAtPrompt) this.#output.write('\n')
    this.#exitCode = exit
    this.#isAtPrompt = false
    this.#onInput?.()
  }

  #interrupt(reader: Interface): void {
    if (this.#stop !== undefined) {
      this.#output.write('\n')
      this.#stop()
      return
    }
    const empty = reader.line === ''
    if (empty && this.#warned) {
      this.#leave(exits.interrupted)
      return
    }
    this.#warned = empty
    // As in a shell: the typed text stays visible and is discarded.
    reader.write(null, { ctrl: true, name: 'e' })
    this.#output.write(empty ? `\n${hint}\n` : '^C\n')
    reader.write(null, { ctrl: true, name: 'u' })
    reader.prompt()
  }

  /** Prints above the line that is being typed, if there is one. */
  #print(text: string): void {
    if (!this.#isAtPrompt) {
      this.#output.write(text)
      return
    }
    this.#output.write(`\r\x1b[J${text}`)
    this.#reader?.prompt(true)
  }

  /** Asks a question during a command. Ctrl-C aborts the command and is not an answer. */
  async #ask(question: string, signal: AbortSignal): Promise<string> {
    this.#input.setRawMode(true)
    this.#reader?.resume()
    const answer = await new Promise<string>(resolve => {
      signal.addEventListener('abort', () => resolve(''), { once: true })
      this.#reader?.question(question, { signal }, resolve)
    })
    this.#reader?.pause()
    this.#input.setRawMode(false)
    return answer
  }
}

/**
 * Runs commands from a pipe, one per line; `#` starts a comment. Runs all, and returns the exit status of the first
 * failure.
 */
export async function runScript(input: NodeJS.ReadableStream, context: Context, signal: AbortSignal): Promise<number> {
  const reader = createInterface({ input, terminal: false })
  signal.addEventListener('abort', () => reader.close())
  let firstFailure: number = exits.done
  let number = 0
  for await (const line of reader) {
    if (signal.aborted) break
    number++
    const place = `line ${number}`
    let words: readonly Word[] = []
    let exit: number = exits.done
    try {
      words = line.trimStart().startsWith('#') ? [] : parseWords(line)
      if (words[0] !== undefined && requireCommand(words[0].text).name === 'exit') break
      exit = await runCommand(words, withLocation(context, place), signal)
    } catch (error) {
      const problem = problemOf(error)
      withLocation(context, place).report.emit({ type: 'problem', problem })
      exit = problem.exit
    }
    if (firstFailure === exits.done) firstFailure = exit
  }
  reader.close()
  return signal.aborted ? exits.interrupted : firstFailure
}

/** Adds the line number to problems. */
function withLocation(context: Context, place: string): Context {
  const { report } = context
  return {
    ...context,
    report: { ...report, emit: event => report.emit('problem' in event ? { ...event, place } : event) },
  }
}

/** Result for readline: completions of the last word, and that word as typed. */
type Completions = [whole: string[], typed: string]

interface Names {
  /** Names that begin with `start`; folders end with a slash. */
  local(start: string): readonly string[]
  remote(): Promise<readonly string[]>
}

/** Time limit for completions, after which the user gets none. */
const completionTimeoutMs = 2_000
/** Time for which a list of the server's files is reused. */
const listCacheTtlMs = 3_000

/** Completes commands first, then the names that the command takes, quoted as necessary. */
async function complete(line: string, names: Names): Promise<Completions> {
  const { words, open } = split(line)
  const before = open === undefined || open.quote !== '' ? words : words.slice(0, -1)
  const { quote = '', raw = '', text = '' } = open ?? {}
  const openingQuote = quote !== '' && raw.startsWith(quote) ? quote : ''
  // With quotes in the middle of a word, its completion could not be quoted correctly.
  if (
    (openingQuote === '' && raw !== quoted(text)) ||
    (openingQuote !== '' && raw.slice(1) !== quoted(text, openingQuote))
  )
    return [[], raw]
  const found = await candidates(before[0]?.text, text, names)
  const whole = found.map(
    name => openingQuote + quoted(name, openingQuote) + (name.endsWith('/') ? '' : `${openingQuote} `),
  )
  return [whole, raw]
}

async function candidates(command: string | undefined, start: string, names: Names): Promise<readonly string[]> {
  const known = commands.map(({ name }) => name)
  const completes = command === undefined ? 'commands' : commands.find(({ name }) => name === command)?.completes
  if (completes === 'local') return names.local(start)
  const all = completes === 'commands' ? known : completes === 'remote' ? await names.remote() : []
  return all.filter(name => name.startsWith(start))
}

/** Local names that begin with `start`. Omits names with control characters, and hidden ones until a dot is typed. */
function localNames(folder: string, start: string): readonly string[] {
  const path = start.slice(0, start.lastIndexOf('/') + 1)
  const begin = start.slice(path.length)
  return namesIn(pathFrom(folder, path || '.'))
    .filter(name => name.startsWith(begin) && (begin !== '' || !name.startsWith('.')) && escapeControls(name) === name)
    .map(name => path + name + (statLocal(folder, path + name)?.isDirectory() ? '/' : ''))
}

/** Lists the server's files, with a short cache. Empty if the request fails. */
function remoteNames(link: Link): () => Promise<readonly string[]> {
  let known: { readonly at: number; readonly names: readonly string[] } | undefined
  return async () => {
    if (known !== undefined && performance.now() - known.at < listCacheTtlMs) return known.names
    const signal = AbortSignal.timeout(completionTimeoutMs)
    try {
      const files = await listRemote(await link.session(signal), signal)
      known = {
        at: performance.now(),
        names: files.map(({ name }) => name).filter(name => whyNotName(name) === undefined),
      }
      return known.names
    } catch {
      return [] // the next command will say why
    }
  }
}
