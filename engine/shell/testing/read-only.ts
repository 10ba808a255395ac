import { readOnlyCommands, unsafeVariables, wrapperCommands } from './read-only-commands.ts'
import { parseScript, ScriptError, type SimpleCommand, type Word } from './script.ts'

const isScriptByStdin = (command: string): boolean => /^sh -[a-z]*s$/.test(command)

/** Returns why a command, with the script on its stdin, may change something; undefined if it only reads. */
export function whyNotReadOnly(command: string, stdin?: string | Uint8Array): string | undefined {
  const script = isScriptByStdin(command) ? Buffer.from(stdin ?? '').toString('utf8') : command
  try {
    return problemOf(script)
  } catch (error) {
    if (error instanceof ScriptError) return `it contains ${error.message}`
    throw error
  }
}

function problemOf(source: string): string | undefined {
  const { commands, functions, background } = parseScript(source)
  if (background) return 'it starts a background process with &'
  for (const command of commands) {
    const problem = problemOfCommand(command, functions)
    if (problem !== undefined) return problem
  }
  return undefined
}

function problemOfCommand(command: SimpleCommand, functions: ReadonlySet<string>): string | undefined {
  const written = command.redirects.find(redirect => !isHarmless(redirect.operator, redirect.target))
  if (written) return `it writes with ${written.operator}${written.target.source}`
  const unsafeAssignment = command.assignments.find(({ name }) => unsafeVariables.test(name))
  if (unsafeAssignment) return `it sets ${unsafeAssignment.name}, which changes what commands mean`
  return problemOfWords(command.words, functions)
}

const isHarmless = (operator: string, target: Word): boolean =>
  operator === '<' || target.text === '/dev/null' || (operator.endsWith('&') && /^([0-9]+|-)$/.test(target.text ?? ''))

function problemOfWords(words: readonly Word[], functions: ReadonlySet<string>): string | undefined {
  const [head, ...args] = words
  if (!head) return undefined
  const name = head.text
  if (name === undefined) return `the command ${head.source} is known only when it runs`
  if (functions.has(name)) return undefined
  if (args.length === 1 && args[0]?.text === '--version') return undefined
  const unwrap = wrapperCommands.get(name)
  if (unwrap) {
    const inner = unwrap(args)
    if (inner === undefined)
      return `the command that ${[name, ...args.map(arg => arg.source)].join(' ')} runs cannot be determined`
    return 'script' in inner ? problemOf(inner.script) : problemOfWords(inner.words, functions)
  }
  const isReadOnly = readOnlyCommands.get(name)
  if (!isReadOnly) return `${name} is not known to be read-only`
  return isReadOnly(args) ? undefined : `${[name, ...args.map(arg => arg.source)].join(' ')} may change something`
}
