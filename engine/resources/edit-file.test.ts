import { expect, test } from 'vitest'
import type { AnyResource } from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { command } from './command.ts'
import { editFile } from './edit-file.ts'
import { file } from './file.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

const root = usePrivateRoot()
const path = '/srv/edit/conf'
const edits = [{ line: 'port 2' }]
const given = (script: string) => root().sh(`rm -rf /srv/edit; mkdir /srv/edit; cd /srv/edit; ${script}`)
const files = () => root().sh('cd /srv/edit; grep -r "" . | sort')

test('an edit obeys the laws, and keeps mode, owner and CRLF', async () => {
  await given("printf 'x\\r\\n' >conf; chown 12:34 conf; chmod 0640 conf")
  await assertResourceContract(root(), {
    wish: editFile({ path, edits }),
    undo: editFile({ path, edits: [{ remove: /^port/ }] }),
  })
})

test('edits of one path are joined, and the backup is the version before all of them', async () => {
  await given('echo x >conf')
  const joined = editFile({ path, edits, backup: true }).join?.(editFile({ path, edits: [{ remove: 'x' }] }))
  await runAsPredicted(root(), joined as AnyResource)
  expect(await files()).toBe('./conf:port 2\n./conf~:x')
  expect(editFile({ path, edits, mode: '0600' }).join?.(editFile({ path, edits, mode: '0644' }))).toBeUndefined()
})

test('a missing file is refused in check mode too (ansible#77384), unless it may be created', async () => {
  await given('')
  expect(await refusalOf(root(), editFile({ path, edits }))).toBe('prerequisite-missing')
  expect(await runAsPredicted(root(), editFile({ path, edits: [{ remove: 'x' }] }))).toEqual([])
  await runAsPredicted(root(), editFile({ path, edits, create: true }))
  expect(await files()).toBe('./conf:port 2')
})

test('in a file that an earlier step brings, a line is predicted and a removal unknown (pyinfra#176)', async () => {
  await given('')
  const install = command({ id: 'install', run: `echo x >${path}`, creates: path })
  const { outcomes } = await runList(root(), [install, editFile({ path, edits: [{ remove: 'x' }] })], true)
  expect(outcomes[1]).toBe(`file ${path}: unknown`)
  await runAsPredicted(root(), install, editFile({ path, edits }))
  expect(await files()).toBe('./conf:port 2\n./conf:x')
})

test.each([
  ['echo x >conf', [{ replace: /x/, with: 'xx' }]],
  ['echo a 2 >conf', ['a 1', 'a 2'].map(line => ({ line, match: /^a/ }))],
  ['echo x >conf', [{ line: 'a\nb' }]],
  ["printf '\\0' >conf", edits],
  ['seq 300000 >conf', edits],
  ['ln -s other conf', edits],
  ['mkfifo conf', edits],
])('refused: %s, %j', async (script, edits) => {
  await given(script)
  expect(await refusalOf(root(), editFile({ path, edits }))).toBe('edit-refused')
})

test('a file that changes between read and write, or whose edit is not valid, stays', async () => {
  await given('echo x >conf')
  const edit = editFile({ path, edits })
  const read = await probeState(root(), edit)
  await root().sh(`echo theirs >${path}`)
  await expect(edit.apply(root().writer, read)).rejects.toMatchObject({ failure: { code: 'file-changed' } })
  const invalid = editFile({ path, edits, validate: '! grep port "$file"' })
  expect(await failureOf(root(), [invalid])).toMatchObject({ code: 'command-failed' })
  expect(await files()).toBe('./conf:theirs')
})

test("neither the file's text nor a secret is in states and changes", async () => {
  await given('echo their-token >conf')
  const edit = editFile({ path, edits: [{ line: new Secret('our-token') }] })
  const state = await probeState(root(), edit)
  expect(edit.texts?.(state)[0]?.after).toBeInstanceOf(Secret)
  expect(JSON.stringify([state, await runAsPredicted(root(), edit)])).not.toContain('token')
  expect(await files()).toContain('our-token')
})

test('a whole file can be written once, or with a backup that only new content replaces', async () => {
  await given('')
  await assertResourceContract(root(), { wish: file({ path, content: 'first', once: true }) })
  expect(await runAsPredicted(root(), file({ path, content: 'other', once: true }))).toEqual([])
  await assertResourceContract(root(), { wish: file({ path, content: 'second', backup: true }) })
  expect(await files()).toBe('./conf:second\n./conf~:first')
})

test('a new section gets a warning if its name looks misspelled', async () => {
  await given("echo '[cache]' >conf")
  const warningsFor = async (section: string) =>
    (await runList(root(), [editFile({ path, edits: [{ section, key: 'timeout', value: 60 }] })], true)).warnings
  expect(await warningsFor('cahce')).toEqual([expect.stringContaining('Did you mean [cache]?')])
  expect([await warningsFor('cache'), await warningsFor('web')]).toEqual([[], []])
})

test.each([
  ['a comment below it', 'Login yes\n#Login yes\n', false, 'Login no\n#Login yes'],
  ['a line that an earlier run has set', 'Login yes\nLogin no\n', false, 'Login no\nLogin no'],
  ['a section', 'Login yes\nMatch User a\nLogin yes\n', true, 'Login no\nMatch User a'],
])('refuses to pass over the first match for %s, unless first says so', async (_, text, unique, after) => {
  await given(`printf '${text}' >conf`)
  const edit = (more: object) => editFile({ path, edits: [{ line: 'Login no', match: /^#?Login /, unique, ...more }] })
  expect(await refusalOf(root(), edit({}))).toBe('edit-refused')
  await runList(root(), [edit({ first: false })], true)
  await runList(root(), [edit({ first: true })])
  expect(await root().sh(`cat ${path}`)).toBe(after)
  await runList(root(), [edit({})])
})
