/** The rules for files, tried on every resource that the catalogue has for them. */
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { waitForOutput } from '../../process/testing/children.ts'
import { absent, type ResourceList } from '../../resource/resource.ts'
import { resources as r } from '../../resources/catalogue.ts'
import { sha256 } from '../../resources/content.ts'
import { fingerprints } from '../../resources/openpgp.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { listOptions } from '../../resources/testing/reference.ts'
import { Secret } from '../../shell/secret.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { useStateHome, writeFolder } from '../../testing/scratch.ts'
import { runRole } from '../testing/run-role.ts'

suiteNeeds('curl')
const root = usePrivateRoot()
useStateHome()
beforeEach(() => root().sh('rm -rf /var/lib/andamio; mount -t tmpfs -o size=8m,mode=755 none /srv'))
afterEach(() => root().sh('umount -R /srv'))

const sh = (script: string) => root().sh(`cd /srv; ${script}`)
const run = (...list: ResourceList) => runRole(root().connection, () => list, { diff: true })

const optionsWith = (pattern: RegExp): readonly string[] =>
  listOptions().flatMap(({ of, name, type }) => (pattern.test(`${name}: ${type}`) ? `${of}.${name}` : []))

/** For each option that names a text file on this machine: what the host would get of it. */
const textFiles: Readonly<Record<string, (path: string) => unknown>> = {
  'aptRepository.key': file =>
    r
      .aptRepository({ name: 'a', uri: 'file:/srv', suite: './', key: { file, fingerprint } })
      .diff(absent, { change: () => false }),
  'template.path': path => r.template(path, {}),
}

const clean = readFileSync(new URL('../../../mirror/debian-keys.asc', import.meta.url), 'utf8')
const fingerprint = fingerprints(clean).join()

/** For each option that brings a file's content to the host: resources that write it to /srv/app/NAME. */
const uploads: Readonly<Record<string, (name: string, content: string, more?: object) => ResourceList>> = {
  'file.content': (name, content, more) => [
    r.directory({ path: '/srv/app' }),
    r.file({ path: `/srv/app/${name}`, content, ...more }),
  ],
  'folder.from': (name, content, more) =>
    r.folder({ path: '/srv/app', from: writeFolder({ [name]: content }), ...more }),
}

test('every option that takes a local path or a content is tried here, or has a reason not to be', () => {
  const others = {
    'command.stdin': 'it is neither kept nor shown',
    'fetchFile.into': 'the copy is always private',
    'operatorFile.content': 'the file is always private',
    'systemdUnit.unitFile': 'it is a unit, which takes a Secret',
    'waitFor.script': 'it is a script',
  }
  const known = [textFiles, uploads, others].flatMap(Object.keys)
  expect(optionsWith(/\b(URL|Content)\b/).toSorted()).toEqual(known.sort())
})

describe.each(Object.entries(textFiles))('%s', (_, read) => {
  test.each([
    ['a byte order mark', Buffer.from(`\ufeff${clean}`)],
    ['CRLF', Buffer.from(clean.replaceAll('\n', '\r\n'))],
    ['UTF-16', Buffer.from(`\ufeff${clean.replaceAll('\n', '\r\n')}`, 'utf16le')],
    ['UTF-16, big-endian', Buffer.from(`\ufeff${clean}`, 'utf16le').swap16()],
  ])('reads a file with %s like a clean one', (_, bytes) => {
    const saved = (content: string | Buffer) => {
      const path = join(writeFolder(), 'file')
      writeFileSync(path, content)
      return read(path)
    }
    expect(saved(bytes)).toEqual(saved(clean))
  })
})

const password = 'fake-password-one'

describe.each(Object.entries(uploads))('%s', (_, upload) => {
  test.each([
    ['.env', `DB_PASSWORD=${password}\n`],
    ['tls.pem', `-----BEGIN PRIVATE KEY-----\n${password}\n`],
  ])('keeps %s private, does not show it, and says how a program can read it', async (name, content) => {
    const { events, warnings } = await run(upload(name, content))
    expect(await sh(`stat -c %a app/${name}`)).toBe('600')
    expect(JSON.stringify(events)).not.toMatch(new RegExp(`${password}|${sha256(content)}`))
    expect(warnings).toEqual([expect.stringMatching(/is private \(0600\).*owner: 'USER'/)])
    expect((await run(upload(name, content))).warnings).toEqual([])
  })

  test('makes a secret file private that was readable to all, except for the group that is named', async () => {
    await sh('mkdir app; echo A=old-password >app/.env')
    const { events, warnings } = await run(upload('.env', `A=${password}\n`, { owner: 'root:daemon' }))
    expect(await sh('stat -c "%a %G" app/.env')).toBe('640 daemon')
    expect([JSON.stringify(events), warnings]).toEqual([expect.not.stringMatching(/-password/), []])
  })

  test('shows an example, and leaves it readable', async () => {
    expect(JSON.stringify((await run(upload('.env.example', 'A=1\n'))).events)).toContain('+A=1')
    expect(await sh('stat -c %a app/.env.example')).toBe('644')
  })
})

test("a folder's fileMode does not open its secret files, and its .git is uploaded only by name", async () => {
  const from = writeFolder({ '.env': 'A=1', page: '', '.git/config': '', 'lib/.git/config': '' })
  const site = r.folder({ path: '/srv/app', from, fileMode: '0664', prune: true })
  const list = () => sh("find app -type f -printf '%P %m\\n' | sort")
  await run(site)
  expect(await list()).toBe('.env 600\npage 664')
  expect((await run(site, r.folder({ path: '/srv/app/.git', from: join(from, '.git') }))).exit).toBe(0)
  expect(await list()).toBe('.env 600\n.git/config 644\npage 664')
})

test("an edit does not show a secret file's other lines", async () => {
  await sh(`echo DB_PASSWORD=${password} >.env`)
  const { events, outcomes } = await run(r.editFile({ path: '/srv/.env', edits: [{ line: 'PORT=80' }] }))
  expect([outcomes, JSON.stringify(events)]).toEqual(['changed', expect.not.stringContaining(password)])
})

test('the plan says why a Secret makes a file private', async () => {
  const content = new Secret(password)
  await sh('touch main.cf')
  const { events, warnings } = await run(
    r.file({ path: '/srv/token', content }),
    r.file({ path: '/srv/main.cf', content }),
  )
  expect(JSON.stringify(events)).toContain('"before":null,"after":"0600","why":"it holds a secret"')
  expect(warnings).toEqual([expect.stringContaining('/srv/main.cf holds passwords or keys')])
})

test('a token in a URL is not shown', async () => {
  const url = 'http://fake-token-one@127.0.0.1:9/x'
  await sh(
    "mkdir bin; printf '#!/bin/sh\\nexit 7\\n' >bin/curl; chmod +x bin/curl; mount --bind bin/curl /usr/bin/curl",
  )
  onTestFinished(() =>
    root()
      .sh('umount /usr/bin/curl')
      .then(() => undefined),
  )
  const { events, failure } = await run(r.download({ url, sha256: sha256(''), path: '/srv/x' }))
  expect(failure?.message).toContain('http://***@127.0.0.1:9/x')
  expect(JSON.stringify(events)).not.toContain('fake-token')
})

describe('a file that a container mounts', () => {
  const path = '/srv/app/conf'
  const writers: Readonly<Record<string, () => ResourceList>> = {
    copy: () => [r.copy({ from: '/srv/new', path })],
    download: () => [r.download({ url: 'file:///srv/new', sha256: sha256('new\n'), path, backup: true })],
    editFile: () => [r.editFile({ path, edits: [{ replace: /old/, with: 'new' }] })],
    file: () => [r.file({ path, content: 'new\n' })],
    folder: () => r.folder({ path: '/srv/app', from: writeFolder({ a: '', conf: 'new\n', z: '' }) }),
  }

  test.each(Object.entries(writers))('gets the new content from %s', async (_, write) => {
    await sh('mkdir app; echo old >app/conf; chmod 640 app/conf; echo new >new; touch seen')
    const script = `mount --bind ${path} /srv/seen; echo ready; read -r _`
    const [program = '', ...args] = [...root().mountNamespacePrefix, 'unshare', '--mount', 'sh', '-c', script]
    const container = spawn(program, args)
    onTestFinished(() => void container.stdin.end())
    await waitForOutput(container, /ready/)
    expect(await run(write())).toMatchObject({ exit: 0, warnings: [] })
    expect(
      await sh(`cd /proc/${container.pid}/root/srv; cat seen; stat -c %a seen; ls -A app | grep andamio || :`),
    ).toBe('new\n640')
  })
})
