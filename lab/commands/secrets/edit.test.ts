import { execFileSync } from 'node:child_process'
import { existsSync, lstatSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { beforeEach, expect, test, vi } from 'vitest'
import { ageKeyFile, ageSecrets, decryptFile, readIdentities } from '../../../engine/play/secrets/age-secrets.ts'
import { writeProgram } from '../../../engine/testing/files.ts'
import { needs } from '../../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { callCommand } from '../../testing/in-process.ts'

const folder = useEmptyFolder()
const file = join(folder, 'secrets.age')

let output: string
beforeEach(() => {
  for (const name of ['VISUAL', 'ANDAMIO_AGE_KEY', 'ANDAMIO_AGE_KEY_FILE']) vi.stubEnv(name, undefined)
  vi.stubEnv('XDG_CONFIG_HOME', join(folder, 'config'))
  for (const stream of [process.stdout, process.stderr])
    vi.spyOn(stream, 'write').mockImplementation(data => {
      output += data
      return true
    })
})

/** Edits with a shell script as the editor, which gets the plain text as `$1`. */
function edit(script: string, path = file): Promise<number> {
  output = ''
  writeProgram(folder, 'editor', `echo "$1" >${folder}/opened\n${script}`)
  vi.stubEnv('EDITOR', join(folder, 'editor'))
  return callCommand('secrets', ['edit', path])
}
const add = (line: string) => `echo '${line}' >>"$1"`
const readSecret = async (name: string) => (await ageSecrets(file))(name).reveal()
const isPlainTextLeft = () => existsSync(dirname(readFileSync(join(folder, 'opened'), 'utf8').trim()))
const drafts = () => readdirSync(folder).filter(name => name.endsWith('.draft'))

test('creates the key and the file; the plain text is private, and gone afterwards', async () => {
  expect(await edit(`ls -l "$1" >${folder}/mode; touch "$1.swp"; ${add('db: 0123')}`)).toBe(0)
  expect(output).toMatch(/Created your key.*Saved .* for 1 key, with db\./s)
  expect(readFileSync(join(folder, 'mode'), 'utf8')).toMatch(/^-rw-------/)
  expect([await readSecret('db'), statSync(ageKeyFile()).mode & 0o777, isPlainTextLeft()]).toEqual([
    '0123',
    0o600,
    false,
  ])
})

test.runIf(needs('age'))('writes a file that age reads', async () => {
  await edit(add('db: one'))
  expect(execFileSync('age', ['-d', '-i', ageKeyFile(), file], { encoding: 'utf8' })).toMatch(/\ndb: one\n$/)
})

test('leaves the file alone without a change, and a link to it a link', async () => {
  await edit(add('db: one'))
  const before = readFileSync(file, 'utf8')
  expect([await edit(':'), readFileSync(file, 'utf8')]).toEqual([0, before])
  const link = join(folder, 'link.age')
  symlinkSync(file, link)
  await edit(add('api: two'), link)
  expect([lstatSync(link).isSymbolicLink(), await readSecret('api')]).toEqual([true, 'two'])
})

test.each([
  ['fails', `${add('api: "hunter2')}; exit 3`, 'ended with status 3'],
  ['is killed', `${add('api: "hunter2')}; kill -HUP $$`, 'ended with SIGHUP'],
  ['leaves invalid YAML', add('api: "hunter2'), 'is not valid YAML'],
])('if the editor %s, the old file stays and the next call continues the edit', async (_, script, cause) => {
  await edit(add('db: one'))
  const before = readFileSync(file, 'utf8')
  expect([await edit(script), readFileSync(file, 'utf8'), isPlainTextLeft()]).toEqual([70, before, false])
  expect(output.replace(/\s+/g, ' ')).toContain(cause)
  expect(output + readFileSync(join(folder, `${drafts()}`), 'utf8')).not.toContain('hunter2')
  expect(await edit(`sed 's/hunter2/&"/' "$1" >"$1.new"; mv "$1.new" "$1"`)).toBe(0)
  expect([await readSecret('db'), await readSecret('api'), drafts()]).toEqual(['one', 'hunter2', []])
})

test('names the values that YAML does not keep as they were typed, without showing them', async () => {
  expect(await edit(['cut: abc #def', 'amp: &Xy9 z', 'hash: #Zq81', 'fine: "a #b" # why'].map(add).join('\n'))).toBe(0)
  expect(output).toMatch(
    /cut in line 3 ends before the #.*amp in line 4 loses its first word.*hash in line 5 is empty/s,
  )
  expect(output).not.toMatch(/abc |Xy9|Zq81|fine in/)
  await expect(readSecret('hash')).rejects.toMatchObject({ failure: { cause: 'its value for hash is empty' } })
})

test('a repeated name is refused at its line', async () => {
  await edit(add('db: one'))
  expect([await edit(add('db: two')), await readSecret('db')]).toEqual([70, 'one'])
  expect(output).toMatch(/line \d+ repeats a name/)
})

test('a text that is too long to be read again is not saved', async () => {
  await edit(add('db: one'))
  expect([await edit(`head -c 17000000 /dev/zero | tr '\\0' '#' >>"$1"`), await readSecret('db')]).toEqual([70, 'one'])
  expect(output).toContain('more than 16 MiB')
})

test('an editor that empties the file loses nothing', async () => {
  await edit(add('db: one'))
  expect([await edit(': >"$1"'), await readSecret('db'), drafts()]).toEqual([70, 'one', []])
})

test('does not replace what was saved meanwhile', async () => {
  await edit(add('db: one'))
  await edit(add('db: theirs'), join(folder, 'theirs.age'))
  expect(await edit(`cp ${folder}/theirs.age ${file}; ${add('api: mine')}`)).toBe(70)
  await edit(add('more: two'))
  expect(await readSecret('db')).toBe('theirs')
  expect(await decryptFile(join(folder, `${drafts()}`))).toContain('api: mine')
})

test('refuses a wrong key, creates none for an existing file, and does not show a plain one', async () => {
  await edit(add('db: one'))
  vi.stubEnv('ANDAMIO_AGE_KEY', await generateIdentity())
  expect([await edit('exit 9'), output]).toEqual([64, expect.stringContaining('secret-unreadable')])
  vi.stubEnv('ANDAMIO_AGE_KEY', undefined)
  vi.stubEnv('XDG_CONFIG_HOME', join(folder, 'another'))
  expect([await edit('exit 9'), existsSync(ageKeyFile())]).toEqual([64, false])
  writeFileSync(file, 'db: hunter2\n')
  expect([await edit('exit 9'), output.includes('hunter2')]).toEqual([64, false])
})

test('shuts no colleague out', async () => {
  await edit(add('db: one'))
  const colleague = await generateIdentity()
  const encrypter = new Encrypter()
  for (const identity of [...readIdentities(), colleague]) encrypter.addRecipient(await identityToRecipient(identity))
  writeFileSync(file, await encrypter.encrypt('db: one\n'))
  expect([await edit(add('api: two')), output]).toEqual([64, expect.stringContaining('secrets.age.recipients')])
  writeFileSync(`${file}.recipients`, `# Ann\n${await identityToRecipient(colleague)}\n`)
  expect(await edit(add('api: two'))).toBe(0)
  const [own = ''] = readIdentities()
  vi.stubEnv('ANDAMIO_AGE_KEY', colleague)
  expect(await readSecret('api')).toBe('two')
  expect(await edit(add('mail: three'))).toBe(0)
  vi.stubEnv('ANDAMIO_AGE_KEY', own)
  expect(await readSecret('mail')).toBe('three')
})
