/** Runs `init` on a real terminal. Needs `script`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { stripVTControlCharacters } from 'node:util'
import { quote } from '../../engine/shell/quote.ts'

const prompt = 'Your choice (1): '

/** `answer` gets each question, with its lines as they are on the screen, and returns the keys to press. */
export async function answerOnTerminal(
  command: readonly string[],
  options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv },
  answer: (question: string) => string,
) {
  const script = `stty cols 2000; exec ${command.map(quote).join(' ')}`
  const terminal = spawn('script', ['-qec', script, '/dev/null'], { ...options, timeout: 120_000 })
  const questions: string[] = []
  let output = ''
  let answered = 0
  const readScreen = () => stripVTControlCharacters(output).replaceAll('\r', '')
  terminal.stdout.setEncoding('utf8').on('data', text => {
    output += text
    const screen = readScreen()
    if (screen.length === answered || !screen.endsWith(prompt)) return
    const question = screen.slice(answered)
    answered = screen.length
    questions.push(question)
    terminal.stdin.write(answer(question))
  })
  const [exit] = await once(terminal, 'close')
  return { exit: exit as number | null, questions, screen: readScreen() }
}
