import { expect, test } from 'vitest'
import { predictStockImageProbe } from './preflight.ts'

const predicted = (kind: string, id: string) => predictStockImageProbe('cp', kind, id)

test('answers that hold for every published image are predicted', () => {
  for (const [kind, id] of [
    ['apt-packages', 'containerd.io'],
    ['apt-packages', 'nfs-kernel-server'],
    ['apt-hold', 'kubeadm kubelet kubectl kubernetes-cni'],
    ['directory', '/mnt/nfs-share'],
    ['file', '/etc/containerd/config.toml'],
    ['systemd-unit', 'kubelet.service'],
    ['kubeadm-join', 'cp'],
  ] as const)
    expect([kind, id, predicted(kind, id)]).toEqual([kind, id, { is: 'absent' }])
  expect(predicted('apt-repository', 'kubernetes')).toMatchObject({ state: { source: null, key: null } })
  expect(predicted('assertion', 'systemd runs the host')).toMatchObject({ is: 'present', state: 'systemd' })
})

test('predicts no answers that depend on the image', () => {
  for (const [kind, id] of [
    ['apt-packages', 'nfs-common'],
    ['apt-packages', 'open-iscsi'],
    ['systemd-unit', 'rpcbind.service'],
    ['directory', '/etc/nfs.conf.d'],
    ['file', '/etc/nfs.conf.d/andamio.conf'],
    ['file', '/etc/hosts'],
    ['directory', '/home/vagrant/data'],
    ['hostname', 'hostname'],
    ['swap', 'off'],
    ['kernel-modules', 'kubernetes'],
    ['sysctl', '90-kubernetes'],
    ['command', 'keep the time in step'],
    ['assertion', 'disk of /var is at least 10240 MiB'],
    ['assertion', 'free space of /var is at least 512 MiB'],
  ] as const)
    expect([kind, id, predicted(kind, id)]).toEqual([kind, id, undefined])
})
