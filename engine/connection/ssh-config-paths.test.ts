import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../testing/scratch.ts'
import { readLines } from './ssh-config-paths.ts'

const read = (config: Buffer) => readLines(join(writeFolder({ config }), 'config'), true)

test.each([
  ['in UTF-16', Buffer.from('\uFEFFUser ana\r\n', 'utf16le')],
  ['with a comment in Latin-1', Buffer.from('User ana # año\n', 'latin1')],
])('an ssh_config %s is read', (_, config) => {
  expect(read(config)).toMatchObject([{ keyword: 'user', words: ['ana'] }])
})

test('an ssh_config with a value in Latin-1 is refused', () => {
  expect(() => read(Buffer.from('User begoña\n', 'latin1'))).toThrow('not UTF-8')
})
