import { expect, test } from 'vitest'
import { wrap } from '../../engine/report/text.ts'
import { describeSetup, findSetup, type UserMachine } from './setup.ts'

/** The files as Ubuntu 24.04 documents them. */
const ubuntu = {
  '/proc/sys/vm/max_map_count': '1048576\n',
  '/proc/sys/user/max_user_namespaces': '62000\n',
  '/proc/sys/kernel/unprivileged_userns_clone': '1\n',
  '/proc/sys/kernel/apparmor_restrict_unprivileged_userns': '1\n',
  '/etc/apparmor.d/rootlesskit': 'profile rootlesskit',
  '/etc/subuid': 'ana:100000:65536\n',
  '/etc/subgid': 'ana:100000:65536\n',
}

function setupOf(files: Record<string, string | undefined>, more: Partial<UserMachine> = {}, packages: string[] = []) {
  const read = (path: string) => ({ ...ubuntu, ...files })[path]
  return findSetup({ packages, mappings: 2 ** 20 }, { user: 'ana', uid: 1000, canOpenTun: true, read, ...more })
}

test('an Ubuntu with the packages needs nothing', () => {
  expect(setupOf({})).toBeUndefined()
})

test.each([
  ['/proc/sys/vm/max_map_count', '65530', 'vm.max_map_count is 65530', 'echo vm.max_map_count=1048576 >>'],
  ['/proc/sys/user/max_user_namespaces', '0', 'user.max_user_namespaces is 0', 'user.max_user_namespaces=15000'],
  ['/proc/sys/kernel/unprivileged_userns_clone', '0', 'kernel.unprivileged_userns_clone is 0', 'userns_clone=1'],
  ['/etc/apparmor.d/rootlesskit', undefined, 'AppArmor denies RootlessKit a user namespace', 'apparmor_parser -r'],
  ['/etc/subuid', 'other:200000:65536\n', 'ana has no subordinate uids', 'echo ana:265536:65536 >>/etc/subuid'],
  ['/etc/subgid', undefined, 'ana has no subordinate gids', 'echo ana:100000:65536 >>/etc/subgid'],
])('%s with %j has a cause and a remedy', (path, text, cause, command) => {
  expect(setupOf({ [path]: text })).toEqual({ causes: [cause], script: expect.stringContaining(command) })
})

test('subordinate ids may be listed by uid', () => {
  expect(setupOf({ '/etc/subuid': '1000:100000:65536\n' })).toBeUndefined()
})

test('everything comes as one sudo command', () => {
  const setup = setupOf({}, { canOpenTun: false }, ['rootlesskit', 'uidmap'])
  expect(setup && describeSetup(setup).next?.split('\n').slice(1)).toEqual([
    "sudo sh -ec 'apt-get update -qq || :; apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300 rootlesskit uidmap; modprobe tun || :; chmod 0666 /dev/net/tun'",
  ])
})

test('the command stays on one line of a narrow terminal, so that it can be pasted', () => {
  const setup = setupOf({}, {}, ['rootlesskit', 'slirp4netns', 'uidmap'])
  expect(wrap((setup && describeSetup(setup).next) ?? '', 40).at(-1)).toMatch(/^sudo sh -ec '.* uidmap'$/)
})

test('what a lab can do without joins the command, but neither causes it nor makes it fail', () => {
  const files: Record<string, string> = { ...ubuntu, '/proc/sys/net/ipv4/ping_group_range': '1\t0\n' }
  const machine = { user: 'ana', uid: 1000, canOpenTun: true, read: (path: string) => files[path] }
  const find = (...packages: string[]) =>
    findSetup({ packages, optionalPackages: ['util-linux-extra'], mappings: 1 }, machine)
  expect(find()).toBeUndefined()
  expect(find('uidmap')?.script).toMatch(
    / uidmap; .* util-linux-extra \|\| :; echo net.ipv4.ping_group_range=0 .* \|\| :$/,
  )
})
