import { expect, test } from 'vitest'
import { converge } from '../resource/converge.ts'
import { Late } from '../resource/late.ts'
import { type Probeable, probeResources } from '../resource/probe-runner.ts'
import { type AnyResource, maxDiffBytes } from '../resource/resource.ts'
import { readTexts } from '../resource/text-diffs.ts'
import { Secret } from '../shell/secret.ts'
import { whyNotReadOnly } from '../shell/testing/read-only.ts'
import { aptRepository } from './apt-repository.ts'
import { directory, symlink } from './directory.ts'
import { file } from './file.ts'
import { fileTextProbe } from './file-part.ts'
import { hostname } from './hostname.ts'
import { kernelModules } from './kernel-modules.ts'
import { mount } from './mount.ts'
import { nfsExport } from './nfs-export.ts'
import { sysctl } from './sysctl.ts'
import { probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { systemdUnit } from './unit.ts'

const host = usePrivateRoot()
const nothing = { change: () => false }

/** Returns what a run with `--diff` would report for one resource, and the paths whose content was read for it. */
async function changesOf(resource: AnyResource) {
  const travelled: string[] = []
  const answer = await probeState(host(), resource)
  const sources = { host: host().connection, session: () => Promise.reject(new Error('no API here')) }
  const explain = await readTexts(new Map([[resource, answer]]), (asked: readonly Probeable[]) => {
    travelled.push(...asked.map(({ id }) => id))
    return probeResources(asked, sources)
  })
  const changes = explain(resource, resource.diff(answer, nothing))
  return { travelled, changes, text: changes[0]?.text, noText: changes[0]?.noText }
}

test('a file that differs: the output of `diff -u`', async () => {
  await host().sh("printf 'one\\ntwo\\n' >/etc/edited")
  const { text, travelled } = await changesOf(file({ path: '/etc/edited', content: 'one\n2\nthree\n' }))
  expect(text).toBe('--- /etc/edited\n+++ /etc/edited\n@@ -1,2 +1,3 @@\n one\n-two\n+2\n+three\n')
  expect(travelled).toEqual(['/etc/edited'])
})

test('trailing newlines are part of the content', async () => {
  await host().sh('printf x >/etc/unended')
  const { text } = await changesOf(file({ path: '/etc/unended', content: 'x\n' }))
  expect(text).toContain('-x\n\\ No newline at end of file\n+x\n')
})

test('no content is read if it is equal, or if the file does not exist', async () => {
  await host().sh('printf same >/etc/same; chmod 0600 /etc/same')
  expect(await changesOf(file({ path: '/etc/same', content: 'same' }))).toMatchObject({
    travelled: [],
    changes: [{ attribute: 'mode', before: '0600', after: '0644' }],
  })
  const { travelled, text } = await changesOf(file({ path: '/etc/fresh', content: 'a\nb\n' }))
  expect(travelled).toEqual([])
  expect(text).toBe('--- /dev/null\n+++ /etc/fresh\n@@ -0,0 +1,2 @@\n+a\n+b\n')
})

test('a secret is not shown, and the content that it replaces is not read', async () => {
  await host().sh('printf "old password" >/etc/password')
  for (const content of [new Secret('new password'), new Late('password', () => new Secret('new password'))]) {
    const { travelled, changes } = await changesOf(file({ path: '/etc/password', content }))
    expect(travelled).toEqual([])
    expect(changes[0]).toMatchObject({ noText: 'a secret', before: expect.stringMatching(/^hmac-sha256:/) })
    expect(JSON.stringify(changes)).not.toContain('password"')
  }
})

test('a secret in the text of another file is masked', async () => {
  const secret = new Secret('correct horse')
  await host().sh('printf "key = correct horse\\n" >/etc/leak')
  secret.reveal()
  const { text } = await changesOf(file({ path: '/etc/leak', content: 'key = elsewhere\n' }))
  expect(text).toContain('-key = ***\n+key = elsewhere\n')
})

test('large and binary content is not shown, with the reason', async () => {
  await host().sh(`head -c ${maxDiffBytes + 1} /dev/zero | tr '\\0' x >/etc/large; printf 'a\\0b' >/etc/binary`)
  await host().sh(`printf '\\377\\376' >/etc/latin`)
  const noTexts: (string | undefined)[] = []
  for (const name of ['large', 'binary', 'latin'])
    noTexts.push((await changesOf(file({ path: `/etc/${name}`, content: 'x' }))).noText)
  expect(noTexts).toEqual(['too large (131 kB)', 'binary, 3 B', 'binary, 2 B'])
  const { noText } = await changesOf(file({ path: '/etc/wished', content: 'x'.repeat(maxDiffBytes + 1) }))
  expect(noText).toBe('too large (131 kB)')
})

test('late content shows nothing until it is known', async () => {
  const { travelled, changes } = await changesOf(
    file({ path: '/etc/late', content: new Late<string>('address', () => undefined) }),
  )
  expect(travelled).toEqual([])
  expect(changes[0]).toEqual({ attribute: 'content', before: null, after: { late: 'address' } })
})

test('the text of a file within another resource belongs to the change of that attribute', async () => {
  await host().sh('printf "vm.swappiness = 1\\n" >/etc/sysctl.d/90-some.conf')
  const { changes } = await changesOf(sysctl({ 'vm.swappiness': 2 }, { name: '90-some' }))
  const atBoot = changes.find(({ attribute }) => attribute === 'at boot')
  expect(atBoot?.text).toContain('-vm.swappiness = 1\n+vm.swappiness = 2\n')
  expect(changes.filter(({ text }) => text !== undefined)).toHaveLength(1)
})

test('reading texts passes the gate of check mode', () => {
  const probe = fileTextProbe("/etc/it's")
  expect(whyNotReadOnly('sh -s', probe.script(["/etc/it's", '/etc/b']))).toBeUndefined()
})

const root = usePrivateRoot()
const unmade = () => Promise.reject(new Error('it should have been refused before'))

const key = { content: new Late<string>('a key', () => undefined), fingerprint: '0'.repeat(40) }
const puts: readonly (readonly [path: string, by: 'mkdir -p' | 'touch', wish: () => AnyResource])[] = [
  ['/srv/one', 'mkdir -p', () => file({ path: '/srv/one', content: '' })],
  ['/srv/two', 'mkdir -p', () => symlink({ path: '/srv/two', target: 'three' })],
  ['/srv/three', 'touch', () => directory({ path: '/srv/three' })],
  ['/etc/hostname', 'mkdir -p', () => hostname('elsewhere')],
  ['/etc/modules-load.d/odd.conf', 'mkdir -p', () => kernelModules(['loop'], { name: 'odd' })],
  ['/etc/sysctl.d/90-odd.conf', 'mkdir -p', () => sysctl({ 'net.ipv4.ip_forward': 1 }, { name: '90-odd' })],
  ['/etc/exports.d/srv.exports', 'mkdir -p', () => nfsExport({ path: '/srv', to: [], options: [] })],
  ['/etc/apt/keyrings/odd.asc', 'mkdir -p', () => aptRepository({ name: 'odd', uri: 'file:/srv', suite: '/', key })],
]

test.each(puts)('something else at %s is refused, in check mode as in the run', async (path, by, wish) => {
  await root().sh(`rm -f ${path}; ${by} ${path}`)
  const resource = wish()
  const is = await probeState(root(), resource)
  for (const check of [true, false]) {
    const refused = converge(resource, {
      check,
      initialAnswer: () => is,
      currentAnswer: async () => is,
      probeAgain: unmade,
      will: { change: () => false },
      alteredBy: () => undefined,
      writerFor: unmade,
    })
    await expect(refused).rejects.toMatchObject({
      failure: { code: 'path-occupied', message: expect.stringContaining(path) },
    })
  }
  await root().sh(`[ ${by === 'touch' ? '-f' : '-d'} ${path} ]`)
})

const folder = { type: 'directory', mode: '0755', ids: '0:0', names: 'root:root' } as const
const unit = { load: 'not-found', active: 'inactive', enabled: '', stale: [], file: folder, mounted: null }

test.each<AnyResource>([
  systemdUnit({ name: 'odd', unitFile: '[Service]\n' }),
  mount({ what: 'tmpfs', where: '/srv/odd', type: 'tmpfs' }),
])('a unit whose file cannot be written is refused: $kind', resource => {
  const is = { is: 'present', state: unit } as const
  expect(resource.refuse?.(is, { change: () => false })).toMatchObject({ code: 'path-occupied' })
  const free = { is: 'present', state: { ...unit, file: null } } as const
  expect(resource.refuse?.(free, { change: () => false })).toBeUndefined()
})
