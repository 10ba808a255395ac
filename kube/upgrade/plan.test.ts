import { expect, test } from 'vitest'
import { absent, present, unknown } from '../../engine/resource/resource.ts'
import { parseInstalled, pinnedPackages } from './packages.ts'
import { findUpgradeBlocker, type InstalledByHost, planUpgrade } from './plan.ts'

const node = (kubeadm: string, kubelet = kubeadm, kubectl = kubelet) => present({ kubeadm, kubelet, kubectl })
const found = (hosts: object): InstalledByHost => new Map(Object.entries(hosts))
const refusal = (version: string, hosts: object) =>
  findUpgradeBlocker(planUpgrade(version, found(hosts)) ?? expect.unreachable(), found(hosts))

test('a node is outdated until its last package is replaced; hosts that have not joined are not', () => {
  const hosts = {
    cp: node('1.37.3'),
    worker1: node('1.37.3', '1.37.3', '1.36.8'),
    worker2: node('1.36.8'),
    blank: present(parseInstalled('')),
    absentHosts: absent,
  }
  expect(Object.keys(planUpgrade('1.37.3', found(hosts))?.outdated ?? {})).toEqual(['worker1', 'worker2'])
  expect(refusal('1.37.3', hosts)).toBeUndefined()
  expect(planUpgrade('1.37.3', found({ cp: hosts.cp, blank: hosts.blank }))).toBeUndefined()
})

test.each([
  ['an earlier minor', '1.36.8', { cp: node('1.37.3') }, 'downgrade'],
  ['an earlier patch', '1.36.8', { cp: node('1.36.3'), worker1: node('1.36.10') }, 'downgrade'],
  ['an upgrade that has begun', '1.36.3', { cp: node('1.36.8', '1.36.3') }, 'downgrade'],
  ['two minors', '1.37.3', { cp: node('1.36.3'), worker1: node('1.35.12') }, 'minor-skipped'],
  ['a silent host', '1.37.3', { cp: node('1.36.3'), worker1: unknown('timeout') }, 'upgrade-impossible'],
])('refuses %s', (_, version, hosts, code) => {
  expect(refusal(version, hosts)?.code).toBe(code)
})

test("reads dpkg's versions", () => {
  expect(parseInstalled('kubeadm hi  1.37.3-1.1\nkubelet hi  1.36.8-1.1\n')).toEqual({
    kubeadm: '1.37.3',
    kubelet: '1.36.8',
    kubectl: '',
  })
})

test("replaces held packages of a disk image, and not those of somebody's own cluster", () => {
  const refuse = (version: string) =>
    pinnedPackages('1.36.8', { name: 'kubernetes-cni' }).refuse?.(
      present({ kubeadm: { version, held: true, status: 'installed' } }),
      { change: () => false },
    )?.code
  expect(['1.36.3-1.1', '1.37.3-1.1', '1.30.1-1.1'].map(refuse)).toEqual([undefined, undefined, 'package-held'])
})
