import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../testing/scratch.ts'
import { secretFile } from './operator-secrets.ts'

function read(content: Buffer): string {
  const file = join(writeFolder({ password: content }), 'password')
  chmodSync(file, 0o600)
  return secretFile(file).reveal()
}

test.each(['utf8', 'utf16le'] as const)('a secret file in %s loses its byte order mark and its line end', encoding => {
  expect(read(Buffer.from('\uFEFFcontraseña #1\r\n', encoding))).toBe('contraseña #1')
})

test('a secret file in Latin-1 is refused', () => {
  expect(() => read(Buffer.from('#contraseña\n', 'latin1'))).toThrow('not UTF-8')
})
