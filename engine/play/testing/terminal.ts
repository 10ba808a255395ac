import { PassThrough } from 'node:stream'
import { vi } from 'vitest'

/** Gives this test a terminal on which each question gets the next answer. Returns the questions as they are asked. */
export function typeAnswers(...answers: readonly string[]): readonly string[] {
  const questions: string[] = []
  const terminal = Object.assign(new PassThrough(), { isTTY: true })
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(terminal as never)
  vi.spyOn(process.stderr, 'write').mockImplementation(chunk => {
    if (!/(\(yes\/no\)|to go on:|Your choice \(1\):) $/.test(String(chunk))) return true
    const answer = answers[questions.length] ?? 'an unexpected question'
    questions.push(String(chunk))
    setImmediate(() => terminal.write(`${answer}\n`))
    return true
  })
  return questions
}
