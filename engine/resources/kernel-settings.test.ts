import { expect, test } from 'vitest'
import type { AnyResource } from '../resource/resource.ts'
import { hostname } from './hostname.ts'
import { kernelModules, kernelModulesAbsent } from './kernel-modules.ts'
import { sysctl, sysctlAbsent } from './sysctl.ts'
import { assertResourceContract, probeState } from './testing/contract.ts'
import { usePrivateRoot } from './testing/private-root.ts'

const root = usePrivateRoot()
const nothing = { change: () => false }

test('network settings obey the laws, also those with several numbers', async () => {
  const wish = sysctl({ 'net.ipv4.ip_forward': 1, 'net.ipv4.ping_group_range': '10 20' }, { name: '90-lab' })
  await assertResourceContract(root(), { wish })
  expect(await root().sh('cat /proc/sys/net/ipv4/ip_forward')).toBe('1')
  const { live } = (await probeState(root(), wish).then(current => current.is === 'present' && current.state)) || {}
  expect(live).toEqual({ 'net.ipv4.ip_forward': '1', 'net.ipv4.ping_group_range': '10 20' })
})

test('a setting with the right value is only declared for the next boot, and that can be reverted', async () => {
  const wish = sysctl({ 'net.ipv4.ip_forward': 1 }, { name: '91-more' })
  const changes = wish.diff(await probeState(root(), wish), nothing)
  expect(changes.map(change => change.attribute)).toEqual(['at boot'])
  await assertResourceContract(root(), { wish, undo: sysctlAbsent('91-more') })
})

test('a file that is read later at boot, with another value, is overridden and not changed', async () => {
  await root().sh(`printf '# net.ipv4.ip_forward=0\nnet.ipv4.ip_forward = 1\n' >/etc/sysctl.d/98-agrees.conf
printf '# hardened\n net/ipv4/ip_forward=0\nnet.ipv4.conf.all.rp_filter=1\n' >/etc/sysctl.d/99-hardened.conf
mkdir -p /run/sysctl.d; printf 'net.ipv4.ip_forward=0\n' >/run/sysctl.d/98-agrees.conf`)
  const wish = sysctl({ 'net.ipv4.ip_forward': 1 }, { name: '93-forward' })
  expect(wish.diff(await probeState(root(), wish), nothing)).toContainEqual({
    attribute: 'net.ipv4.ip_forward at boot',
    before: '0 in /etc/sysctl.d/99-hardened.conf',
    after: '1',
  })
  const hardened = await root().sh('cat /etc/sysctl.d/99-hardened.conf')
  await assertResourceContract(root(), { wish, undo: sysctlAbsent('93-forward') })
  await wish.apply(root().writer, await probeState(root(), wish))
  expect(await root().sh('cat /etc/sysctl.d/99-hardened.conf')).toBe(hardened)
  expect(await root().sh('cat /etc/sysctl.d/*.conf | grep -E "^ *net.ipv4.ip_forward" | tail -1')).toBe(
    'net.ipv4.ip_forward = 1',
  )
  await root().sh('rm /etc/sysctl.d/9[89]-* /run/sysctl.d/98-agrees.conf')
})

test('a setting that the kernel does not have is reported as null, and fails with its name', async () => {
  const wish = sysctl({ 'net.bridge.no-such-thing': 1 }, { name: '92-none' })
  const is = await probeState(root(), wish)
  expect(wish.diff(is, nothing)[0]).toEqual({ attribute: 'net.bridge.no-such-thing', before: null, after: '1' })
  await expect(wish.apply(root().writer, is)).rejects.toMatchObject({
    failure: { message: expect.stringContaining('set net.bridge.no-such-thing') },
  })
})

test('the host name obeys the laws', async () => {
  await assertResourceContract(root(), { wish: hostname('worker-7.lab') })
  expect(await root().sh('hostname; cat /etc/hostname')).toBe('worker-7.lab\nworker-7.lab')
})

test.each(['Worker', 'a_b', '-a', 'a-', 'a..b', '', 'a'.repeat(64), 'a;b'])('host name %j is refused', name => {
  expect(() => hostname(name)).toThrow(TypeError)
})

test('a built-in module counts as loaded, in any spelling', async () => {
  const builtin = '"/lib/modules/$(cat /proc/sys/kernel/osrelease)"'
  await root().sh(
    `mkdir -p ${builtin}; printf 'kernel/net/made-up_thing.ko\\nkernel/net/other_made-up_thing.ko\\n' >${builtin}/modules.builtin`,
  )
  const wish = kernelModules(['made_up-thing', 'not_made_up'], { name: 'lab' })
  expect(wish.diff(await probeState(root(), wish), nothing)).toMatchObject([
    { attribute: 'not_made_up', before: null, after: 'loaded' },
    { attribute: 'at boot', before: null },
  ])
})

test('check mode reports a module or a setting that the kernel does not have, unless an earlier resource may provide it', async () => {
  const folder = '"/lib/modules/$(cat /proc/sys/kernel/osrelease)"'
  await root().sh(`mkdir -p ${folder}; echo 'kernel/net/loadable-one.ko.xz: kernel/net/x.ko.xz' >${folder}/modules.dep`)
  const refused = async (wish: AnyResource, kind?: string) => {
    const earlier = () => (kind === undefined ? [] : [{ kind, id: 'x' }])
    return wish.refuse?.(await probeState(root(), wish), { change: () => false, earlier })?.message
  }
  const modules = kernelModules(['loadable_one', 'no_such_one'], { name: 'lab' })
  expect(await refused(modules)).toBe('kernel-modules lab needs the kernel module no_such_one, which does not exist')
  expect(await refused(modules, 'sysctl')).toBeDefined()
  expect(await refused(modules, 'apt-packages')).toBeUndefined()
  expect(await refused(kernelModules(['loadable_one'], { name: 'lab' }))).toBeUndefined()
  const setting = sysctl({ 'net.bridge.no-such-thing': 1 }, { name: '92-none' })
  expect(await refused(setting)).toBe(
    'sysctl 92-none needs the kernel setting net.bridge.no-such-thing, which does not exist',
  )
  expect(await refused(setting, 'kernel-modules')).toBeUndefined()
  await root().sh(`rm ${folder}/modules.dep`)
})

test('loaded modules are only declared for the next boot', async () => {
  // Loaded modules need no modprobe, which this machine may not have.
  await root().sh(
    'printf \'#!/bin/sh\\n[ "$*" = "-a -- made_up-thing" ]\\n\' >/usr/local/sbin/modprobe; chmod 0755 /usr/local/sbin/modprobe',
  )
  await assertResourceContract(root(), {
    wish: kernelModules(['made_up-thing'], { name: 'lab' }),
    undo: kernelModulesAbsent('lab'),
  })
})
