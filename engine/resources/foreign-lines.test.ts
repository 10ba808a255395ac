/** Resources on a host where other files declare the same thing. test/hosts/past.e2e.ts also applies them. */
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { HostProbe } from '../resource/probe.ts'
import type { AnyResource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { whyNotReadOnly } from '../shell/testing/read-only.ts'
import { needs } from '../testing/needs.ts'
import { editFile } from './edit-file.ts'
import { file } from './file.ts'
import { firewall } from './firewall.ts'
import { kernelModules } from './kernel-modules.ts'
import { mount, mountAbsent } from './mount.ts'
import { nfsExport, nfsExportAbsent } from './nfs-export.ts'
import { probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'
import { asRole, failureOf, refusalOf, runList } from './testing/run-list.ts'
import { systemdUnit } from './unit.ts'

const root = usePrivateRoot()
const write = (path: string, ...lines: readonly string[]) => root().sh(sh`printf '%s\n' ${lines} >${path}`)
const check = (...list: readonly AnyResource[]) => runList(root(), list, true)
const messageOf = async (...list: readonly AnyResource[]) => (await failureOf(root(), list, true))?.message

describe('fstab', () => {
  /** By systemctl(1) and systemd.mount(5): a mount that systemd finds in the kernel's table is a loaded unit. */
  const systemctl = sh`for unit; do :; done; printf 'Id=%s\nLoadState=loaded\nActiveState=active\n' "$unit"`
  const where = '/mnt/mi música'

  beforeAll(async () => {
    await root().sh(sh`rm -f /usr/local/sbin/systemctl; mkdir ${where}`)
    await write('/usr/local/sbin/systemctl', '#!/bin/sh', systemctl)
    await root().sh('chmod +x /usr/local/sbin/systemctl')
  })

  test('a line that mounts the path at boot is named; its options are not read', async () => {
    await write('/etc/fstab', '# old', '', '//nas/old\t/mnt/mi\\040música/  cifs password=word 0 0')
    expect(await refusalOf(root(), mountAbsent(where))).toBe('declared-elsewhere')
    expect(await messageOf(mountAbsent(where))).toBe(`/etc/fstab:3 mounts ${where} at boot`)
    const { script, keys } = mountAbsent(where).probe as HostProbe<never>
    expect(await root().sh(`set +e\n${script(keys)}`)).not.toContain('word')
    expect(await messageOf(editFile({ path: '/etc/fstab', edits: [{ remove: /nas/ }] }), mountAbsent(where))).toBe(
      undefined,
    )
    expect((await check(mountAbsent('/mnt/mi'))).changes).toEqual([])
  })

  test('an edit of another line does not hide it', async () => {
    await write('/etc/fstab', '/swap none swap sw', 'old /mnt/mi\\040música tmpfs ro')
    const edit = editFile({ path: '/etc/fstab', edits: [{ remove: /swap/ }] })
    await root().sh(sh`mount -t tmpfs old ${where}`)
    onTestFinished(async () => void (await root().sh(sh`umount ${where}`)))
    const { warnings } = await check(...asRole(mountAbsent(where), edit))
    expect(warnings).toEqual([expect.stringContaining(`/etc/fstab:2 mounts ${where} at boot`)])
  })

  test('mount warns of a line with another source', async () => {
    await write('/etc/fstab', 'UUID=1 /mnt/a ext4 defaults', 'UUID=2 /mnt/a ext4 ro,noauto', '/dev/old /mnt/a ext4 ro')
    const { warnings } = await check(mount({ what: 'UUID=1', where: '/mnt/a', type: 'ext4' }))
    expect(warnings).toEqual([expect.stringContaining('/etc/fstab:3 has /dev/old')])
  })

  test('a mount that was made by hand is found, also by a link to its device', async () => {
    await root().sh(sh`: >/etc/fstab; mount -t tmpfs private /dev/shm; ln -s /dev/null /dev/shm/link
mount -t tmpfs /dev/null ${where}`)
    expect((await check(mountAbsent(where))).changes).toMatchObject([
      { after: 'absent', loses: [{ what: `the files in the tmpfs at ${where}` }] },
    ])
    const sourceFor = (what: string) => probeState(root(), mount({ what, where, type: 'tmpfs' }))
    expect(await sourceFor('/dev/shm/link')).toHaveProperty('state.mounted.source', '/dev/shm/link')
    expect(await sourceFor('/dev/zero')).toHaveProperty('state.mounted.source', '/dev/null')
  })
})

test('a reload that systemd wants for all units counts only for one whose files have changed', async () => {
  // As unit_need_daemon_reload of systemd 255 (src/core/unit.c) answers while unit_file_state_outdated is set.
  const systemctl = sh`case $* in
  (*init.scope) cat /srv/all ;;
  (*FragmentPath*) printf '/srv/a.service\n\n/srv/one.conf\n' ;;
  (*) printf 'Id=a.service\nLoadState=loaded\nActiveState=inactive\nNeedDaemonReload=yes\n' ;;
esac`
  await root().sh('rm -f /usr/local/sbin/systemctl; mkdir -p /run/systemd/generator')
  await write('/usr/local/sbin/systemctl', '#!/bin/sh', systemctl)
  async function listChangesAfter(script: string): Promise<readonly string[]> {
    await root().sh(`chmod +x /usr/local/sbin/systemctl; cd /srv; echo yes >all
touch -d '2 hours ago' a.service one.conf; touch -d '1 hour ago' /run/systemd/generator; ${script}`)
    return (await check(...asRole(systemdUnit({ name: 'a' })))).changes.map(({ attribute }) => attribute)
  }
  expect(await listChangesAfter(':')).toEqual([])
  for (const script of ['touch a.service', 'touch one.conf', 'rm one.conf', 'echo no >all'])
    expect(await listChangesAfter(script), script).toEqual(['daemon-reload'])
})

describe('exports', () => {
  const path = '/srv/TV Shows'
  const narrowed = () => nfsExport({ path, to: ['10.0.0.5'], options: ['ro'] })

  beforeAll(async () => {
    await root().sh('rm -rf /etc/exports.d; mkdir -p /etc/exports.d /var/lib/nfs')
    // As exportfs of nfs-utils 2.6.2 writes it, with fewer options.
    await write('/var/lib/nfs/etab', '/srv/TV\\040Shows\t*(rw,sync)')
  })

  test.each([
    ['/etc/exports', '"/srv/TV Shows" *(rw)'],
    ['/etc/exports.d/old.exports', ' /srv/TV\\040Shows/\t*(rw)'],
  ])('a line of %s is named by the check and the run', async (exports, line) => {
    await write('/etc/exports', '/srv/TV *(rw)')
    await write(exports, `# ${line}`, line)
    for (const resource of asRole(narrowed()).concat(asRole(nfsExportAbsent(path)))) {
      expect(await refusalOf(root(), resource)).toBe('declared-elsewhere')
      expect(await messageOf(resource)).toBe(`${exports}:2 exports ${path} too`)
      const command = { ...file({ path: '/srv/new', content: '' }), kind: 'command' }
      expect((await check(command, resource)).warnings).toEqual([expect.stringContaining('too. The run stops here')])
    }
    expect(await messageOf(editFile({ path: exports, edits: [{ remove: /Shows/ }] }), narrowed())).toBeUndefined()
    expect(await check(nfsExportAbsent(path)), "the lab's own removal").toMatchObject({ changes: [], warnings: [] })
  })
})

test('a kernel module that modprobe.d disables is refused, and one on its blacklist gets a warning', async () => {
  await root().sh('mkdir -p /etc/modprobe.d /etc/modules-load.d')
  await write('/etc/modprobe.d/hardening.conf', 'blacklist overlay', 'install odd_module /bin/false')
  expect(await messageOf(kernelModules(['odd-module'], { name: 'odd' }))).toBe(
    '/etc/modprobe.d/hardening.conf:2 disables the kernel module odd-module',
  )
  const { warnings } = await check(kernelModules(['overlay'], { name: 'odd' }))
  expect(warnings).toEqual([expect.stringContaining('hardening.conf:1 may keep the kernel module overlay')])
})

test.runIf(needs('nft'))('a firewall warns of another table that drops incoming traffic', async () => {
  const warnings = async () => (await check(firewall({ allow: [{ port: 22 }] }))).warnings
  const addChain = (table: string, hook: string) =>
    root().sh(
      `nft 'add table ${table}; add chain ${table} ${hook} { type filter hook ${hook} priority 0; policy drop; }'`,
    )
  await root().sh('rm -f /etc/ufw/ufw.conf /run/systemd/units/invocation:firewalld.service')
  await addChain('inet andamio', 'input')
  await addChain('ip filter', 'forward')
  expect(await warnings()).toEqual([])
  await addChain('ip filter', 'input')
  expect(await warnings()).toEqual([expect.stringContaining('The nftables table ip filter also filters')])
})

test.each([
  mount({ what: 'UUID=1', where: '/mnt/a b', type: 'ext4' }),
  mount({ what: '/srv/a b', where: '/mnt/a', type: 'none', options: ['bind'] }),
  nfsExportAbsent('/srv'),
  ...asRole(systemdUnit({ name: 'a' })),
  kernelModules(['overlay'], { name: 'odd' }),
] as readonly AnyResource[])('the probe of $kind $id only reads', ({ probe }) => {
  const { script, keys } = probe as HostProbe<never>
  expect(whyNotReadOnly(script(keys))).toBeUndefined()
})
