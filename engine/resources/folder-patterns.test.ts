import { expect, test } from 'vitest'
import { covers, parsePattern } from './folder-patterns.ts'

test.each([
  ['uploads', ['uploads', 'uploads/a/b'], ['a/uploads', 'uploads2']],
  ['uploads/*', ['uploads/a', 'uploads/.b'], ['uploads']],
  ['*.log', ['a.log', '.log', 'a/b.log', 'a\nb.log'], ['a.logs', 'alog']],
  ['**/*.sqlite', ['db.sqlite', '.a/.b.sqlite', 'a\nb.sqlite'], ['db.sqlite3']],
  ['a/**/b', ['a/b', 'a/x/y/b'], ['b', 'a/xb']],
  ['*.{jpg,png}', ['a.jpg', 'a/.b.png', 'a.{jpg,png}'], ['a.gif']],
  ['log.[0-9]', ['log.1', 'log.[0-9]'], ['log.a', 'log.10']],
  ['log.[!0-9]', ['log.a'], ['log.1']],
  ['log.{1..12}', ['log.5', 'log.12'], ['log.13', 'log.0']],
  ['a?o', ['año'], ['ao', 'a/o']],
  ['{**/*.db,x}', ['a.db', 'a/b.db', 'x'], ['y']],
  ['{a,{b..d}{,1}}', ['a', 'c', 'c1'], ['a1', 'e']],
  ['\\{a\\}', ['{a}'], ['a']],
  ['*(copia)*', ['a (copia).txt'], ['index.html']],
  ['**/*(1).pdf', ['a(1).pdf'], ['a1.pdf']],
  ['[...slug].js', ['[...slug].js'], ['x.js']],
  ['**/(auth)', ['(auth)', 'a/(auth)'], ['auth']],
  ['**/c++', ['c++'], ['c', 'cc']],
  ['**/$a', ['$a'], ['a']],
  ['a\\[', ['a['], ['a']],
  ['!a', ['!a'], ['a', 'b']],
  ['!(a)', ['!(a)'], ['a', 'b']],
])('%j matches %j, and not %j', (text, matching, others) => {
  const pattern = parsePattern('keep', text)
  expect([...matching, ...others].filter(name => covers([pattern], name))).toEqual(matching)
  expect(pattern.isMalformed).toBe(false)
})

test.each(['*.{a,b', '*.a,b}', 'a.[0-9', 'a.0-9]', '[z-a]', '{10..x}', '*.{a, b}', '*.{a}'])(
  '%j is malformed',
  text => {
    expect(parsePattern('keep', text).isMalformed).toBe(true)
  },
)
