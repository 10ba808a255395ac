import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { armor, Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { describe, expect, test, vi } from 'vitest'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { redact } from '../../../engine/shell/redact.ts'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { differences } from '../../../kube/manifest/differences.ts'
import { findUpdateLosses } from '../../../kube/manifest/losses.ts'
import { configMap, deployment, note, secret, textOf, withMetadata } from '../../../kube/manifest/testing/objects.ts'
import type { SystemView } from '../../../kube/systems/system.ts'
import { type App, readApps } from './app.ts'
import { readEnvFile } from './env-file.ts'

const web = deployment('web', { container: { image: 'postgres', envFrom: [{ secretRef: { name: 'db' } }] } })

async function read(
  entry: AppEntry,
  files: Record<string, string | Buffer> = {},
  objects: readonly AnyObject[] = [web],
) {
  const root = writeFolder(files)
  writeFileSync(join(root, 'all.yaml'), textOf(objects))
  const apps = { shop: { manifests: ['all.yaml'], ...entry } }
  const [app] = (await readApps({ apps, file: join(root, 'lab.yaml'), groups: new Map() })) as [App]
  return {
    ...app,
    root,
    warnings: app.warnings,
    objects: app.system.use({}, {} as SystemView)?.documents?.map(({ object }) => object) ?? [],
  }
}

describe('an env file', () => {
  const parse = (text: string | Buffer) => readEnvFile(join(writeFolder({ '.env': text }), '.env'))

  test.each([
    ['\ufeffA=1\r\n\r\n# comment\r\n', '1'],
    [Buffer.from('\ufeffA=ñ\r\n', 'utf16le'), 'ñ'],
    ['export A = b c  # comment', 'b c'],
    ["A=p#ss=w'rd", "p#ss=w'rd"],
    ['A= # comment', ''],
    ['A="x # \\"y\\"\\n" # comment', 'x # "y"\n'],
    ["A='$b\\n'", '$b\\n'],
    ['A="one\r\nB=two"', 'one\nB=two'],
    ['A=1\nA=2', '2'],
  ])('%j', (text, value) => expect(parse(text)).toEqual({ A: value }))

  test.each(['B="hunter2', 'my hunter2', 'B="a"hunter2', 'B=hunter2\xf1'])(
    '%j is refused by its line, unquoted',
    async line => {
      const { mistakes } = await read(
        { secrets: { db: { envFile: ['.env'] } } },
        { '.env': Buffer.from(`A=1\n${line}\n`, 'latin1') },
      )
      expect(mistakes).toMatchObject([{ place: expect.stringMatching(/\.env:2$/) }])
      expect(JSON.stringify(mistakes)).not.toContain('hunter2')
    },
  )
})

const fromEnv = { secrets: { db: { envFile: ['.env'] } } }

test('a Secret goes to each namespace that uses it, and its file is watched', async () => {
  const users = [web, withMetadata(web, { namespace: 'other' })]
  const { objects, listFiles, root } = await read({ ...fromEnv, namespace: 'shop' }, { '.env': 'A=b' }, users)
  expect(objects.slice(2)).toMatchObject(
    ['shop', 'other'].map(namespace => ({ metadata: { namespace }, data: { A: btoa('b') } })),
  )
  expect(listFiles()).toContain(join(root, '.env'))
})

test("the entry's keys replace the placeholders of a manifest", async () => {
  const { objects } = await read(fromEnv, { '.env': 'A=b' }, [secret('db', { A: 'CHANGE ME', USER: 'ana' })])
  expect(objects.map(({ stringData, data }) => [stringData, data])).toEqual([[{ USER: 'ana' }, { A: btoa('b') }]])
})

test.each(['secrets', 'configMaps'])('a password of %s that is replaced is a loss, and is not shown', async field => {
  const supply = async (text: string) =>
    (await read({ [field]: fromEnv.secrets }, { '.env': text })).objects[1] as AnyObject
  const live = await supply('PASSWORD=old1\nMODE=a\nAPI_KEY=\nAPP_KEY=same')
  const desired = await supply('PASSWORD=new1\nMODE=b\nAPI_KEY=set\nAPP_KEY=same')
  const changes = differences(live, desired)
  const losses = await findUpdateLosses({} as ClusterReader, live, desired, changes)
  expect(losses).toMatchObject([{ what: expect.stringContaining('the old value of PASSWORD in') }])
  expect(JSON.stringify([changes, losses])).not.toMatch(/old1|new1/)
})

test('a reference to an unset variable gets a warning', async () => {
  const { warnings } = await read(fromEnv, { '.env': 'A=$USER\nB=pa$$word\nC="\\$x"\nD=\'$x\'\nE=5$' })
  expect(warnings).toEqual([expect.stringContaining('value of A')])
})

test('passwords are masked in logs, and ordinary words are not', async () => {
  await read(fromEnv, { '.env': 'TOKEN=tr0ub4dor\nPASSWORD=postgres\nMODE=production' })
  expect(redact('tr0ub4dor postgres production')).toBe('*** postgres production')
})

test('a ConfigMap takes the files of a folder, byte for byte', async () => {
  const files = { 'conf/a.sql': 'x\r\n', 'conf/b.png': Buffer.from([255]), 'conf/sub/c': '' }
  const { objects } = await read({ configMaps: { conf: { files: ['conf'] } } }, files)
  expect([objects[1]?.data, objects[1]?.binaryData]).toEqual([{ 'a.sql': 'x\r\n' }, { 'b.png': '/w==' }])
})

test('a value comes from an age-encrypted file', async () => {
  const key = await generateIdentity()
  vi.stubEnv('ANDAMIO_AGE_KEY', key)
  const encrypter = new Encrypter()
  encrypter.addRecipient(await identityToRecipient(key))
  const files = { 'secrets.age': armor.encode(await encrypter.encrypt('db: "0123"')) }
  const { objects } = await read({ secrets: { db: { files: { PIN: 'secrets.age#db' } } } }, files)
  expect(objects[1]?.data).toEqual({ PIN: btoa('0123') })
})

test.each([
  [{ envFile: ['empty'] }, /would be empty/],
  [{ envFile: ['a'] }, /is not a file/],
  [{ files: ['large'] }, /at most 1 MiB/],
  [{ files: ['a/x', 'b/x'] }, /Two sources have the key x/],
  [{ files: ['s.age#db'] }, /would expose the decrypted value/],
])('%j is a mistake', async (source, message) => {
  const files = { empty: '# none', large: Buffer.alloc(2 ** 20 + 1), 'a/x': '', 'b/x': '', 's.age': '' }
  expect((await read({ configMaps: { conf: source } }, files)).mistakes).toMatchObject([
    { message: expect.stringMatching(message) },
  ])
})

test('`omit` leaves out kinds and objects', async () => {
  const all = [note('a.test', 'a'), configMap('a'), configMap('b')]
  const { objects } = await read({ omit: ['Note', 'configmap/a'] }, {}, all)
  expect(objects).toEqual([configMap('b')])
})

test('a script with CRLF gets LF in a ConfigMap, and other files stay as they are', async () => {
  const files = { 'init.sh': '#!/bin/sh\r\nls\r\n', 'rows.csv': 'a,b\r\n' }
  const { objects } = await read({ configMaps: { setup: { files: Object.keys(files) } } }, files)
  expect(objects.find(({ kind }) => kind === 'ConfigMap')?.data).toEqual({ ...files, 'init.sh': '#!/bin/sh\nls\n' })
})
