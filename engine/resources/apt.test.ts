import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { type AnyResource, absent, present } from '../resource/resource.ts'
import { aptGet } from './apt-get.ts'
import { aptHold, aptHoldAbsent, aptPackages, aptPackagesAbsent } from './apt-packages.ts'
import { aptRepository, aptRepositoryAbsent } from './apt-repository.ts'
import { whileLocked } from './testing/apt-lock.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { asRole, failureOf, refusalOf, runAsPredicted, runList } from './testing/run-list.ts'

// A real repository in the private root: three packages, signed by a new key. Other repositories and this machine's
// packages are hidden, because dpkg would read them each time, and a dpkg of this machine may be running.
const makeRepository = `
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*
: >/var/lib/dpkg/status; rm -f /var/lib/dpkg/updates/* /var/lib/dpkg/triggers/*
export GNUPGHOME=/srv/gpg; mkdir -m 0700 /srv/gpg; mkdir /srv/repo; cd /srv/repo
gpg --batch --quiet --passphrase '' --quick-gen-key lab@example.org future-default >/dev/null 2>&1
pack() {
  mkdir -p "/srv/$1/DEBIAN" "/srv/$1/usr/share/$1"; echo "$2" >"/srv/$1/usr/share/$1/version"
  printf 'Package: %s\\nVersion: %s\\nArchitecture: all\\nMaintainer: lab <lab@example.org>\\nDescription: test\\n%s' \\
    "$1" "$2" "\${3:-}" >"/srv/$1/DEBIAN/control"
  dpkg-deb --root-owner-group --build "/srv/$1" "$1_$2.deb" >/dev/null
}
pack andamio-base 1.0; pack andamio-base 2.0-1; pack andamio-tool 1.5 'Depends: andamio-base
'
# The relations of Debian 12's docker.io 20.10.24+dfsg1-1+deb12u1 to its runtime, by apt-cache show, and those of
# docker/containerd-packaging, debian/control at 2161c61; and one that any containerd will do for.
pack containerd 1.6.20 'Depends: runc (>= 0.1.0~)
'; pack runc 1.1.5; pack docker.io 20.10.24 'Depends: containerd (>= 1.4~), runc (>= 1.0.0~rc8~)
'; pack containerd-user 1.0 'Depends: containerd
'; pack containerd.io 2.3.6-1 'Provides: containerd, runc
Conflicts: containerd, runc
Replaces: containerd, runc
'
cat >release <<'END'
dpkg-scanpackages --multiversion . 2>/dev/null >Packages
printf 'Origin: lab\\nSuite: lab\\nDate: %s\\nSHA256:\\n %s %s Packages\\n' "$(date -Ru)" \\
  "$(sha256sum Packages | cut -d' ' -f1)" "$(stat -c %s Packages)" >Release
gpg --batch --yes --quiet --clearsign --output InRelease Release
END
sh release; gpg --armor --export >key.asc; gpgconf --kill all
gpg --list-keys --with-colons | sed -n 's/^fpr:*\\([^:]*\\):$/\\1/p' | head -1`

const root = usePrivateRoot()
let fingerprint = ''
let content = ''
const repository = () =>
  aptRepository({ name: 'lab', uri: 'file:/srv/repo', suite: './', key: { content, fingerprint } })

beforeAll(async () => {
  fingerprint = await root().sh(makeRepository)
  content = await root().sh('cat /srv/repo/key.asc')
})

test('a repository obeys the laws, and its lists are fetched', async () => {
  await assertResourceContract(root(), { wish: repository(), undo: aptRepositoryAbsent('lab') })
  await repository().apply(root().writer, absent)
  expect(await root().sh('apt-cache policy andamio-base')).toContain('2.0-1')
})

test('missing lists are fetched again', async () => {
  await root().sh('rm -f /var/lib/apt/lists/*Release')
  const is = await probeState(root(), repository())
  const changes = repository().diff(is, { change: () => false })
  expect(changes).toEqual([{ attribute: 'lists', before: null, after: '_srv_repo_._' }])
  await repository().apply(root().writer, is)
  expect(repository().diff(await probeState(root(), repository()), { change: () => false })).toEqual([])
})

test('a key other than the pinned one is refused before anything is written', () => {
  const other = { content, fingerprint: fingerprint.replaceAll(/[0-9]/g, 'A') }
  const wish = () => aptRepository({ name: 'lab', uri: 'file:/srv/repo', suite: './', key: other })
  expect(wish).toThrow('is not the pinned one')
})

test('address, suite, key and fingerprint may be late', () => {
  const late = (what: string) => new Late<string>(what, () => undefined)
  const key = { content: late('key of the mirror'), fingerprint: late('its fingerprint') }
  const wish = aptRepository({ name: 'lab', uri: late('address of the mirror'), suite: late('codename'), key })
  expect(wish.diff(absent, { change: () => false })).toEqual([
    { attribute: 'key', before: null, after: { late: 'key of lab' } },
    { attribute: 'source', before: null, after: { late: 'source of lab' } },
    { attribute: 'lists', before: null, after: { late: 'source of lab' } },
  ])
})

test('packages obey the laws, with their dependencies and in the declared version', async () => {
  const packages = ['andamio-tool', { name: 'andamio-base', version: '1.*' }]
  const undo = aptPackagesAbsent(['andamio-tool', 'andamio-base'])
  await assertResourceContract(root(), { wish: aptPackages(packages), undo })
})

test('a declared version is reported without its wildcard', () => {
  const wish = (version: string) => aptPackages([{ name: 'tool', version }])
  const changes = ['1.36.3-*', '1:2.2+*', '1.36.3-1.1'].map(version =>
    wish(version).diff(absent, { change: () => false }),
  )
  expect(changes.flat().map(({ after }) => after)).toEqual(['1.36.3', '1:2.2', '1.36.3-1.1'])
})

test('a held package obeys the laws', async () => {
  await aptPackages(['andamio-base']).apply(root().writer, absent)
  await assertResourceContract(root(), { wish: aptHold(['andamio-base']), undo: aptHoldAbsent(['andamio-base']) })
})

test('packages are never downgraded', async () => {
  const older = aptPackages([{ name: 'andamio-base', version: '1.0' }])
  const is = await probeState(root(), older)
  expect(older.diff(is, { change: () => false })).toEqual([
    { attribute: 'andamio-base', before: '2.0-1', after: '1.0' },
  ])
  expect(older.refuse?.(is, { change: () => false })).toMatchObject({ code: 'package-newer' })
  await expect(older.apply(root().writer, is)).rejects.toMatchObject({
    failure: { code: 'apt-failed', cause: expect.stringContaining('downgraded') },
  })
})

test('an older version on hold is refused beforehand; without the hold, it is upgraded', async () => {
  const hold = 'apt-get -qq install --allow-downgrades -y andamio-base=1.0 >/dev/null; apt-mark hold andamio-base'
  await root().sh(`${hold}; apt-get -qq --allow-change-held-packages -y purge andamio-tool >/dev/null 2>&1 || :`)
  const newer = aptPackages([{ name: 'andamio-base', version: '2.0-*' }])
  const held = await probeState(root(), newer)
  expect(newer.refuse?.(held, { change: () => false })).toMatchObject({ code: 'package-held' })
  await expect(newer.apply(root().writer, held)).rejects.toMatchObject({ failure: { code: 'apt-failed' } })
  await root().sh('apt-mark unhold andamio-base')
  const free = await probeState(root(), newer)
  expect(newer.refuse?.(free, { change: () => false })).toBeUndefined()
  await newer.apply(root().writer, free)
  expect(newer.diff(await probeState(root(), newer), { change: () => false })).toEqual([])
})

test('a role upgrades a package that it holds itself, and the hold outlasts a failure', async () => {
  await root().sh('apt-get -qq install --allow-downgrades -y andamio-base=1.0; apt-mark hold andamio-base')
  onTestFinished(async () => void (await root().sh('apt-mark unhold andamio-base')))
  const wish = (version: string) => aptPackages([{ name: 'andamio-base', version }])
  expect(await refusalOf(root(), ...asRole(wish('2.*'), aptHold(['runc'])))).toBe('package-held')
  expect((await failureOf(root(), asRole(wish('9.*'), aptHold(['andamio-base']))))?.code).toBe('apt-failed')
  expect(await root().sh('apt-mark showhold')).toBe('andamio-base')
  expect(await runAsPredicted(root(), ...asRole(wish('2.*'), aptHold(['andamio-base'])))).toMatchObject([
    { attribute: 'andamio-base', before: '1.0', after: '2' },
  ])
})

test("a hold that cannot be restored does not hide apt's error", async () => {
  await root().sh(`apt-mark hold andamio-base
printf '#!/bin/sh\ncase " $* " in (*" hold "*) exit 1 ;; esac; exec /usr/bin/apt-mark "$@"' >/usr/local/sbin/apt-mark
chmod +x /usr/local/sbin/apt-mark`)
  onTestFinished(async () => void (await root().sh('rm /usr/local/sbin/apt-mark; apt-mark unhold andamio-base')))
  const list = asRole(aptPackages([{ name: 'andamio-base', version: '9.*' }]), aptHold(['andamio-base']))
  expect(JSON.stringify(await failureOf(root(), list))).toContain('9.*')
})

test('a removal removes only the named packages', async () => {
  await aptPackages(['andamio-tool']).apply(root().writer, absent)
  const removal = aptPackagesAbsent(['andamio-base'])
  await expect(removal.apply(root().writer, await probeState(root(), removal))).rejects.toMatchObject({
    failure: {
      code: 'apt-failed',
      stderr: expect.arrayContaining([expect.stringContaining('andamio-tool depends on')]),
    },
  })
})

test('a removal that another package prevents removes nothing, and names that package', async () => {
  await root().sh('dpkg --install /srv/repo/runc_1.1.5.deb')
  onTestFinished(async () => void (await root().sh('dpkg --purge runc')))
  const failure = await failureOf(root(), [aptPackagesAbsent(['runc', 'andamio-base'], { purge: true })])
  expect(failure?.next).toContain('Nothing was removed. Add andamio-tool to')
  expect(await root().sh('cat /usr/share/runc/version')).toBe('1.1.5')
})

test('the removal of a virtual package warns that its provider stays', async () => {
  await root().sh(`cd /srv; mkdir -p -m 755 client/DEBIAN
printf 'Package: andamio-client\\nVersion: 1\\nArchitecture: all\\nMaintainer: test\\nDescription: test\\n' >client/DEBIAN/control
printf 'Provides: any-client\\nConflicts: any-client\\n' >>client/DEBIAN/control
dpkg-deb --build client; dpkg --install client.deb`)
  expect(await runList(root(), asRole(aptPackagesAbsent(['any-client'])))).toMatchObject({
    changes: [],
    warnings: [expect.stringContaining('any-client is a virtual package')],
  })
  expect(await runAsPredicted(root(), ...asRole(aptPackagesAbsent(['any-client', 'andamio-client'])))).toMatchObject([
    { attribute: 'andamio-client' },
  ])
})

test('a removal leaves the configuration and data of a package', async () => {
  await root().sh(`cd /srv; mkdir -p -m 755 db/DEBIAN db/etc; touch db/etc/db.conf /srv/table
printf 'Package: andamio-db\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: test\n' >db/DEBIAN/control
echo /etc/db.conf >db/DEBIAN/conffiles
printf '#!/bin/sh\n[ "$1" != purge ] || rm /srv/table\n' >db/DEBIAN/postrm; chmod 755 db/DEBIAN/postrm
dpkg-deb --build db; dpkg --install db.deb`)
  expect(await runAsPredicted(root(), aptPackagesAbsent(['andamio-db']))).toMatchObject([{ before: '1', after: null }])
  expect(await root().sh('ls /etc/db.conf /srv/table')).toBe('/etc/db.conf\n/srv/table')
})

test('the work of a killed dpkg is finished', async () => {
  await root().sh(`dpkg --unpack --force-downgrade /srv/repo/andamio-tool_1.5.deb >/dev/null 2>&1`)
  const wish = aptPackages(['andamio-tool'])
  const is = await probeState(root(), wish)
  const before = '1.5, unpacked'
  expect(wish.diff(is, { change: () => false })).toEqual([{ attribute: 'andamio-tool', before, after: 'installed' }])
  await wish.apply(root().writer, is)
  expect(wish.diff(await probeState(root(), wish), { change: () => false })).toEqual([])
})

test('a package that was only unpacked is configured, though its script leaves a daemon (ansible#3421, ansible#7452)', async () => {
  await root().sh(`mkdir -p /srv/daemon/DEBIAN; cd /srv/daemon
sed 's/andamio-base/andamio-daemon/' ../andamio-base/DEBIAN/control >DEBIAN/control
printf '#!/bin/sh\\nwhile [ -d /srv/daemon ]; do sleep 0.05; done &\\n' >DEBIAN/postinst; chmod 755 DEBIAN/postinst
dpkg-deb --root-owner-group --build . ../daemon.deb; dpkg --unpack ../daemon.deb`)
  onTestFinished(async () => void (await root().sh('rm -r /srv/daemon; dpkg --purge andamio-daemon')))
  await assertResourceContract(root(), { wish: aptPackages(['andamio-daemon']) })
})

test('packages that an installation would remove are named by the check, and by a run without `replaces`', async () => {
  await aptPackages(['docker.io', 'containerd-user']).apply(root().writer, absent)
  const wish = aptPackages([{ name: 'containerd.io', version: '2.3.*', replaces: ['containerd', 'runc'] }])
  const is = await probeState(root(), wish)
  expect(wish.diff(is, { change: () => false })).toEqual([{ attribute: 'containerd.io', before: null, after: '2.3' }])
  expect(wish.refuse?.(is, { change: () => false })).toMatchObject({
    code: 'package-conflict',
    message: 'Installing containerd.io would remove containerd 1.6.20, docker.io 20.10.24, runc 1.1.5',
    next: expect.stringMatching(/apt-get remove containerd docker\.io runc$/),
  })
  await expect(aptPackages(['containerd.io']).apply(root().writer, absent)).rejects.toMatchObject({
    failure: {
      code: 'package-conflict',
      message: 'Installing containerd.io would remove containerd, docker.io, runc',
    },
  })
  await root().sh('dpkg --purge docker.io containerd-user containerd runc')
  const free = await probeState(root(), wish)
  expect(free).toEqual(absent)
  await wish.apply(root().writer, free)
  expect(wish.diff(await probeState(root(), wish), { change: () => false })).toEqual([])
  expect(wish.refuse?.(await probeState(root(), wish), { change: () => false })).toBeUndefined()
})

test('a version of a kept series stays; an older series is upgraded, a newer one is refused', () => {
  const wish = aptPackages([{ name: 'tool', version: '2.3.6-*', keeps: '2.3.*' }])
  const judged = (version: string) => {
    const is = present({ tool: { version, held: false, status: 'installed' } })
    const nothing = { change: () => false }
    return [wish.diff(is, nothing).map(({ after }) => after), wish.refuse?.(is, nothing)?.code]
  }
  expect(judged('2.3.3-1~debian.12~bookworm')).toEqual([[], undefined])
  expect(judged('2.3.7-1~debian.12~bookworm')).toEqual([[], undefined])
  expect(judged('2.2.9-1')).toEqual([['2.3.6'], undefined])
  expect(judged('2.4.0-1')).toEqual([['2.3.6'], 'package-newer'])
})

test('a version may be late', async () => {
  let version: string | undefined
  const wish = aptPackages([{ name: 'andamio-base', version: new Late('newest 1.x', () => version), keeps: '1.*' }])
  expect(wish.diff(absent, { change: () => false })).toEqual([
    { attribute: 'andamio-base', before: null, after: { late: 'newest 1.x' } },
  ])
  version = '1.0'
  expect(wish.diff(absent, { change: () => false })).toMatchObject([{ after: '1.0' }])
})

test('a repository with an expired key does not prevent installations from others', async () => {
  await root().sh(`export GNUPGHOME=/srv/old-gpg; mkdir -m 0700 /srv/old-gpg /srv/stale; cd /srv/stale
gpg() { command gpg --batch --quiet --passphrase '' --faked-system-time 20200101T000000 "$@"; }
gpg --quick-gen-key old@example.org future-default default 1d 2>/dev/null
: >Packages; printf 'Origin: old\nSuite: old\nDate: Wed, 01 Jan 2020 00:00:00 +0000\nSHA256:\n %s 0 Packages\n' \
  "$(sha256sum Packages | cut -d' ' -f1)" >Release
gpg --clearsign --output InRelease Release; gpg --armor --export >/etc/apt/keyrings/stale.asc; gpgconf --kill all
printf 'Types: deb\nURIs: file:/srv/stale\nSuites: ./\nSigned-By: /etc/apt/keyrings/stale.asc\n' \
  >/etc/apt/sources.list.d/stale.sources; touch -d '+1 hour' /etc/apt/sources.list.d/stale.sources
dpkg --purge andamio-tool andamio-base`)
  try {
    const wish = aptPackages(['andamio-tool'])
    await wish.apply(root().writer, absent)
    expect(wish.diff(await probeState(root(), wish), { change: () => false })).toEqual([])
    await expect(aptPackages(['andamio-nowhere']).apply(root().writer, absent)).rejects.toMatchObject({
      failure: { code: 'apt-failed', cause: expect.stringContaining('EXPKEYSIG') },
    })
  } finally {
    await root().sh('rm /etc/apt/sources.list.d/stale.sources')
  }
})

test('an unknown package is reported after the lists were fetched once more', async () => {
  const wish = aptPackages(['andamio-nowhere'])
  await expect(wish.apply(root().writer, absent)).rejects.toMatchObject({
    failure: { cause: 'E: Unable to locate package andamio-nowhere' },
  })
})

const applying = async (wish: AnyResource): Promise<unknown> =>
  wish.apply(root().writer, await probeState(root(), wish))

test.each<[string, string, () => Promise<unknown>]>([
  ['/var/lib/dpkg/lock-frontend', 'apt-get', () => aptGet(root().writer, ['install', 'andamio-base'], 'install')],
  ['/var/lib/dpkg/lock-frontend', 'apt-mark hold', () => applying(aptHold(['andamio-base']))],
  ['/var/lib/dpkg/lock', 'apt-mark unhold', () => applying(aptHoldAbsent(['andamio-base']))],
  ['/var/lib/dpkg/lock-frontend', 'dpkg', () => applying(aptPackagesAbsent(['andamio-base']))],
  ['/var/lib/apt/lists/lock', 'apt-get update', () => applying(repository())],
])('the holder of %s is waited for and named by %s', async (lock, program, act) => {
  if (program === 'apt-get') await root().sh('dpkg --purge andamio-tool andamio-base')
  if (program === 'apt-get update') await root().sh('rm -f /var/lib/apt/lists/*Release')
  await whileLocked(root(), lock, act)
  expect(root().waits.at(-1)).toMatch(/^the package lock: .*lock.*, held by process \d+/)
})

/** The host has the lists of today, and the repository the build of yesterday. */
const revertRepository = () =>
  root().sh(`dpkg --purge andamio-back; rm -f /etc/apt/sources.list.d/*; mkdir -p /srv/back/tree/DEBIAN; cd /srv/back
echo 'deb [signed-by=/srv/repo/key.asc] copy:/srv/back ./' >/etc/apt/sources.list.d/back.list
publish() {
  printf 'Package: andamio-back\\nVersion: 1\\nArchitecture: all\\nMaintainer: lab\\nDescription: %s\\n' "$1" >tree/DEBIAN/control
  dpkg-deb --build tree back.deb; dpkg-scanpackages . >Packages
  printf 'Date: %s\\nSHA256:\\n %s %s Packages\\n' "$(date -Rud "$1")" "$(sha256sum Packages | cut -d' ' -f1)" "$(stat -c %s Packages)" >Release
  GNUPGHOME=/srv/gpg gpg --batch --yes --clearsign --output InRelease Release; GNUPGHOME=/srv/gpg gpgconf --kill all
}
publish now; apt-get update; publish yesterday`)

test('lists that were deleted and cannot be fetched fail the run, and no longer count as fresh', async () => {
  await revertRepository()
  await root().sh('echo >>/srv/back/Packages; install -D /dev/null /var/lib/andamio/apt-lists')
  await expect(aptPackages(['andamio-back']).apply(root().writer, absent)).rejects.toMatchObject({
    failure: { code: 'apt-failed', cause: expect.stringContaining('Packages') },
  })
  expect(await root().sh('ls /var/lib/andamio')).not.toContain('apt-lists')
})

test('a package is installed from a repository that went back to an older build of it', async () => {
  await revertRepository()
  await assertResourceContract(root(), { wish: aptPackages(['andamio-back']) })
  expect(await root().sh('dpkg --status andamio-back')).toContain('Description: yesterday')
})
