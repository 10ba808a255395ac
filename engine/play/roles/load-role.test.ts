import { expect, test } from 'vitest'
import { writeFolder } from '../../testing/scratch.ts'
import { loadRole } from './load-role.ts'

test('a role in UTF-16 is refused with its encoding as the cause', async () => {
  const folder = writeFolder({ 'role.mjs': Buffer.from('\uFEFFexport default {}\n', 'utf16le') })
  await expect(loadRole('./role.mjs', folder, 'lab.yaml:1:1')).rejects.toMatchObject({
    failure: { code: 'role-invalid', cause: expect.stringContaining('UTF-16') },
  })
})

test('a role in Latin-1 is refused, instead of losing its letters', async () => {
  const folder = writeFolder({ 'role.mjs': Buffer.from("export default 'año'\n", 'latin1') })
  await expect(loadRole('./role.mjs', folder, 'lab.yaml:1:1')).rejects.toMatchObject({
    failure: { code: 'file-encoding' },
  })
})
