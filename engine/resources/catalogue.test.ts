import { expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { resources } from './catalogue.ts'

/** Calls functions as a playbook in JavaScript would. */
const untyped = resources as unknown as Record<string, (...args: unknown[]) => { readonly id: string }>
const call = (name: string, ...args: unknown[]) => untyped[name]?.(...args)

test.each([
  ['systemdUnit', [{ name: 'web', runing: true }], 'systemdUnit has no option runing: did you mean running?'],
  ['systemdUnit', [{ name: 'web', enabled: 'yes' }], 'enabled must be a boolean, not "yes"'],
  ['file', [{ path: '/etc/x', contents: '' }], 'file has no option contents: did you mean content?'],
  ['file', [{ path: '/etc/x', content: '', mode: 644 }], 'mode must be a string, not 644'],
  ['directory', ['/srv'], 'directory takes its options as an object'],
  ['aptPackages', [['nginx'], { start: ['nginx'] }], 'did you mean starts?'],
  ['mount', [{ what: 'x', where: '/mnt', type: 'nfs', options: 'ro' }], 'options must be a list, not "ro"'],
  ['editFile', [{ path: '/etc/x', edits: [{ line: 'a', match: '^a' }] }], 'match must be a RegExp'],
  ['editFile', [{ path: '/etc/x', edits: [{ replace: /a/ }] }], 'needs the option with'],
  ['editFile', [{ path: '/etc/x', edits: ['a'] }], 'an edit is one of'],
  ['firewall', [{ allow: [{ ports: 22 }] }], 'did you mean port?'],
  ['command', [{ id: 'a', run: ':', creates: '/srv/db', always: true }], 'has always'],
  ['file', [{ path: '/etc/sudoers.d/ana.conf', content: '' }], 'sudo would ignore /etc/sudoers.d/ana.conf'],
  ['file', [{ path: '/etc/cron.d/a.b', content: '* * * * * root true' }], /cron would ignore.*its name.*newline/],
  ['render', ['listen {{ port }};', { port: 80 }], 'not rendered as Jinja'],
  ['pipPackages', [['flask']], 'needs the option venv'],
  ['pipPackages', [['flask 3'], { venv: '/opt/app' }], 'not a Python package'],
  ['gitCheckout', [{ path: '/srv/app' }], 'not a repository'],
])('%s refuses a mistake: %j', (name, args, why) => {
  expect(() => call(name, ...args)).toThrow(why)
})

test('removals can be given to map', () => {
  const removals = [...['/srv/a'].map(resources.directoryAbsent), ...['ana'].map(resources.userAbsent)]
  expect(removals.map(({ id }) => id)).toEqual(['/srv/a', 'ana'])
})

test('correct, late and missing values are accepted', () => {
  const content = new Late<string>('address', () => undefined)
  expect(call('file', { path: '/etc/x', content, owner: 1000, after: undefined })?.id).toBe('/etc/x')
  expect(call('aptPackages', ['nginx'])?.id).toContain('nginx')
  expect(call('sysctl', { 'vm.swappiness': 1 }, { name: '90-x' })?.id).toBe('90-x')
})

const path = '/srv/x'

test.each([
  ['systemdUnit', 'reload', { name: 'a', running: true, reload: true }, { freshAfter: [] }],
  ['systemdUnit', 'validate', { name: 'a', validate: 'true' }, { running: true }],
  ['systemdUnit', 'enabled', { name: 'a', enabled: true, running: true, unitFile: '' }, { unitFile: ' [Install]\r\n' }],
  ['file', 'backup', { path, content: '', once: true, backup: true }, { once: false }],
  ['file', 'inPlace', { path, content: '', once: true, inPlace: true }, { once: false }],
  ['copy', 'backup', { path, from: '/a', once: true, backup: true }, { once: false }],
  ['command', 'want', { id: 'a', run: ':', creates: path, want: 0 }, { creates: undefined, get: ':' }],
  [
    'editFile',
    'first',
    { path, edits: [{ line: 'a', first: true }] },
    { edits: [{ line: 'a', first: true, match: /a/ }] },
  ],
  ['group', 'system', { name: 'a', system: true, gid: 2000 }, { gid: 900 }],
])('%s refuses %s where it has no effect', (name, option, options, correction) => {
  expect(() => call(name, options)).toThrow(`${name} would ignore ${option}`)
  expect(call(name, { ...options, ...correction })).toBeDefined()
})

test('options of a package need its version', () => {
  const declare = (more: object) => call('aptPackages', [{ name: 'nginx', keeps: '1.*', ...more }], { downgrade: true })
  expect(() => declare({ verison: '1.2' })).toThrow(/ignore keeps.*ignore verison/)
  expect(declare({ version: '1.2' })).toBeDefined()
})
