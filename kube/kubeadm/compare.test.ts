import { expect, test } from 'vitest'
import { compareLines, compareYaml } from './compare.ts'

const desired = '{ command: [etcd, --name=cp, --labels=a=b], volumes: [{ name: a, path: /a }, { name: b, path: /b }] }'
const changes = (actual: string | undefined) =>
  compareYaml('pod', actual, desired).map(({ attribute, before, after }) => `${attribute}: ${before} -> ${after}`)

test('layout, comments and the order of flags and named items do not count', () => {
  const volumes = '# mine\nvolumes:\n- { path: /b, name: b }\n- { name: a, path: /a }\n'
  expect(changes(`${volumes}command: [etcd, --labels=a=b, --name=cp]\nstatus: {}`)).toEqual([])
})

test.each([
  ['a=b', 'a=c', 'pod --labels: a=c -> a=b'],
  ['--name=cp,', '', 'pod --name: null -> cp'],
  ['a=b', 'a=b, --debug', 'pod --debug: true -> null'],
  ['a=b', 'a=b, --name=other', 'pod --name: other -> cp'],
  ['/b', '/c', 'pod volumes[b].path: /c -> /b'],
  ['etcd', 'sh', 'pod command[0]: sh -> etcd'],
  ['{ command', '{ hostPID: false, command', 'pod hostPID: false -> null'],
])('names the one change if %s becomes %s', (from, to, change) => {
  expect(changes(desired.replace(from, to))).toEqual([change])
})

test.each([undefined, '', 'a: [', 'words'])('a file with %j is one change', actual => {
  expect(changes(actual)).toEqual([expect.stringMatching(/^pod: .* -> as kubeadm writes it$/)])
})

test('lines differ by their text and order, not by their indentation', () => {
  expect(compareLines('Corefile', '  a\n\nb\n', 'a\nb')).toEqual([])
  expect(compareLines('Corefile', 'a\nb', 'a\nc')).toEqual([{ attribute: 'Corefile', before: 'b', after: 'c' }])
  expect(compareLines('Corefile', 'b\na', 'a\nb')).toHaveLength(1)
})
