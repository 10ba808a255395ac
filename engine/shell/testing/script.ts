/** A word of a script. */
export interface Word {
  readonly source: string
  /** Its value, if it contains no expansion. */
  readonly text?: string
  /** The literal beginning of its value. */
  readonly head: string
}

/** The script is not in the supported subset of POSIX sh: it has a mistake, or a form that shells read differently. */
export class ScriptError extends Error {}

/** Reads words and their nested parts. The grammar is in `ScriptParser`, which is called for command substitutions. */
abstract class ScriptReader {
  readonly source: string
  at = 0

  constructor(source: string) {
    this.source = source
  }

  /** Reads commands up to, but not including, the closing `)`, or to the end of the text. */
  protected abstract substitution(): void
  /** Parses the text between backquotes. */
  protected abstract nested(source: string): void

  fail(what: string): never {
    throw new ScriptError(`${what} at line ${this.source.slice(0, this.at).split('\n').length}`)
  }

  lookingAt(text: string): boolean {
    return this.source.startsWith(text, this.at)
  }

  take(text: string): boolean {
    if (!this.lookingAt(text)) return false
    this.at += text.length
    return true
  }

  expect(text: string): void {
    if (!this.take(text)) this.fail(`a missing ${JSON.stringify(text)}`)
  }

  /** Returns the match of a sticky pattern and advances past it. */
  match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at
    const found = pattern.exec(this.source)?.[0]
    this.at += found?.length ?? 0
    return found
  }

  /** Skips blanks, continued lines and a comment. */
  skipBlanks(): void {
    this.match(/(?:[ \t\r]|\\\n)*(?:#[^\n]*)?/y)
  }

  /** Reads a word; undefined if there is none. */
  word(): Word | undefined {
    const start = this.at
    const value = new WordValue()
    while (this.at < this.source.length) {
      const plain = this.match(/[^\s;&|()<>'"$`\\*?[~{]+/y)
      if (plain !== undefined) value.literal(plain)
      else if (/[\s;&|()<>]/.test(this.source.charAt(this.at))) break
      else this.#piece(value)
    }
    if (this.at === start) return undefined
    const source = this.source.slice(start, this.at)
    return { source, head: value.head, ...(value.dynamic ? {} : { text: value.head }) }
  }

  #piece(value: WordValue): void {
    const char = this.source.charAt(this.at++)
    if (char === '\\') {
      const next = this.source.charAt(this.at++)
      if (next !== '\n') value.literal(next)
    } else if (char === "'") {
      value.literal(this.match(/[^']*/y) ?? '')
      this.expect("'")
    } else if (char === '"') this.#doubleQuoted(value)
    else if (char === '$' || char === '`') this.#expansion(char, value, false)
    else if (char === '[' && !/^[^\s;&|()<>]*\]/.test(this.source.slice(this.at, this.at + 200))) value.literal(char)
    else if (char === '{' && !/^[^\s;&|()<>]*\}/.test(this.source.slice(this.at, this.at + 200))) value.literal(char)
    else if (char === '{' && this.take('}')) value.literal('{}')
    else value.unknown() // a pattern, a home folder, or bash's braces
  }

  #doubleQuoted(value: WordValue): void {
    while (!this.take('"')) {
      if (this.at >= this.source.length) this.fail('an unterminated double quote')
      const char = this.source.charAt(this.at++)
      if (char === '$' || char === '`') this.#expansion(char, value, true)
      else if (char !== '\\') value.literal(char)
      else {
        const next = this.source.charAt(this.at++)
        if (next !== '\n') value.literal('$`"\\'.includes(next) ? next : `\\${next}`)
      }
    }
  }

  #expansion(char: string, value: WordValue, quoted: boolean): void {
    if (char === '`') {
      const text = this.match(/(?:[^`\\]|\\[\s\S])*/y) ?? ''
      this.expect('`')
      this.nested(text.replace(/\\([$`\\])/g, '$1'))
    } else if (this.take('((')) this.#arithmetic()
    else if (this.take('(')) {
      this.substitution()
      this.expect(')')
    } else if (this.take('{')) this.#parameter(quoted)
    else if (!quoted && /['"]/.test(this.source.charAt(this.at))) this.fail("$'...', which shells read differently,")
    else if (this.match(/[A-Za-z_][A-Za-z0-9_]*|[0-9@*#?$!-]/y) === undefined) {
      value.literal('$')
      return
    }
    value.unknown()
  }

  #arithmetic(): void {
    for (let depth = 0; depth > 0 || !this.take('))');) {
      if (this.at >= this.source.length) this.fail('an unterminated arithmetic expansion')
      const char = this.source.charAt(this.at++)
      if (char === '(') depth++
      else if (char === ')' && --depth < 0) this.fail('$((, which shells read differently,')
      else if (char === '$' || char === '`') this.#expansion(char, new WordValue(), true)
    }
  }

  #parameter(quoted: boolean): void {
    while (!this.take('}')) {
      if (this.at >= this.source.length) this.fail('an unterminated parameter expansion')
      const char = this.source.charAt(this.at++)
      if (char === '\\') this.at++
      else if (char === "'" && !quoted) {
        this.match(/[^']*/y)
        this.expect("'")
      } else if (char === '"') this.#doubleQuoted(new WordValue())
      else if (char === '$' || char === '`') this.#expansion(char, new WordValue(), quoted)
    }
  }
}

class WordValue {
  head = ''
  dynamic = false

  literal(text: string): void {
    if (!this.dynamic) this.head += text
  }

  unknown(): void {
    this.dynamic = true
  }
}

interface Redirect {
  /** `>`, `>>`, `<`, `>&` ... */
  readonly operator: string
  readonly target: Word
}

/** A simple command anywhere in the script: in a loop, a function, a substitution within a word. */
export interface SimpleCommand {
  readonly assignments: readonly { readonly name: string; readonly value: Word }[]
  readonly words: readonly Word[]
  /** Redirections of compound commands are in a command without words. */
  readonly redirects: readonly Redirect[]
}

interface Script {
  readonly commands: readonly SimpleCommand[]
  readonly functions: ReadonlySet<string>
  /** The script contains a `&`: a process may continue after its end. */
  readonly background: boolean
}

/**
 * Returns every command that a POSIX script could run, in no particular order. Throws `ScriptError` if it cannot parse
 * the script.
 */
export function parseScript(source: string): Script {
  const found = { commands: [], functions: new Set<string>(), background: false }
  new ScriptParser(source, found).parseAll()
  return found
}

interface Findings {
  readonly commands: SimpleCommand[]
  readonly functions: Set<string>
  background: boolean
}

const closers = new Set(['then', 'else', 'elif', 'fi', 'do', 'done', 'esac', '}'])
const name = /[A-Za-z_][A-Za-z0-9_]*/y
const noWord: Word = { source: '', text: '', head: '' }

class ScriptParser extends ScriptReader {
  readonly #found: Findings

  constructor(source: string, found: Findings) {
    super(source)
    this.#found = found
  }

  parseAll(): void {
    this.#list()
    if (this.at < this.source.length)
      this.fail(`an unexpected ${JSON.stringify(this.source.slice(this.at, this.at + 10))}`)
  }

  protected substitution(): void {
    this.#list()
  }

  protected nested(source: string): void {
    new ScriptParser(source, this.#found).parseAll()
  }

  /** Reads commands up to a word or character that closes the enclosing construct. */
  #list(): void {
    for (;;) {
      this.#skipLines()
      if (this.#atEnd() || closers.has(this.#peekWord())) return
      this.#pipeline()
      this.skipBlanks()
      if (this.#atEnd()) return
      if (this.take('&&') || this.take('||') || this.take(';') || this.take('\n')) continue
      if (!this.take('&')) this.fail('commands without a separator')
      this.#found.background = true
    }
  }

  #atEnd(): boolean {
    return this.at >= this.source.length || this.lookingAt(')') || this.lookingAt(';;')
  }

  #skipLines(): void {
    do this.skipBlanks()
    while (this.take('\n'))
  }

  /** The next bare word, which is reserved only if no part of it is quoted. */
  #peekWord(): string {
    return /^[a-z!{}]+(?![^\s;&|()<>])/.exec(this.source.slice(this.at, this.at + 8))?.[0] ?? ''
  }

  #takeWord(word: string): boolean {
    this.skipBlanks()
    return this.#peekWord() === word && this.take(word)
  }

  #needWord(word: string): void {
    this.#skipLines()
    if (!this.#takeWord(word)) this.fail(`a missing ${word}`)
  }

  #pipeline(): void {
    this.#takeWord('!')
    do {
      this.#skipLines()
      this.#command()
      this.skipBlanks()
    } while (!this.lookingAt('||') && this.take('|'))
  }

  #command(): void {
    if (this.take('(')) {
      this.#list()
      this.expect(')')
    } else if (this.#takeWord('{')) {
      this.#list()
      this.#needWord('}')
    } else if (this.#takeWord('if')) this.#if()
    else if (this.#takeWord('while') || this.#takeWord('until')) {
      this.#list()
      this.#body()
    } else if (this.#takeWord('for')) this.#for()
    else if (this.#takeWord('case')) this.#case()
    else {
      this.#simple()
      return
    }
    const redirects = this.#redirects()
    if (redirects.length > 0) this.#found.commands.push({ assignments: [], words: [], redirects })
  }

  #if(): void {
    do {
      this.#list()
      this.#needWord('then')
      this.#list()
    } while (this.#takeWord('elif'))
    if (this.#takeWord('else')) this.#list()
    this.#needWord('fi')
  }

  #body(): void {
    this.#needWord('do')
    this.#list()
    this.#needWord('done')
  }

  #for(): void {
    this.skipBlanks()
    const variable = this.match(name) ?? this.fail('a for without a variable')
    this.#found.commands.push({ assignments: [{ name: variable, value: noWord }], words: [], redirects: [] })
    this.#skipLines()
    if (this.#takeWord('in')) while (this.#nextWord());
    this.skipBlanks()
    this.take(';')
    this.#body()
  }

  #case(): void {
    this.#nextWord() ?? this.fail('a case without a word')
    this.#needWord('in')
    for (this.#skipLines(); !this.#takeWord('esac'); this.#skipLines()) {
      this.take('(')
      do if (!this.#nextWord()) this.fail('a case without a pattern')
      while (this.#takeSign('|'))
      this.expect(')')
      this.#list()
      this.take(';;')
    }
  }

  #takeSign(sign: string): boolean {
    this.skipBlanks()
    return this.take(sign)
  }

  #nextWord(): Word | undefined {
    this.skipBlanks()
    return this.word()
  }

  #simple(): void {
    const assignments: { name: string; value: Word }[] = []
    const words: Word[] = []
    const redirects: Redirect[] = []
    for (;;) {
      redirects.push(...this.#redirects())
      const assigned = words.length === 0 ? this.match(/[A-Za-z_][A-Za-z0-9_]*=/y) : undefined
      if (assigned !== undefined) {
        assignments.push({ name: assigned.slice(0, -1), value: this.word() ?? noWord })
        continue
      }
      const word = this.word()
      if (!word) break
      words.push(word)
      if (words.length > 1 || this.match(/[ \t]*\([ \t]*\)/y) === undefined) continue
      this.#function(word)
      return
    }
    if (words.length + assignments.length + redirects.length === 0) this.fail('a missing command')
    this.#found.commands.push({ assignments, words, redirects })
  }

  #function({ text }: Word): void {
    if (text === undefined || !/^[A-Za-z_][A-Za-z0-9_]*$/.test(text)) this.fail('a function without a plain name')
    this.#found.functions.add(text)
    this.#skipLines()
    this.#command()
  }

  #redirects(): readonly Redirect[] {
    const redirects: Redirect[] = []
    for (;;) {
      this.skipBlanks()
      const operator = this.match(/[0-9]*(?:<<-?|<&|<>|>>|>&|>\||<|>)/y)?.replace(/^[0-9]+/, '')
      if (operator === undefined) return redirects
      if (operator.startsWith('<<')) this.fail('a here-document')
      redirects.push({ operator, target: this.#nextWord() ?? this.fail(`a ${operator} without a target`) })
    }
  }
}
