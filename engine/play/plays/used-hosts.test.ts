/** Roles on hosts with a history: what they do not declare stays, or `--check` says that it cannot. */
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, expectTypeOf, it } from 'vitest'
import { Late } from '../../resource/late.ts'
import type { ResourceList } from '../../resource/resource.ts'
import { resources as r } from '../../resources/catalogue.ts'
import { sha256 } from '../../resources/content.ts'
import { directory } from '../../resources/directory.ts'
import { file } from '../../resources/file.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { Secret } from '../../shell/secret.ts'
import { whyNotReadOnly } from '../../shell/testing/read-only.ts'
import { suiteNeeds } from '../../testing/needs.ts'
import { useStateHome, writeFolder } from '../../testing/scratch.ts'
import { defineRole } from '../roles/role.ts'
import { runRole } from '../testing/run-role.ts'

suiteNeeds('setfacl', 'setfattr', 'chattr', 'curl', 'git')
const root = usePrivateRoot()
useStateHome()
beforeEach(() => root().sh('rm -rf /var/lib/andamio; mount -t tmpfs -o size=8m,mode=755 none /srv'))
afterEach(() => root().sh('umount -R /srv'))

const path = '/srv/f'
const edits = [{ line: 'b' }]
const sh = (script: string) => root().sh(`cd /srv; ${script}`)
const run = (...list: ResourceList) => runRole(root().connection, () => list)
const check = (...list: ResourceList) => runRole(root().connection, () => list, { check: true, diff: true })
const diffOf = async (...list: ResourceList) => JSON.stringify((await check(...list)).events)
const roleLine = /used-hosts\.test\.ts:\d+/

/** Checks, runs and runs again. Returns the warnings, which the check must have predicted. */
async function converge(...list: ResourceList): Promise<string> {
  const [predicted, actual, again] = [await check(...list), await run(...list), await run(...list)]
  expect(predicted.failure ?? actual.failure).toBeUndefined()
  expect(actual.outcomes).toBe(predicted.outcomes.replaceAll('would-change', 'changed'))
  expect(actual.warnings).toEqual(predicted.warnings)
  expect(again).toMatchObject({ outcomes: expect.stringMatching(/^(ok ?)+$/), roundTrips: 1 })
  return actual.warnings.join('\n')
}

/** Returns the code with which the check and the run both refuse, at the line of the role. */
async function refusal(...list: ResourceList): Promise<string | undefined> {
  const [{ failure }, actual] = [await check(...list), await run(...list)]
  expect(actual.failure).toEqual(failure)
  expect(failure?.place).toMatch(roleLine)
  return failure?.code
}

describe('--diff', () => {
  it.each(['chmod 640 f', 'chmod 750 .'])('shows no existing text after %s, unless asked', async script => {
    await sh(`echo password=hunter2 >f; ${script}`)
    expect(await diffOf(r.editFile({ path, edits }))).not.toContain('hunter2')
    expect(await diffOf(r.file({ path, content: '' }))).not.toContain('hunter2')
    expect(await diffOf(r.editFile({ path, edits, showDiff: true }))).toContain('hunter2')
  })

  // This process does not mask a mixed secret, so it is like one of an earlier run.
  const line = new Secret('token=swordfish', { mixed: true })
  it.each([
    ['a file', '', () => r.file({ path, content: line })],
    ['an edit', 'touch f', () => r.editFile({ path, edits: [{ line }] })],
    ['a copy', '', () => [r.file({ path: '/srv/g', content: line }), r.copy({ from: '/srv/g', path })]],
    ['a link', 'touch f; ln -s f g', () => r.file({ path: '/srv/g', content: line, follow: true })],
    ['an earlier release', 'printf token=swordfish >f', () => r.file({ path, content: line })],
  ])('never shows a secret that came by %s, nor its hash', async (_, script, declare) => {
    await sh(script)
    await converge(declare())
    const hash = await sh('grep -q swordfish f; sha256sum f | cut -c -64')
    for (const later of [r.editFile({ path, edits, showDiff: true }), r.file({ path, content: '', showDiff: true })])
      expect(await diffOf(later)).not.toMatch(new RegExp(`swordfish|${hash}`))
  })
})

it.each([
  ['an edit', () => r.editFile({ path, edits })],
  ['an edit in place', () => r.editFile({ path, edits, inPlace: true })],
  ['a file', () => r.file({ path, content: 'b', preserve: true })],
  ['a large file', () => r.file({ path, content: 'b'.repeat(2e6), preserve: true })],
  ['a copy', () => r.copy({ path, from: '/etc/passwd', preserve: true })],
])('%s keeps the ACL, extended attributes, mode and owner', async (_, declare) => {
  const attributes = 'getfacl f; getfattr -dm - f; ls -A'
  const before = await sh(`echo a >f; chown 12:34 f; chmod 600 f; setfacl -m u:nobody:rw f
setfattr -n trusted.k -v v f; setfacl -dm u:daemon:r .; ${attributes}`)
  expect(await converge(declare())).toBe('')
  expect(await sh(`grep -q b f; ${attributes}`)).toBe(before)
})

it('a file that an archive replaces keeps its ACL, and gets the mode of the archive', async () => {
  const sum = await sh(
    'echo b >f; chmod 750 f; tar -cf a.tar f; echo a >f; setfacl -m u:nobody:r,o:r f; sha256sum a.tar',
  )
  await converge(r.archive({ path: '/srv', url: 'file:///srv/a.tar', sha256: sum.slice(0, 64) }))
  expect(await sh('cat f; stat -c %a f; getfacl f | grep nobody')).toBe('b\n750\nuser:nobody:r--')
})

it('sets a key in the section that is named, and refuses one that appears twice', async () => {
  await sh("printf '[a]\\nport=1\\n[b]\\nport=2\\n[b]\\n' >f")
  await converge(r.editFile({ path, edits: [{ section: 'a', key: 'port', value: 9 }] }))
  expect(await refusal(r.editFile({ path, edits: [{ section: 'b', key: 'port', value: 9 }] }))).toBe('edit-refused')
  expect(await sh('cat f')).toBe('[a]\nport=9\n[b]\nport=2\n[b]')
})

describe('modes and owners that a role leaves open', () => {
  const secret = new Secret('token=swordfish', { mixed: true })

  it('stay as they are, also within one upload', async () => {
    await sh('mkdir -m 2700 d; touch f g h; chmod 600 f g h; chown daemon:adm d f g h')
    const declared = r.file({ path: '/srv/g', content: '', mode: '0644' })
    const reset = r.file({ path: '/srv/h', content: '', preserve: false })
    expect(await converge(r.directory({ path: '/srv/d' }), r.file({ path, content: 'n' }), declared, reset)).toBe('')
    expect(await sh("stat -c '%a %U:%G' d f g h")).toBe(
      '2700 daemon:adm\n600 daemon:adm\n644 daemon:adm\n644 root:root',
    )
  })

  it("are restored by the lab's own roles", async () => {
    await sh('mkdir -m 700 d; touch f; chmod 600 f; chown daemon d f')
    await converge(directory({ path: '/srv/d' }), file({ path, content: '' }))
    expect(await sh("stat -c '%a %U' d f")).toBe('755 root\n644 root')
  })

  it.each([
    ['a new file', ':', '600', () => r.file({ path, content: secret })],
    ['late content', ':', '600', () => r.file({ path, content: new Late('token', () => secret) })],
    ['a public file', 'printf token=swordfish >f', '600', () => r.file({ path, content: secret })],
    ["a group's file", 'touch f; chmod 640 f', '640', () => r.file({ path, content: secret })],
    ['an edit', 'touch f', '600', () => r.editFile({ path, edits: [{ line: secret }] })],
    ['a copy', 'touch f; echo a >g; chmod 600 g', '600', () => r.copy({ from: '/srv/g', path })],
    ['a declared mode', ':', '644', () => r.file({ path, content: secret, mode: '0644' })],
  ])('keep others from a secret: %s', async (_, script, mode, declare) => {
    await sh(script)
    await converge(declare())
    expect(await sh('stat -c %a f')).toBe(mode)
  })

  it('follow the private and executable files of a folder, which no diff shows', async () => {
    const from = writeFolder({ key: 'hunter2', old: 'hunter2', run: '', page: 'welcome', 'keys/a': 'hunter2' })
    for (const [name, mode] of Object.entries({ key: 0o600, old: 0o600, run: 0o755, keys: 0o700 }))
      chmodSync(join(from, name), mode)
    await sh('mkdir d; touch d/old d/run d/page; chmod 664 d/page')
    const copies = () => r.folder({ path: '/srv/d', from })
    const diff = await diffOf(copies())
    expect(diff).toContain('welcome')
    expect(diff).not.toMatch(new RegExp(`hunter2|${sha256('hunter2')}`))
    await converge(copies())
    expect(await sh('cd d; stat -c %a . key old run page keys | xargs')).toBe('755 600 600 755 664 700')
  })

  it('hide the text of a new private file', async () => {
    expect(await diffOf(r.file({ path, content: 'hunter2', mode: '0600' }))).not.toContain('hunter2')
  })
})

describe('accounts', () => {
  it('uses a group that exists, and accepts a dot in a name', async () => {
    await sh('groupadd team')
    await converge(
      r.user({ name: 'team' }),
      r.user({ name: 'john.doe' }),
      r.file({ path, content: '', owner: 'john.doe' }),
    )
    expect(await sh('id -gn team; stat -c %U:%G f')).toBe('team\njohn.doe:john.doe')
  })

  it('warns if its name puts a new user into a system group', async () => {
    await sh('groupadd --system wardens')
    expect(await converge(r.user({ name: 'wardens' }))).toContain('rights of the system group wardens')
  })

  it('refuses a new user whose name would give it the rights of root', async () => {
    await sh('groupadd --force --system admin')
    expect(await refusal(r.user({ name: 'admin' }))).toBe('account-conflict')
    await converge(r.user({ name: 'admin', group: 'users' }))
  })

  it("takes an owner's primary group if none has its name", async () => {
    await sh('useradd -N -g users bob; touch g')
    const owner = 'bob'
    await converge(
      r.directory({ path: '/srv/d', owner }),
      r.file({ path, content: 'x', owner }),
      r.permissions({ path: '/srv/g', owner }),
    )
    expect(await sh('stat -c %U:%G d f g | uniq')).toBe('bob:users')
    expect(await refusal(r.file({ path, content: 'x', owner: 'bob:bob' }))).toBe('prerequisite-missing')
    await converge(r.user({ name: 'eva', group: 'users' }), r.file({ path, content: 'x', owner: 'eva' }))
  })

  it('refuses a number that is taken, and the removal of a primary group', async () => {
    for (const resource of [r.user({ name: 'new', uid: 1 }), r.group({ name: 'new', gid: 1 }), r.groupAbsent('daemon')])
      expect(await refusal(resource)).toBe('account-conflict')
  })
})

describe('links and mounts', () => {
  it('writes hard links in place, or warns', async () => {
    await sh('echo a >f; ln f g')
    expect(await converge(r.editFile({ path, edits, inPlace: true, backup: true }))).toBe('')
    expect(await converge(r.editFile({ path, edits: [{ line: 'c' }] }))).toContain('has 2 hard links')
    expect(await sh('cat g f~')).toBe('a\nb\na')
  })

  it('writes to a mount point only in place', async () => {
    await sh('echo long >g; touch f; mount --bind g f')
    expect(await refusal(r.editFile({ path, edits }))).toBe('path-mounted')
    await converge(r.file({ path, content: 'b', inPlace: true }))
    expect(await sh('cat g')).toBe('b')
  })

  it('follows a link when asked, unless it leads nowhere', async () => {
    await sh('mkdir d; ln -s d l; echo a >g; ln -s g f')
    await converge(
      r.editFile({ path, edits, follow: true }),
      r.directory({ path: '/srv/l', mode: '0700', follow: true }),
    )
    expect(await sh('readlink f l; cat g; stat -c %a d; rm g')).toBe('g\nd\na\nb\n700')
    expect(await refusal(r.file({ path, content: '', follow: true }))).toBe('prerequisite-missing')
  })

  it('does not turn a link to a private file into a public file with preserve', async () => {
    await sh('echo a >g; chmod 600 g; ln -s g f')
    const options = { path, content: 'b', preserve: true }
    expect(await refusal(r.directory({ path: '/srv/first' }), r.file(options))).toBe('path-occupied')
    await converge(r.file({ ...options, follow: true }))
    expect(await sh('stat -Lc %a f')).toBe('600')
  })

  it("updates a user's checkout behind their link to a shared folder", async () => {
    await sh(`git init -q origin; git -C origin -c user.name=lab -c user.email=lab@example.org commit -qm 1 --allow-empty
git clone -q origin shared/code; git -C shared/code remote set-url origin /moved; ln -s shared l
chown -hR daemon origin shared/code l`)
    const options = { repository: '/srv/origin', user: 'daemon' }
    await converge(r.gitCheckout({ ...options, path: '/srv/l/code' }))
    expect(await refusal(r.gitCheckout({ ...options, path: '/srv/l/new' }))).toBe('link-untrusted')
  })

  const below = '/srv/l/f'
  it.each([
    () => [r.directory({ path: '/srv/first' }), r.file({ path: below, content: '' })],
    () => r.file({ path: '/srv/of-root/f', content: '' }),
    () => r.editFile({ path: below, edits }),
    () => r.editFile({ path, edits, follow: true }),
    () => r.directory({ path: '/srv/l/new/deep' }),
    () => r.permissions({ path: below, owner: 'daemon' }),
    () => r.fileAbsent(below),
    () => r.directoryAbsent('/srv/l/sub'),
    () => r.archive({ path: '/srv/l', url: 'file:///srv/a.tar', sha256: sha256('') }),
  ])("does not follow a user's link to what is not theirs: %#", async declare => {
    const listing = 'ls -lR --full-time d'
    const before = await sh(
      `mkdir -p d/sub; echo a >d/f; ln -s d l; ln -s d/f f; chown -h nobody l f; ln -s l of-root; ${listing}`,
    )
    expect(await refusal(declare())).toBe('link-untrusted')
    expect(await sh(listing)).toBe(before)
  })

  it("unpacks through a user's link only to their own folder", async () => {
    const sum = await sh(
      'mkdir l d; touch l/f; tar -cf a.tar l; rm -r l; ln -s d l; chown -h nobody l; sha256sum a.tar',
    )
    const archive = r.archive({ path: '/srv', url: 'file:///srv/a.tar', sha256: sum.slice(0, 64) })
    expect((await run(archive)).failure?.cause).toContain('belongs to nobody')
    expect(await sh('ls d; chown nobody d')).toBe('')
    await converge(archive, r.file({ path: '/srv/l/g', content: '' }))
  })
})

it.each(['chattr +i f', 'chattr +a f', 'chattr +i .', 'mount -o remount,ro /srv'])('refuses after %s', async script => {
  await sh(`echo a >f; ${script}`)
  for (const resource of [r.editFile({ path, edits }), r.file({ path, content: '' }), r.fileAbsent(path)])
    expect(await refusal(resource)).toBe('path-read-only')
  expect(await sh('ls -A; cat f')).toBe('f\na')
})

it('lets an earlier command unlock a file', async () => {
  await sh('echo a >f; chattr +i f')
  await converge(r.command({ id: 'unlock', run: `chattr -i ${path}`, freshAfter: [] }), r.editFile({ path, edits }))
})

it.each([
  [false, 9e6],
  [true, 5e6],
])('keeps the file if the disk fills up (in place: %s)', async (inPlace, size) => {
  await sh('echo a >f; chmod 600 f')
  const { failure } = await run(r.file({ path, content: 'b'.repeat(size), inPlace }))
  expect(failure?.place).toMatch(roleLine)
  expect(String(failure?.stderr)).toContain('No space left')
  expect(await sh('ls -A; cat f; stat -c %a f')).toBe('f\na\n600')
})

it('keeps a copy if a write in place fails and cannot be undone', async ({ onTestFinished }) => {
  onTestFinished(async () => void (await sh('rm /usr/local/sbin/truncate')))
  await sh('echo a >f; ln -s /bin/false /usr/local/sbin/truncate')
  const { failure } = await run(r.file({ path, content: 'longer', inPlace: true }))
  expect(String(failure?.stderr)).toContain(await sh('grep -lx a /srv/.andamio-*/old'))
})

it('refuses a file that cron would ignore for its mode, also if it exists', async () => {
  await sh('mkdir -p /etc/cron.daily')
  const job = () => [r.directory({ path: '/srv/first' }), r.file({ path: '/etc/cron.daily/dump', content: '' })]
  expect(await refusal(job())).toBe('playbook-invalid')
  await sh('touch /etc/cron.daily/dump')
  expect(await refusal(job())).toBe('playbook-invalid')
  await sh('chmod 755 /etc/cron.daily/dump')
  expect(await converge(job())).toBe('')
})

it('refuses to write the corrupted output of a read, and one that is too long', async () => {
  const write = (script: string) => r.read({ id: 'value', script }, content => [r.file({ path, content })])
  expect((await run(write("printf 'caf\\351'"))).failure?.message).toContain('is not UTF-8')
  const { failure } = await run(write('head -c 17M /dev/zero | tr "\\0" x'))
  expect(JSON.stringify(failure)).toMatch(/read value.*longer than 15 MiB/)
  expect(await sh('ls')).toBe('')
})

it('removes the staging folder of a killed upload, and not that of a running one or of another host', async () => {
  const stage = '.andamio-$(hostname)'
  const running = `${stage}-${process.pid}-a`
  await sh(`mkdir ${stage}-99999999-a ${running} .andamio-other-99999999-a; touch ${stage}-99999999-a/0`)
  await converge(r.file({ path, content: '' }))
  expect(await sh('ls -A')).toBe(await sh(`echo ${running} .andamio-other-99999999-a f | xargs ls -d`))
})

it('keeps the bytes of another encoding, and does not guess it', async () => {
  await sh("printf 'caf\\351\\n' >f")
  await converge(r.editFile({ path, edits }))
  expect(await refusal(r.editFile({ path, edits: [{ line: 'ñ' }] }))).toBe('edit-refused')
  expect(await refusal(r.editFile({ path, edits: [{ remove: /contraseña/ }] }))).toBe('edit-refused')
  expect(await refusal(r.editFile({ path, edits: [{ line: '€' }], encoding: 'latin1' }))).toBe('edit-refused')
  await converge(r.editFile({ path, edits: [{ line: 'ñ' }], encoding: 'latin1' }))
  expect(atob(await sh('base64 f'))).toBe('café\nb\nñ\n')
})

it('counts a failed attempt as ignored, and not as changed', async () => {
  await sh("printf '\\0' >f")
  for (const how of [check, run]) {
    const { events } = await how(r.attempt([r.editFile({ path, edits })]))
    expect(events.at(-1)).toMatchObject({ exit: 0, hosts: { a: { changed: 0, ignored: 1 } } })
  }
})

it('accepts interfaces in vars', () => {
  interface Person {
    name: string
  }
  const role = defineRole({ name: 'own', summary: '', vars: { people: [] as Person[] }, resources: () => [] })
  expectTypeOf<Parameters<typeof role.resources>[0]['people']>().toEqualTypeOf<Person[]>()
})

it('only reads when it probes', () => {
  for (const { probe } of [
    r.editFile({ path, edits, follow: true, owner: 'bob' }),
    r.aptPackages(['mawk']),
    r.systemdUnit({ name: 'a' }),
  ])
    expect(probe.of === 'host' && whyNotReadOnly('sh -s', probe.script(probe.keys))).toBeUndefined()
})

it.each(['Debian-snmp', 'First.Last', 'ana@example.org', 'pc1$'])('manages the account %s', async name => {
  await converge(
    r.user({ name, home: '/srv/home', groups: [name, 'adm'], passwordHash: '*' }),
    r.file({ path, content: '', owner: name }),
    r.authorizedKeys({ user: name, keys: [] }),
  )
  expect(await sh('stat -c %U f')).toBe(name)
})
