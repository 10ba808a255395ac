import type { Reporter } from '../events.ts'
import type { Link } from '../link.ts'
import { type Problem, usageProblem } from '../problem.ts'
import type { InterruptedUploads } from '../upload.ts'
import type { Word } from '../words.ts'

/** Context of a command. */
export interface Context {
  readonly link: Link
  readonly report: Reporter
  /** Uploads that ended without a response. */
  readonly cutOff: InterruptedUploads
  /** See `Identity`. */
  readonly nonce: string
  /** Folder for relative local names and for downloads. */
  readonly folder: string
  /** From the command line: downloads may overwrite existing files. */
  readonly force: boolean
}

export interface Command {
  readonly name: string
  /** Arguments after the name, as in `help`. */
  readonly usage: string
  readonly summary: string
  readonly examples: readonly string[]
  /** What Tab completes in the command's arguments. */
  readonly completes: 'local' | 'remote' | 'commands' | 'nothing'
  /** Returns the command's exit status. Errors are converted to a `Problem`. */
  run(words: readonly Word[], context: Context, signal: AbortSignal): Promise<number>
}

/** Separates options, which may be anywhere before `--`, from other words. Throws on unknown options. */
export function splitOptions(
  words: readonly Word[],
  known: readonly string[],
): { readonly options: ReadonlySet<string>; readonly rest: readonly Word[] } {
  const end = words.findIndex(({ text }) => text === '--')
  const before = end < 0 ? words : words.slice(0, end)
  const isOption = ({ text }: Word): boolean => /^-./.test(text)
  const options = before.filter(isOption).map(({ text }) => text)
  const unknown = options.find(option => !known.includes(option))
  if (unknown !== undefined) throw unknownOption(unknown, known)
  return {
    options: new Set(options),
    rest: [...before.filter(word => !isOption(word)), ...(end < 0 ? [] : words.slice(end + 1))],
  }
}

function unknownOption(option: string, known: readonly string[]): Problem {
  const hint = known.length === 0 ? 'It takes no options.' : `It takes ${known.join(', ')}.`
  return usageProblem(`this command has no option ${option}`, `${hint} For a file with this name, use ./${option}`)
}
