import { chmodSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { keys, Terminal } from '../../images/file-manager/testing/terminal.ts'
import { askSecret, secretFile } from './index.mjs'

suiteNeeds('linux')

const folder = useSharedFolder()

function put(name: string, text: string, mode = 0o600): string {
  const file = join(folder, name)
  writeFileSync(file, text)
  chmodSync(file, mode)
  return file
}

test('a secret is the content of its file, without the final newline', () => {
  const secret = secretFile(put('password', 'one two \n'))
  expect([secret.reveal(), `${secret}`]).toEqual(['one two ', '***'])
  vi.stubEnv('HOME', folder)
  expect(secretFile('~/password').reveal()).toBe('one two ')
})

test.each([
  ['others may read', () => put('open', 'x', 0o640), 'others may read it'],
  ['is empty', () => put('empty', '\n'), 'it is empty'],
  ['does not exist', () => join(folder, 'none'), 'ENOENT'],
  ['has a relative path', () => 'password', 'its path is relative'],
])('refuses a file that %s', (_, file, cause) => {
  const failure = { code: 'secret-unreadable', cause: expect.stringContaining(cause) }
  expect(() => secretFile(file())).toThrow(
    expect.objectContaining({ exit: 64, failure: expect.objectContaining(failure) }),
  )
})

test('a prompt for a secret needs a terminal', async () => {
  await expect(askSecret('Password')).rejects.toMatchObject({ exit: 64, failure: { code: 'cannot-ask' } })
})

test('a prompt does not echo the secret; an interrupt ends the playbook before it starts', async () => {
  const andamio = JSON.stringify(new URL('index.mjs', import.meta.url).href)
  const site = put(
    'site.mjs',
    `import { askSecret, playbook } from ${andamio}
await playbook('site', { summary: 'Asks.' }, async () => {
  const secret = await askSecret('Password')
  process.stdout.write(\`length \${secret.reveal().length}, shown as \${secret}\\n\`)
  process.exit(7)
})`,
  )
  const open = () => new Terminal([site], folder, { ...process.env, XDG_STATE_HOME: folder })
  const typing = open()
  await typing.waitFor(/Password: /)
  typing.type(`hunter2${keys.enter}`)
  expect(await typing.waitFor(/length.*\n/)).toContain('length 7, shown as ***')
  expect([await typing.exit(), typing.text.includes('hunter2')]).toEqual([7, false])
  const leaving = open()
  await leaving.waitFor(/Password: /)
  leaving.type(keys.ctrlC)
  expect(await leaving.exit()).toBe(130)
  expect(leaving.text).toContain('Password: nothing was typed, and nothing was done')
})
