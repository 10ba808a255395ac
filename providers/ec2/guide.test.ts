import { readFile } from 'node:fs/promises'
import { expect, test } from 'vitest'
import { actionOf, calls } from './api.ts'

const guide = await readFile(new URL('../../docs/guides/ec2.md', import.meta.url), 'utf8')
const actions: readonly string[] = calls.map(actionOf).sort()

interface Statement {
  readonly Sid: string
  readonly Action: readonly string[]
  readonly Condition?: unknown
}

test("the guide's policy permits each call of a lab once, and removal of tagged things only", () => {
  const [, text = ''] = /```json\n([\s\S]*?)```/.exec(guide) ?? []
  const { Statement: statements } = JSON.parse(text) as { readonly Statement: readonly Statement[] }
  expect(statements.flatMap(({ Action }) => Action).sort()).toEqual(actions.map(action => `ec2:${action}`))
  const ending = actions.filter(action => /^(Delete|Stop|Terminate)/.test(action) && action !== 'DeleteTags')
  const marked = statements.filter(({ Condition }) => Condition !== undefined)
  expect(marked.flatMap(({ Action }) => Action).sort()).toEqual(ending.map(action => `ec2:${action}`))
  // A lab without a network of its own can do without the second statement.
  const network = statements.find(({ Sid }) => Sid === 'NetworkOfTheLab')?.Action ?? []
  expect(network).toContain('ec2:CreateVpc')
  expect(network.filter(action => !/Vpc|Subnet|Gateway|Route|Offerings/.test(action))).toEqual([])
})
