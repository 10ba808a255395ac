import { expect, test } from 'vitest'
import { Late } from '../../resource/late.ts'
import type { AnyResource, ResourceList } from '../../resource/resource.ts'
import { resources as r } from '../../resources/catalogue.ts'
import * as shipped from '../../resources/index.ts'
import { Secret } from '../../shell/secret.ts'
import { useStateHome } from '../../testing/scratch.ts'
import { defineRole } from '../roles/role.ts'
import { strictProvider } from '../testing/lab.ts'
import { performSteps } from '../testing/runs.ts'
import { play } from './play.ts'
import { playAssigned, validateRoles } from './role-entries.ts'
import type { Step } from './step.ts'

useStateHome()

/** Plans the steps for a host that does not exist yet. */
async function plan(steps: readonly Step[]) {
  const provider = async () => strictProvider({ a: { is: 'absent' } })
  const { exit, events } = await performSteps(steps, { options: { check: true }, provider })
  const failure = events.flatMap(event => ('failure' in event && event.failure) || []).at(0)
  const warnings = events.flatMap(event => (event.type === 'notice' && event.level === 'warning' ? event.text : []))
  return { exit, failure, warnings }
}

type Declared = AnyResource | ResourceList
const roleOf = (name: string, list: Declared) => defineRole({ name, resources: () => [list] })
const playOf = (name: string, list: Declared) => play(name, { on: 'all', roles: [roleOf(name, list)] })
const inTwoPlays = (one: Declared, other: Declared) => plan([playOf('one', one), playOf('other', other)])

const path = '/etc/app/conf'
const conf = (content = 'Port 22\n', more = {}) => r.file({ path, content, ...more })
const port = (number: number) => r.editFile({ path, edits: [{ line: `Port ${number}`, match: /^Port / }] })
const unit = (more: object) => r.systemdUnit({ name: 'app', ...more })
const share = (options: readonly string[], make = r) =>
  make.nfsExport({ path: '/srv/share', to: ['192.0.2.0/24'], options })
const late = () => r.file({ path, content: new Late<string>('an address', () => undefined) })

test.each<[string, Declared, Declared]>([
  ['two texts', conf(), conf('Port 23\n')],
  ['a text and a secret', conf(), r.file({ path, content: new Secret('Port 2222') })],
  ['a text and a late one', conf(), late()],
  ['a text and an edit of it', conf(), port(23)],
  ['an edit and a late text', port(23), late()],
  ['two edits', port(22), port(23)],
  ['two modes', conf('', { mode: '0600' }), conf('', { mode: '0644' })],
  ['a file and a link', conf(), r.symlink({ path, target: '/etc/other' })],
  [
    "a folder's file and another text",
    r.folder({ path: '/etc/app', from: import.meta.dirname }),
    r.file({ path: '/etc/app/step.ts', content: '' }),
  ],
  [
    'a unit file and a plain file',
    unit({ unitFile: 'a' }),
    r.file({ path: '/etc/systemd/system/app.service', content: 'b' }),
  ],
  ['two states at boot', unit({ enabled: true }), unit({ enabled: false })],
  [
    'a kernel setting in two files',
    r.sysctl({ 'vm.swappiness': 1 }, { name: '10-a' }),
    r.sysctl({ 'vm.swappiness': 9 }, { name: '20-b' }),
  ],
  ['two shells', r.user({ name: 'ana', shell: '/bin/sh' }), r.user({ name: 'ana', shell: '/bin/bash' })],
  ['two exports', share(['ro']), share(['rw'])],
])('refuses %s in two plays, and names both lines', async (_, one, other) => {
  const { failure } = await inTwoPlays(one, other)
  expect(failure?.message).toMatch(
    /The roles one \(.*test\.ts:\d+.*\) and other \(.*test\.ts:\d+.*\) want .* in two ways/,
  )
})

test.each<[string, Declared, Declared]>([
  ['equal files', conf(), conf()],
  ['equal late files', late(), late()],
  ['equal exports', share(['ro']), share(['ro'])],
  ['a file whose mode the other leaves open', conf(), conf(undefined, { mode: '0600', owner: 'bin' })],
  ['a text and an edit that it has', conf(), port(22)],
  ['a first version and an edit', conf(undefined, { once: true }), port(23)],
  ['edits of different lines', port(22), r.editFile({ path, edits: [{ line: 'Debug yes' }] })],
  ['a unit and its restart', unit({ enabled: true, running: true }), unit({ freshAfter: [conf()] })],
  [
    'a user and more groups',
    r.user({ name: 'ana', uid: 1200, groups: ['adm'] }),
    r.user({ name: 'ana', groups: ['sudo'] }),
  ],
  ['lists that share a package', r.aptPackages(['git', 'curl']), r.aptPackages(['git'])],
  ['a file and an attempt', conf(), r.attempt([conf('')])],
])('accepts %s', async (_, one, other) => {
  expect(await inTwoPlays(one, other)).toEqual({ exit: 3, failure: undefined, warnings: [] })
})

test.each<[Declared, Declared]>([
  [unit({ running: false }), unit({ running: true })],
  [conf(), r.fileAbsent(path)],
])('a state that holds only between two plays gets a warning (%#)', async (one, other) => {
  expect(await inTwoPlays(one, other)).toMatchObject({
    exit: 3,
    warnings: [expect.stringContaining('changes it twice')],
  })
})

test('one play cannot install and remove a package', async () => {
  const { failure } = await plan([playOf('one', [r.aptPackages(['git', 'curl']), r.aptPackagesAbsent(['git'])])])
  expect(failure?.message).toContain('want package git in two ways')
})

const runtime = () => [
  { ...shipped.file({ path, content: 'Port 22\n' }), variable: 'runtime.config' },
  shipped.systemdUnit({ name: 'app', running: true }),
]

test("a user's role that contradicts a shipped one is refused before any host is asked, with the variable", async () => {
  const entries = [
    { role: roleOf('mine', port(23)), on: ['all'], index: 0, place: 'lab.yaml:1:1', stage: 'after-cluster' as const },
  ]
  const { exit, failure } = await plan([
    validateRoles(entries),
    playOf('runtime', runtime()),
    playAssigned('Roles', entries),
  ])
  expect([exit, failure?.message]).toEqual([
    64,
    expect.stringMatching(/runtime \(shipped\) and mine .* file \/etc\/app\/conf/),
  ])
  expect(failure?.next).toContain('set the variable runtime.config')
})

test('so is an export with other options, though the shipped role waits for facts and addresses', async () => {
  const storage = defineRole({
    name: 'storage',
    resources: (_, { facts }) => {
      const to = facts.map(({ hostname }) => [hostname])
      return [shipped.nfsExport({ path: '/srv/share', to: to.value ?? to, options: ['rw'] })]
    },
  })
  const entries = [
    { role: roleOf('mine', share(['ro'])), on: ['all'], index: 0, place: '', stage: 'after-cluster' as const },
  ]
  const steps = [
    validateRoles(entries),
    play('Export', { on: 'all', roles: [storage] }),
    playAssigned('Roles', entries),
  ]
  expect(await plan(steps)).toMatchObject({ exit: 64, failure: { message: expect.stringContaining('its options') } })
})

test('a shipped unit cannot be stopped, while shipped plays may differ among themselves', async () => {
  expect((await inTwoPlays(unit({ running: false }), runtime())).failure?.message).toContain('whether it runs')
  const steps = [
    playOf('wide', share(['rw'], shipped)),
    playOf('narrow', share(['ro'], shipped)),
    playOf('mine', conf()),
  ]
  expect((await plan(steps)).failure).toBeUndefined()
})
