import { expect, test } from 'vitest'
import { Late } from '../resource/late.ts'
import { absent } from '../resource/resource.ts'
import { type HostsEntry, hostname, hostsEntries } from './hostname.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()

test('the host resolves its own name and the others', async () => {
  const entries = [
    { address: '10.0.0.7', names: ['nfs.lab', 'nfs'] },
    { address: 'fd00::7', names: ['six'] },
  ]
  await assertResourceContract(root(), { wish: hostsEntries(entries) })
  const looked = await root().sh('for name in localhost nfs.lab nfs six; do getent ahosts $name | head -1; done')
  expect(looked.split('\n').map(line => line.split(/\s+/)[0])).toEqual(['::1', '10.0.0.7', '10.0.0.7', 'fd00::7'])
})

test('cloud-init, which writes the file at each boot on some images, is configured not to', async () => {
  // The configuration of Debian's cloud images, and a later file without the setting.
  await root().sh(`mkdir -p /etc/cloud/cloud.cfg.d; cd /etc/cloud
printf 'users: [default]\n' >cloud.cfg; printf 'manage_etc_hosts: true\n' >cloud.cfg.d/01_debian_cloud.cfg
printf 'datasource_list: [NoCloud]\n' >cloud.cfg.d/90_dpkg.cfg`)
  const wish = hostsEntries([{ address: '10.0.0.8', names: ['web'] }])
  await assertResourceContract(root(), { wish })
  await root().sh('rm /etc/cloud/cloud.cfg.d/99-hosts-file.cfg')
  const is = await probeState(root(), wish)
  expect(wish.diff(is, { change: () => false })).toEqual([
    { attribute: 'at boot', before: 'written by cloud-init', after: 'kept' },
  ])
  for (const output of ['false', '"no"', 'False # ours', '']) {
    await root().sh(`printf 'manage_etc_hosts: ${output}\n' >/etc/cloud/cloud.cfg.d/99-own.cfg`)
    expect(wish.diff(await probeState(root(), wish), { change: () => false })).toEqual([])
  }
})

test('entries may be late, and a name that would add a line is refused', () => {
  const late = hostsEntries(new Late<readonly HostsEntry[]>('addresses', () => undefined))
  expect(late.diff(absent, { change: () => false })[0]?.after).toEqual({ late: 'addresses' })
  expect(() => hostsEntries([{ address: '10.0.0.1', names: ['a\n10.0.0.2 b'] }])).toThrow(TypeError)
})

test('a host name obeys the laws where /proc/sys is read-only, as in a container', async () => {
  await root().sh('mount --bind -o ro /proc/sys /proc/sys')
  try {
    await assertResourceContract(root(), { wish: hostname('in-container') })
  } finally {
    await root().sh('umount /proc/sys')
  }
})
