import { exits, problemOf, usageProblem } from '../problem.ts'
import type { Word } from '../words.ts'
import type { Command, Context } from './command.ts'
import { download } from './download.ts'
import { lls, ls } from './ls.ts'
import { upload } from './upload.ts'

const help: Command = {
  name: 'help',
  usage: '[COMMAND]',
  summary: 'shows the commands, or how one of them is used',
  examples: ['help', 'help upload'],
  completes: 'commands',
  async run([word], { report }) {
    const topic = word === undefined ? undefined : requireCommand(word.text)
    for (const text of topic === undefined ? overview() : [titleOf(topic), ...topic.examples.map(line => `  ${line}`)])
      report.emit({ type: 'note', text })
    return exits.done
  },
}

/** Does nothing itself: the prompt and the script runner stop when they see this command. */
const exit: Command = {
  name: 'exit',
  usage: '',
  summary: 'closes the connection and ends the program, as Ctrl-D does',
  examples: ['exit'],
  completes: 'nothing',
  run: async () => exits.done,
}

export const commands: readonly Command[] = [ls, lls, upload, download, help, exit]

/** Names of the same commands in other programs. */
const suggestions: Readonly<Record<string, string>> = {
  put: 'upload',
  send: 'upload',
  push: 'upload',
  get: 'download',
  fetch: 'download',
  pull: 'download',
  dir: 'ls',
  list: 'lls',
  rls: 'lls',
  quit: 'exit',
  bye: 'exit',
  q: 'exit',
  logout: 'exit',
  '?': 'help',
  h: 'help',
}

/** Throws a `Problem` with the names of the commands. */
export function requireCommand(name: string): Command {
  const found = commands.find(command => command.name === name)
  if (found !== undefined) return found
  const [similar] = commands.filter(command => command.name === (suggestions[name.toLowerCase()] ?? name.toLowerCase()))
  const next =
    similar === undefined
      ? `Commands: ${commands.map(command => command.name).join(', ')}.`
      : `${similar.name} ${similar.summary}.`
  throw usageProblem(`there is no command ${name}`, next)
}

/** Runs a command and returns its exit status. Reports problems instead of throwing. */
export async function runCommand(words: readonly Word[], context: Context, signal: AbortSignal): Promise<number> {
  const [first, ...rest] = words
  if (first === undefined) return exits.done
  try {
    return await requireCommand(first.text).run(rest, context, signal)
  } catch (thrown) {
    const problem = problemOf(thrown)
    if (problem.exit !== exits.interrupted) context.report.emit({ type: 'problem', problem })
    return problem.exit
  }
}

const titleOf = ({ name, usage, summary }: Command): string => `${`${name} ${usage}`.trim()}: ${summary}. For example:`

function* overview(): Generator<string> {
  const calls = commands.map(({ name, usage }) => `${name} ${usage}`.trim())
  const widest = Math.max(...calls.map(call => call.length))
  for (const [index, { summary }] of commands.entries()) yield `  ${(calls[index] ?? '').padEnd(widest)}  ${summary}`
  yield 'Patterns and quotes are as in a shell: upload "two words.txt". Tab completes.'
  yield 'Ctrl-C ends a transfer; the same command goes on with it later.'
}
