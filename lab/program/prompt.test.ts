import { PassThrough } from 'node:stream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { promptUser } from '../../engine/play/consent/prompt.ts'
import { typeAnswers } from '../../engine/play/testing/terminal.ts'
import { createTerminal } from '../../engine/report/terminal.ts'

it('paints nothing over an open question, and keeps the lines of other hosts for later', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'clearTimeout', 'clearInterval'] })
  typeAnswers('no')
  const screen = new PassThrough({ encoding: 'utf8' })
  const terminal = createTerminal(screen, () => ['a live line'])
  terminal.print(['before'])
  const answer = promptUser('Continue? (yes/no) ', new AbortController().signal)
  terminal.print(['meanwhile'])
  vi.advanceTimersByTime(5000)
  expect(screen.read()).toBe('before\n')
  await answer
  vi.advanceTimersByTime(1000)
  expect(screen.read()).toMatch(/^meanwhile\n.*a live line/s)
  terminal.finish()
})

it("wraps a question at the terminal's width", async () => {
  const questions = typeAnswers('no')
  const { isTTY, columns } = process.stderr
  onTestFinished(() => void Object.assign(process.stderr, { isTTY, columns }))
  Object.assign(process.stderr, { isTTY: true, columns: 30 })
  await promptUser(
    '  nfs: its disk, with the volume of claim shop/db\nContinue? (yes/no) ',
    new AbortController().signal,
  )
  expect(questions).toEqual(['  nfs: its disk, with the\n    volume of claim shop/db\nContinue? (yes/no) '])
})
