import { expect, test } from 'vitest'
import type { HostProbe } from '../resource/probe.ts'
import { type AnyResource, absent, present, remainingChanges, type WillChange } from '../resource/resource.ts'
import { resources } from './catalogue.ts'
import { sha256 } from './content.ts'
import { file } from './file.ts'
import { mount, mountUnit } from './mount.ts'
import { findStaleInputs, type UnitState, unitProbe } from './systemd-probe.ts'
import { asRole } from './testing/run-list.ts'
import { type SystemdUnitOptions, systemdUnit, unitRef } from './unit.ts'

const nothing = { change: () => false }
const conf = file({ path: '/etc/a.conf', content: '' })
const wish = systemdUnit({ name: 'a', enabled: true, running: true, freshAfter: [conf] })
const state: UnitState = { load: 'loaded', active: 'active', enabled: 'enabled', stale: [], file: null, mounted: null }
const diff = (found: Partial<UnitState>, will: WillChange = nothing) => wish.diff(present({ ...state, ...found }), will)
const reads = [{ attribute: 'has read', before: 'an older /etc/a.conf', after: 'the current one' }]

test('a unit that runs with its current files has no changes', () => {
  expect(diff({})).toEqual([])
  expect(diff({ enabled: 'static' })).toEqual([])
})

test("a unit that fstab generates is enabled, but not if the resource's own file replaces it", () => {
  const generated = present({ ...state, enabled: 'generated' })
  expect(systemdUnit({ name: 'mnt-a.mount', enabled: true }).diff(generated, nothing)).toEqual([])
  const ours = mount({ what: 'tmpfs', where: '/mnt/a', type: 'tmpfs' })
  expect(ours.diff(generated, nothing).filter(({ attribute }) => attribute === 'enabled')).toEqual([
    { attribute: 'enabled', before: false, after: true },
  ])
})

test('a file that cannot be enabled does not count if the resource replaces it by one that can', () => {
  const enabled = (content: string, found = 'static') =>
    systemdUnit({ name: 'a', unitFile: content, enabled: true })
      .diff(present({ ...state, enabled: found }), nothing)
      .filter(({ attribute }) => attribute !== 'file')
  expect(enabled('[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n')).toEqual([
    { attribute: 'enabled', before: false, after: true },
  ])
  expect(enabled('[Service]\nExecStart=/bin/true\n')).toEqual([])
  expect(enabled('[Service]\nExecStart=/bin/true\n', 'alias')).toHaveLength(1)
})

test('a file that changed, or is about to, means a restart; check mode and the run report the same', () => {
  expect(diff({ stale: ['/etc/a.conf'] })).toEqual(reads)
  expect(diff({}, { change: ref => ref.kind === 'file' && ref.id === '/etc/a.conf' })).toEqual(reads)
})

test('a unit that does not run is started; stale files do not matter', () => {
  const started = [{ attribute: 'running', before: false, after: true }]
  for (const active of ['inactive', 'failed', 'activating'])
    expect(diff({ active, stale: ['/etc/a.conf'] })).toEqual(started)
  expect(wish.diff(absent, nothing)).toEqual([{ attribute: 'enabled', before: false, after: true }, ...started])
})

test('without running, freshAfter restarts only a unit that runs, and only for what the role names', () => {
  const changesOf = (options: object, found: Partial<UnitState>) =>
    systemdUnit({ name: 'a', ...options }).diff(present({ ...state, stale: ['/etc/a.conf'], ...found }), nothing)
  expect(changesOf({ freshAfter: [conf] }, {})).toEqual(reads)
  expect(changesOf({ freshAfter: [conf] }, { active: 'inactive' })).toEqual([])
  expect(changesOf({ freshAfter: [conf] }, { stale: ['unit files'] })).toEqual([])
  expect(changesOf({ enabled: true }, {})).toEqual([])
})

test('undeclared attributes are not changed, and false is declared', () => {
  expect(systemdUnit({ name: 'a', enabled: true }).diff(present({ ...state, active: 'failed' }), nothing)).toEqual([])
  const off = systemdUnit({ name: 'a', enabled: false, running: false })
  expect(off.diff(present({ ...state, stale: ['x'] }), nothing).map(change => change.attribute)).toEqual([
    'enabled',
    'running',
  ])
  expect(off.diff(absent, nothing)).toEqual([])
})

const usersUnit = (options: Omit<SystemdUnitOptions, 'name'>) =>
  asRole(systemdUnit({ name: 'a', ...options }))[0] as AnyResource

test('an inactive unit is loaded again if its file or a drop-in has changed, or is about to', () => {
  const reload = [{ attribute: 'daemon-reload', before: 'needed', after: 'done' }]
  const inactive = present({ ...state, active: 'inactive' })
  const outdated = present({ ...inactive.state, stale: ['unit files'] })
  const after = (name: string) => ({
    change: () => true,
    earlier: () => [{ kind: 'file', id: `/etc/systemd/system/${name}` }],
  })
  const unit = usersUnit({})
  expect(unit.diff(outdated, nothing)).toEqual(reload)
  for (const name of ['a.service', 'a.service.d/one.conf']) expect(unit.diff(inactive, after(name))).toEqual(reload)
  expect(unit.diff(inactive, after('aa.service'))).toEqual([])
  expect(unit.diff(absent, after('a.service'))).toEqual([])
  expect(remainingChanges(unit, outdated)).toEqual([])
  expect(systemdUnit({ name: 'a' }).diff(outdated, nothing)).toEqual([])
})

test('a unit that declares no state stays unknown after a change of its file, as saved plans have it', () => {
  const service = { kind: 'file', id: '/etc/systemd/system/a.service' }
  const unit = resources.systemdUnit({ name: 'a', freshAfter: [] })
  const will = { change: () => true, earlier: () => [service] }
  expect(unit.unsure?.(present({ ...state, active: 'inactive' }), will)).toBe(`file ${service.id} may change it`)
})

test('freshAfter for a unit that does not exist is refused, unless a package may bring it', () => {
  const unit = resources.systemdUnit({ name: 'typo', freshAfter: [] })
  expect(unit.diff(absent, nothing)).not.toEqual([])
  expect(unit.refuse?.(absent, nothing)?.code).toBe('prerequisite-missing')
  const will = { change: () => false, earlier: () => [{ kind: 'apt-packages', id: 'nginx' }] }
  expect(unit.unsure?.(absent, will)).toBe('apt-packages nginx may change it')
})

test('an own unit file without [Install] gets a warning, and is not called enabled', () => {
  const unit = usersUnit({ enabled: true, running: true, unitFile: '[Service]\nExecStart=true\n' })
  const changes = unit.diff(absent, nothing)
  expect(changes.map(({ attribute }) => attribute)).toEqual(['file', 'at boot', 'running'])
  const warning = [expect.stringContaining('a.service will not start at boot')]
  expect(unit.warnings?.(absent, changes)).toEqual(warning)
  expect(unit.warnings?.(present({ ...state, enabled: 'static' }), [])).toEqual(warning)
  expect(unit.warnings?.(present(state), [])).toEqual([])
})

const hash = (text: string) => sha256(text).slice('sha256:'.length)
const answer = (parts: {
  marker?: string
  fileTime: number
  startTime: number
  invocation?: string
  read?: string
  beside?: string
}) =>
  (unitProbe({ unit: 'a.service', inputs: ['/etc/a.conf'] }) as HostProbe<UnitState>).parse(
    [
      '%% units\nId=a.service\nNames=a.service b.service\nLoadState=loaded\nActiveState=active\nUnitFileState=enabled',
      `InvocationID=${parts.invocation ?? 'abc1'}\nNeedDaemonReload=no\nDropInPaths=${parts.read ?? ''}`,
      `%% drop-ins\n${parts.beside ?? ''}\n%% boot\n%% files\n%% markers`,
      ...(parts.marker ?? '')
        .split('\n')
        .filter(Boolean)
        .map(line => `/run/andamio/fresh/a.service:${line}`),
      `%% times\n${parts.startTime} /run/systemd/units/invocation:a.service\n${parts.fileTime} /etc/a.conf`,
      `%% sums\n${hash('now')}  /etc/a.conf\n%% mounts`,
    ].join('\n'),
  )
const stale = (found: ReturnType<typeof answer>) => (found.is === 'present' ? found.state.stale : found.is)

test('the marker decides by content, with any timestamps', () => {
  const marker = (text: string) => `abc1\n${hash(text)}  /etc/a.conf`
  expect(stale(answer({ marker: marker('now'), fileTime: 9, startTime: 5 }))).toEqual([])
  expect(stale(answer({ marker: marker('then'), fileTime: 1, startTime: 5 }))).toEqual(['/etc/a.conf'])
})

test('without a marker for this invocation, timestamps decide; equal ones count as older', () => {
  const foreign = `def2\n${hash('now')}  /etc/a.conf`
  for (const marker of ['', foreign]) {
    expect(stale(answer({ marker, fileTime: 1, startTime: 5 }))).toEqual([])
    expect(stale(answer({ marker, fileTime: 5, startTime: 5 }))).toEqual(['/etc/a.conf'])
  }
  expect(stale(answer({ fileTime: 9, startTime: 5, invocation: '' }))).toEqual([])
})

test("an alias is as old as the link of the unit's own name", () => {
  const output =
    '%% markers\n%% times\n1 /etc/a.conf\n5 /run/systemd/units/invocation:named.service\n%% sums\n%% mounts'
  expect(findStaleInputs(output, 'bind9.service', 'abc1', ['/etc/a.conf'], undefined, 'named.service')).toEqual([])
})

test("for a unit without a process, and thus without a start time, systemd's own state decides", () => {
  const [own, other] = ['/etc/systemd/system/a.timer', '/etc/a.conf']
  const output = (link: string) => `%% markers\n%% times\n${link}9 ${own}\n9 ${other}\n%% sums\n%% mounts`
  const read = (link: string) => findStaleInputs(output(link), 'a.timer', 'abc1', [other, own], own)
  expect(read('')).toEqual([other])
  expect(read('5 /run/systemd/units/invocation:a.timer\n')).toEqual([other, own])
})

test('drop-in settings that systemd has not read make the unit stale, whatever systemd reports', () => {
  const beside = '/etc/systemd/system/a.service.d/one.conf\n/usr/lib/systemd/system/a.service.d/two.conf'
  const times = { fileTime: 1, startTime: 5, beside }
  expect(stale(answer(times))).toEqual(['unit files'])
  expect(stale(answer({ ...times, read: '/etc/systemd/system/a.service.d/one.conf' }))).toEqual(['unit files'])
  // Of two with the same name systemd reads the one in /etc.
  const read = '/etc/systemd/system/a.service.d/one.conf /run/systemd/system/a.service.d/two.conf'
  expect(stale(answer({ ...times, read }))).toEqual([])
  expect(stale(answer({ ...times, beside: '/etc/systemd/system/aa.service.d/one.conf' }))).toEqual([])
})

test('a unit is found by any of its names, and no output about it is an error', () => {
  const output =
    '%% units\nId=b.service\nNames=b.service alias.service\nLoadState=loaded\n%% drop-ins\n%% boot\n%% files\n%% markers\n%% times\n%% sums\n%% mounts'
  const parse = (unit: string) => () => (unitProbe({ unit, inputs: [] }) as HostProbe<UnitState>).parse(output)
  expect(parse('alias.service')().is).toBe('present')
  expect(parse('c.service')).toThrow('reported nothing about c.service')
})

// As printed by `systemd-escape --path --suffix=mount`.
test.each([
  ['/mnt/nfs-share', 'mnt-nfs\\x2dshare.mount'],
  ['/srv', 'srv.mount'],
  ['/srv/a b', 'srv-a\\x20b.mount'],
  ['/srv/música', 'srv-m\\xc3\\xbasica.mount'],
  ['/.hidden/x_y:z.1', '\\x2ehidden-x_y:z.1.mount'],
])('the unit of a mount at %s is %s', (where, unit) => {
  expect(mountUnit(where)).toBe(unit)
})

test('another mount at its path is reported', () => {
  const nfs = mount({ what: '10.0.0.5:/srv', where: '/mnt/nfs', type: 'nfs4' })
  const content =
    '[Unit]\nDescription=10.0.0.5:/srv on /mnt/nfs\n\n[Mount]\nWhat=10.0.0.5:/srv\nWhere=/mnt/nfs\nType=nfs4\n\n[Install]\nWantedBy=remote-fs.target\n'
  const own = { type: 'file', mode: '0644', ids: '0:0', names: 'root:root', sha256: sha256(content) } as const
  const at = (source: string) => present({ ...state, file: own, mounted: { source, type: 'nfs4' } })
  expect(nfs.diff(at('10.0.0.5:/srv'), nothing)).toEqual([])
  expect(nfs.diff(at('10.0.0.6:/srv'), nothing)).toEqual([
    { attribute: 'source', before: '10.0.0.6:/srv', after: '10.0.0.5:/srv' },
  ])
})

test.each([
  ['UUID=0a34-07de', '/dev/disk/by-uuid/0a34-07de'],
  ['PARTUUID="12ab-01"', '/dev/disk/by-partuuid/12ab-01'],
  ['LABEL=Mi música', '/dev/disk/by-label/Mi\\x20música'],
  ['//nas/100% TV', '//nas/100%% TV'],
])('the source %s is %s in the unit file', (what, written) => {
  const [text] = mount({ what, where: '/mnt/a', type: 'auto' }).texts?.(absent) ?? []
  expect(text?.after).toContain(`\nWhat=${written}\n`)
})

test.each(['a\nb', 'a ', 'a\\'])('%j would not stay as it is in a unit file, and is refused', text => {
  expect(() => mount({ what: text, where: '/mnt/a', type: 'auto' })).toThrow(TypeError)
  expect(() => mount({ what: 'a', where: `/mnt/${text}`, type: 'auto' })).toThrow(TypeError)
})

test('names are checked, and freshAfter takes only resources', () => {
  for (const name of ['a b', 'a;b', '', '../a']) expect(() => systemdUnit({ name })).toThrow(TypeError)
  expect(() => systemdUnit({ name: 'a', freshAfter: [unitRef('b'), '/etc/a' as never] })).toThrow('not "/etc/a"')
})
