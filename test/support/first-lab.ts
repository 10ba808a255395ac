/** A chapter as a test: the commands of a section, each with the output that the page shows. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { project } from './run-playbook.ts'

interface Example {
  readonly command: string
  readonly shown: string
}

export function readSection(number: number, page = 'getting-started.md'): readonly Example[] {
  const sections = readFileSync(join(project, 'docs', page), 'utf8').split(/^## /m)
  const section = sections.find(text => text.startsWith(`${number}. `)) ?? ''
  const examples = [...section.matchAll(/^\$ (.*)\n((?:(?!\$ |```).*\n)*)/gm)]
  expect(examples, `commands of section ${number}`).not.toEqual([])
  return examples.map(([, command = '', shown = '']) => ({ command, shown }))
}

/** Without what differs between runs: ages, the time of a run or a change, and the width of columns. */
const normalize = (text: string): readonly string[] =>
  text.split('\n').map(line =>
    line
      .replace(/ \([\d.]+ (s|min).*\)$| {2}[\d.]+ s$| \.\.\.$/, '')
      .replace(/\b(\d+[hms])+\b/, 'AGE')
      .replace(/ +/g, ' ')
      .trim(),
  )

export function expectShown({ command, shown }: Example, output: string): void {
  const printed = ['', '...', ...normalize(output)]
  const missing = normalize(shown).filter(line => !printed.includes(line))
  expect.soft(missing, `lines that ${command} did not print:\n${output}\n`).toEqual([])
}
