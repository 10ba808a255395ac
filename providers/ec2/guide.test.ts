import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { actionOf, calls } from './api.ts'

const guide = await readFile(new URL('../../docs/guides/ec2.md', import.meta.url), 'utf8')
const actions: readonly string[] = calls.map(actionOf).sort()

test('the guide lists every permission that a lab needs', () => {
  const section = guide.slice(guide.indexOf('## Permissions'), guide.indexOf('```json'))
  const listed = [...section.matchAll(/`([A-Z]\w+)`/g)].map(([, name]) => name)
  // Calls that a section mentions as alternatives appear a second time.
  expect([...new Set(listed)].filter(name => name !== 'DryRun').sort()).toEqual(actions)
})

interface Statement {
  readonly Sid: string
  readonly Action: readonly string[]
  readonly Condition?: unknown
}

test('its policy permits the same calls, each once, and removal of tagged things only', () => {
  const [, text = ''] = /```json\n([\s\S]*?)```/.exec(guide) ?? []
  const { Statement: statements } = JSON.parse(text) as { readonly Statement: readonly Statement[] }
  expect(statements.flatMap(({ Action }) => Action).sort()).toEqual(actions.map(action => `ec2:${action}`))
  const ending = actions.filter(action => /^(Delete|Stop|Terminate)/.test(action) && action !== 'DeleteTags')
  const marked = statements.filter(({ Condition }) => Condition !== undefined)
  expect(marked.flatMap(({ Action }) => Action).sort()).toEqual(ending.map(action => `ec2:${action}`))
  // The second list has exactly the permission that can be left out.
  const own = /For a network of the lab's own these, too:\n(.*)/.exec(guide)?.[1]?.match(/[A-Z]\w+/g) ?? []
  const network = statements.find(({ Sid }) => Sid === 'NetworkOfTheLab')?.Action ?? []
  expect(network).toEqual(own.filter(action => !ending.includes(action)).map(action => `ec2:${action}`))
})
