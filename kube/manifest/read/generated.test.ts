import { expect, test } from 'vitest'
import type { AnyObject } from '../../api/objects.ts'
import { findGenerated, keepGenerated } from './generated.ts'

const header = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'db' } }
const secret = (text: string): AnyObject => ({ ...header, data: { key: Buffer.from(text).toString('base64') } })

// A * stands for what the chart generates.
test.each([
  ['a password', '*', 'öld;pa$$', 'öld;pa$$'],
  ['a password in a URL whose host changed', 'pg://app:*@new/app', 'pg://app:OLD@db/app', 'pg://app:OLD@new/app'],
  ['two passwords in an edited file', 'size=2\na=*\nnew=1\nb=*\n', 'size=1\na=A\nb=B\n', 'size=2\na=A\nnew=1\nb=B\n'],
  ['the whole text if the password is not found in it', 'pass=*', 'password=OLD', 'password=OLD'],
])('keeps %s', (_, template, live, expected) => {
  const object = secret(template.replaceAll('*', 'first'))
  const generated = findGenerated(object, secret(template.replaceAll('*', 'second')))
  expect(keepGenerated(object, generated, secret(live))).toEqual(secret(expected))
  expect(keepGenerated(object, generated, undefined)).toEqual(object)
})

test('finds stringData in the data of the live Secret, before and after it is encoded', () => {
  const written = (key: string) => ({ ...header, stringData: { key } })
  const generated = findGenerated(written('first'), written('second'))
  expect(keepGenerated(written('first'), generated, secret('old'))).toEqual(written('old'))
  expect(keepGenerated(secret('first'), generated, secret('old'))).toEqual(secret('old'))
})

test('finds a variable by its name after another was put before it', () => {
  const pod = (env: Record<string, string>) => ({
    ...header,
    kind: 'Pod',
    env: Object.entries(env).map(([name, value]) => ({ name, value })),
  })
  const object = pod({ MODE: 'lab', KEY: 'first' })
  const generated = findGenerated(object, pod({ MODE: 'lab', KEY: 'second' }))
  expect(keepGenerated(object, generated, pod({ KEY: 'old' }))).toEqual(pod({ MODE: 'lab', KEY: 'old' }))
})
