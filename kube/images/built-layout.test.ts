import { expect, test } from 'vitest'
import { streamContains, withoutArgs } from './built-layout.ts'

test('our variables leave the history, and those of the Dockerfile stay', () => {
  const names = ['APT_CONFIG', 'GOENV']
  for (const [command, cleaned] of [
    ['|2 APT_CONFIG=/media/apt.conf GOENV=/media/go.env /bin/sh -c make a', '/bin/sh -c make a'],
    ['|2 APT_CONFIG=/media/apt.conf V=1 /bin/sh -c make GOENV=x', '|1 V=1 /bin/sh -c make GOENV=x'],
    ['/bin/sh -c #(nop) ARG APT_CONFIG GOENV', '/bin/sh -c #(nop) ARG'],
    ['/bin/sh -c a | b', '/bin/sh -c a | b'],
  ] as const)
    expect(withoutArgs(command, names)).toBe(cleaned)
})

test('finds a text that is split between two parts of a stream', async () => {
  const parts = async function* () {
    for (const part of ['xx open-', 'ses', 'ame xx']) yield Buffer.from(part)
  }
  expect(await streamContains(parts(), ['nothing', 'open-sesame'])).toBe(true)
  expect(await streamContains(parts(), ['open sesame'])).toBe(false)
})
