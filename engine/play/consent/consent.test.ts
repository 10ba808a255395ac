import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, test } from 'vitest'
import { sh } from '../../shell/sh.ts'
import { needs } from '../../testing/needs.ts'
import { typeAnswers } from '../testing/terminal.ts'
import { confirm, requireConsent } from './consent.ts'

test.each([
  // The answers in a script: without flags, with --yes, with --check.
  ['loss', ['cannot-ask', true, true]],
  ['money', ['cannot-ask', true, true]],
  ['harmless', [true, true, true]],
  ['optional', [false, true, true]],
  ['offer', [false, false, false]],
  ['which-lab', [false, false, false]],
] as const)('without a terminal, a question of the topic %s gets %j', async (about, expected) => {
  const answers = [{}, { yes: true }, { check: true }].map(options =>
    confirm({ options }, { about }).catch(error => error.failure.code),
  )
  expect(await Promise.all(answers)).toEqual(expected)
})

test.each(['loss', 'money', 'harmless', 'optional', 'offer', 'which-lab'] as const)(
  'on a terminal, the user answers a question of the topic %s',
  async about => {
    const questions = typeAnswers(' Y ', '')
    const ask = () => confirm({ options: {} }, { about, text: 'It rains.', prompt: 'Go out?' })
    expect([await ask(), await ask()]).toEqual([true, false])
    expect(questions).toEqual(Array(2).fill('It rains.\nGo out? (yes/no) '))
  },
)

test('--yes does not say which lab is meant', async () => {
  typeAnswers('no')
  expect(await confirm({ options: { yes: true } }, { about: 'which-lab' })).toBe(false)
})

test("a yes does not stand for the lab's name", async () => {
  typeAnswers('yes', 'shop')
  const ask = () => requireConsent({ options: {} }, { about: 'loss', labName: 'shop' }, { message: 'Kept' })
  await expect(ask()).rejects.toMatchObject({ exit: 64, failure: { code: 'not-confirmed', message: 'Kept' } })
  await expect(ask()).resolves.toBeUndefined()
})

test('a refusal has the whole question, and the way on', async () => {
  const text = 'This deletes:\n  the volume'
  await expect(confirm({ options: {} }, { about: 'loss', text })).rejects.toMatchObject({
    exit: 64,
    failure: { cause: text, next: 'To go on, give --yes.' },
  })
})

test.runIf(needs('linux', 'script'))('a question reaches the terminal although stderr is redirected', async context => {
  const program = `import { confirm } from '${new URL('./consent.ts', import.meta.url)}'
process.exitCode = (await confirm({ options: {} }, { about: 'loss' })) ? 0 : 1`
  const command = sh`${process.execPath} --input-type=module -e ${program} 2>/dev/null`
  const terminal = spawn('script', ['-qec', `${command}`, '/dev/null'], { signal: context.signal })
  terminal.stdout.on('data', chunk => String(chunk).includes('Continue?') && terminal.stdin.write('yes\n'))
  expect(await once(terminal, 'exit')).toEqual([0, null])
})
