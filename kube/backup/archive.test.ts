import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { usePrivateRoot } from '../../engine/resources/testing/private-root.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { type Contents, readBackup, readSection, writeBackup } from './archive.ts'
import { emptySectionBytes, packFolder, parseUsage, unpackFolder, usageScript } from './folders.ts'
import { type BackupKey, createKey, readKey } from './key.ts'

suiteNeeds('age', 'age-keygen')
const root = usePrivateRoot()

const folder = useSharedFolder()
const file = join(folder, 'lab.tar.age')
const [odd, zeros] = ['volumes/nfs/srv/ñ,&', 'volumes/worker/srv/zeros']
let key: BackupKey

const contentsOf = (folders: Readonly<Record<string, string>>): Contents => ({
  lab: 'lab',
  time: '2026-01-02T03:04:05.000Z',
  kubernetesVersion: '1.36.3',
  ca: '',
  volumes: [],
  state: new Map([['pki/ca.key', Buffer.from('private')]]),
  sections: new Map(
    Object.entries(folders).map(([name, path]) => [name, () => packFolder(root().writer, `cd ${path}`, name)]),
  ),
})

const describeFolder = (path: string) =>
  root().sh(`cd ${path}; find . -printf '%p %y %m %U:%G %T@ %n %l\\n' | sort | cat -v
find . -type f -exec cksum {} + | sort | cat -v`)

beforeAll(async () => {
  await createKey(join(folder, 'key'))
  key = await readKey(join(folder, 'key'))
  await root().sh(`mkdir -p /srv/odd/empty /srv/zeros; cd /srv/odd
head -c 300000 /dev/urandom >random; ln random hard; ln -s ./random soft; ln -s /etc/passwd absolute; mkfifo pipe
truncate -s 5M sparse; echo end >>sparse
echo decoy >backup.json; echo long >${'n'.repeat(200)}; echo latin >"$(printf 'caf\\351')"
chown -R 10001:10002 .; chmod 2770 .; chmod 4711 random
head -c 204800 /dev/zero >/srv/zeros/last`)
  await writeBackup(file, key, contentsOf({ [zeros]: '/srv/zeros', [odd]: '/srv/odd' }))
})

it('opens with age and tar, and only its owner can read it', () => {
  const open = (args: string) => execFileSync('sh', ['-c', `age -d -i key lab.tar.age | tar ${args}`], { cwd: folder })
  expect(open(`-xO state/pki/ca.key '${odd}/backup.json'`).toString()).toBe('decoy\nprivate')
  expect(open(`-xO ${zeros}/last`)).toHaveLength(204800)
  expect(JSON.parse(open('-xO backup.json').toString())).toMatchObject({ format: 1, lab: 'lab' })
  expect([file, key.file].map(path => statSync(path).mode & 0o777)).toEqual([0o600, 0o600])
})

it('brings back contents, owners, modes, times and links, and removes newer files', async () => {
  const backup = await readBackup(file, key)
  expect(backup.state.get('pki/ca.key')?.toString()).toBe('private')
  await root().sh('mkdir -p /srv/copy/newer; touch /srv/copy/newer/file /srv/copy/.hidden')
  await unpackFolder(root().writer, '/srv/copy', odd, () => readSection(backup, odd))
  expect(await describeFolder('/srv/copy')).toBe(await describeFolder('/srv/odd'))
  await unpackFolder(root().writer, '/srv/new/copy', zeros, () => readSection(backup, zeros))
  expect(await describeFolder('/srv/new/copy')).toBe(await describeFolder('/srv/zeros'))
})

const chunk = 64 * 1024 + 16
it.each<[string, (bytes: Buffer) => Buffer]>([
  ['without its last byte', bytes => bytes.subarray(0, -1)],
  ['cut between two chunks', bytes => bytes.subarray(0, bytes.indexOf('\n', bytes.indexOf('\n---') + 1) + 17 + chunk)],
  ['cut in its header', bytes => bytes.subarray(0, 50)],
  ['that is empty', () => Buffer.alloc(0)],
  ['with one bit changed', bytes => bytes.fill(bytes.readUInt8(100_000) ^ 1, 100_000, 100_001)],
  ['of something else', () => execFileSync('age', ['-r', key.recipient], { input: 'hello' })],
])('refuses a file %s', async (_, damage) => {
  const damaged = join(folder, 'damaged')
  writeFileSync(damaged, damage(readFileSync(file)))
  await expect(readBackup(damaged, key)).rejects.toMatchObject({ failure: { code: 'backup-damaged' } })
})

it('refuses another key, and a file that is no key', async () => {
  const other = join(folder, 'other')
  execFileSync('age-keygen', ['-o', other], { stdio: 'ignore' })
  await expect(readBackup(file, await readKey(other))).rejects.toMatchObject({ failure: { code: 'backup-key-wrong' } })
  await expect(readKey(file)).rejects.toMatchObject({ failure: { code: 'backup-key-wrong' } })
  await expect(createKey(other)).rejects.toThrow('EEXIST')
})

it("takes no file for the lab's state whose name leaves its folder", async () => {
  const state = new Map(['../escape', 'pki/../../escape', 'hosts/cp/known_hosts'].map(name => [name, Buffer.from('x')]))
  await writeBackup(join(folder, 'names'), key, { ...contentsOf({}), state })
  expect((await readBackup(join(folder, 'names'), key)).state.size).toBe(0)
})

it('leaves no file if a host fails', async () => {
  const writing = writeBackup(join(folder, 'failed'), key, contentsOf({ [odd]: '/srv/odd', [zeros]: '/srv/missing' }))
  await expect(writing).rejects.toMatchObject({ failure: { code: 'command-failed' } })
  expect(readdirSync(folder).filter(name => name.startsWith('failed'))).toEqual([])
})

it('names the files that change while they are read', async () => {
  await root().sh('mkdir /srv/busy; head -c 5000000 /dev/urandom >/srv/busy/db')
  const changed: string[] = []
  let hasWritten = false
  for await (const _ of packFolder(root().writer, 'cd /srv/busy', 'busy', name => changed.push(name))) {
    if (!hasWritten) await root().sh('echo row >>/srv/busy/db')
    hasWritten = true
  }
  expect(changed).toEqual(['/db'])
})

const measure = async (path: string) => parseUsage(await root().sh(usageScript(path)))

it('measures a folder, and the room for one that does not exist', async () => {
  const [there, missing] = [await measure('/srv/zeros'), await measure('/srv/no/such')]
  expect(there.diskBytes).toBeGreaterThanOrEqual(204800)
  expect(missing.freeBytes).toBeGreaterThan(0)
  expect(missing.diskBytes).toBeUndefined()
})

it('tells an empty folder by the size of its section', async () => {
  await root().sh('mkdir /srv/nothing /srv/one; touch /srv/one/file')
  await writeBackup(join(folder, 'empty'), key, contentsOf({ nothing: '/srv/nothing', one: '/srv/one' }))
  const { nothing, one } = (await readBackup(join(folder, 'empty'), key)).sections
  expect(nothing?.bytes).toBe(emptySectionBytes)
  expect(one?.bytes).toBeGreaterThan(emptySectionBytes)
})
