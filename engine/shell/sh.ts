import { quote } from './quote.ts'
import { Secret } from './secret.ts'

/** Trusted shell text that is inserted unquoted. */
class Raw {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** Marks a trusted fragment, e.g. the result of another `sh`, so that it is not quoted. */
export const raw = (text: string): Raw => new Raw(text)

type ShValue = string | number | Raw | readonly (string | number)[]

/**
 * POSIX sh in which every `${...}` is one quoted word, and an array as many words as it has items (none if empty).
 *
 * The text is used unchanged, backslashes included: `printf '%s\n'` means the same as in a script. Only `\${` and `` \`
 * `` lose theirs, which JavaScript requires: write `\${name:-}` for the shell's own expansion.
 *
 * Throws `TypeError` for a value inside quotes, where its own quotes would end the surrounding ones; for one next to a
 * redirection, where a number is a descriptor; and for a `Secret`, because commands are public: pass it through stdin.
 */
export function sh(strings: TemplateStringsArray, ...values: readonly ShValue[]): string {
  const state = new QuoteState()
  let script = ''
  strings.raw.forEach((part, index) => {
    const text = part.replaceAll('\\${', '${').replaceAll('\\`', '`')
    state.read(text)
    if (index > 0 && /^[<>]/.test(text))
      throw new TypeError(`an interpolated value is directly before ${text.charAt(0)}: separate them by a space`)
    script += text
    if (index < values.length) script += render(values[index] as ShValue, state, script)
  })
  return script
}

function render(value: ShValue, state: QuoteState, before: string): string {
  if (value instanceof Raw) {
    state.read(value.text)
    return value.text
  }
  if (state.quoted) throw new TypeError(`an interpolated value must not be inside quotes, after: ${before.slice(-60)}`)
  const words = Array.isArray(value) ? value : [value]
  state.read('x')
  return words.map(word).join(' ')
}

function word(value: unknown): string {
  if (value instanceof Secret) throw new TypeError('a secret must not be part of a command: pass it through stdin')
  if (typeof value === 'number' && Number.isFinite(value)) return String(value)
  if (typeof value === 'string') return quote(value)
  throw new TypeError(`not a shell word: ${String(value)}`)
}

type Context = 'command' | 'single' | 'double' | 'parameter' | 'backquote' | 'comment'

/**
 * Tracks whether the end of a growing shell text is inside quotes. A command substitution inside double quotes starts
 * its own context, so `"$(cat ` is not quoted. Does not support here-documents.
 */
class QuoteState {
  readonly #stack: Context[] = ['command']
  #previous = ' '

  get quoted(): boolean {
    const context = this.#stack.at(-1)
    if (context === 'parameter') return this.#stack.includes('double')
    return context === 'single' || context === 'double' || context === 'comment'
  }

  read(text: string): void {
    for (let at = 0; at < text.length; at++) {
      const pair = text.slice(at, at + 2)
      const taken = this.#step(text.charAt(at), pair)
      at += taken - 1
      this.#previous = text.charAt(at)
    }
  }

  /** Returns the number of characters that were read. */
  #step(char: string, pair: string): number {
    const context = this.#stack.at(-1)
    if (context === 'single') return this.#endAt("'", char)
    if (context === 'comment') return this.#endAt('\n', char)
    if (char === '\\') return pair.length
    if (pair === '$(') return this.#push('command', 2)
    if (pair === '${') return this.#push('parameter', 2)
    if (char === '`') return context === 'backquote' ? this.#endAt('`', char) : this.#push('backquote', 1)
    if (context === 'double') return char === '"' ? this.#endAt('"', char) : 1
    if (context === 'parameter' && char === '}') return this.#endAt('}', char)
    if (char === '"') return this.#push('double', 1)
    if (char === "'" && !this.quoted) return this.#push('single', 1)
    if (char === '#' && context !== 'parameter' && /[\s;&|()]/.test(this.#previous)) return this.#push('comment', 1)
    if (context === 'command' && char === '(') return this.#push('command', 1)
    if (context === 'command' && char === ')' && this.#stack.length > 1) return this.#endAt(')', char)
    return 1
  }

  #push(context: Context, taken: number): number {
    this.#stack.push(context)
    return taken
  }

  #endAt(end: string, char: string): number {
    if (char === end) this.#stack.pop()
    return 1
  }
}
