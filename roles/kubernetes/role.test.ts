import { expect, test, vi } from 'vitest'
import { type AnyResource, absent, flatResources, present } from '../../engine/resource/resource.ts'
import { softwareFact, softwareOf } from '../../kube/lab-versions.ts'
import { corednsImage, etcdImage, minorOf, versions } from '../../kube/versions.ts'
import { containerd } from '../containerd/role.ts'
import { nodeTools } from '../node-tools/role.ts'
import { changesOnEmptyHost, names, resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { kubernetes } from './role.ts'

test("installs packages from the minor's own repository, in the version of the versions file, on hold", () => {
  const resources = resourcesOf(kubernetes, { host: 'cp' })
  expect(names(resources)).toEqual([
    'apt-repository kubernetes',
    'apt-packages kubeadm kubelet kubectl kubernetes-cni',
    'apt-hold kubeadm kubelet kubectl kubernetes-cni',
    'file /etc/tmpfiles.d/pod-network.conf',
    'systemd-unit kubelet.service',
  ])
  expect(changesOnEmptyHost(resources, 'apt-packages kubeadm kubelet kubectl kubernetes-cni')).toEqual({
    kubeadm: expect.stringMatching(/^1\.\d+\.\d+$/),
    kubelet: expect.stringMatching(/^1\.\d+\.\d+$/),
    kubectl: expect.stringMatching(/^1\.\d+\.\d+$/),
    'kubernetes-cni': expect.stringMatching(/^\d+\.\d+\.\d+$/),
  })
})

test('enables the kubelet, but does not start it', () => {
  expect(changesOnEmptyHost(resourcesOf(kubernetes, { host: 'cp' }), 'systemd-unit kubelet.service')).toEqual({
    enabled: true,
  })
})

test('the plan is complete before the source is known', () => {
  const changes = changesOnEmptyHost(resourcesOf(kubernetes, { host: 'cp' }), 'apt-repository kubernetes')
  expect(changes.source).toEqual({ late: 'source of kubernetes' })
})

test('installs the patch that was selected for a host from upstream; another patch of the minor stays', () => {
  const facts = { 'packages of cp': { kubernetes: '1.38.3', cniPlugins: '1.9.1', containerd: '2.3.6' } }
  const view = viewOf({ host: 'cp', facts })
  const resources = kubernetes.resources({ version: '' }, { ...view, lab: { ...view.lab, source: 'upstream' } })
  const id = 'apt-packages kubeadm kubelet kubectl kubernetes-cni'
  expect(changesOnEmptyHost(resources, id)).toMatchObject({ kubeadm: '1.38.3', 'kubernetes-cni': '1.9.1' })
  const installed = (version: string) => ({ version, held: true, status: 'installed' })
  const older = Object.fromEntries(['kubeadm', 'kubelet', 'kubectl'].map(name => [name, installed('1.38.1-1.1')]))
  const is = present({ ...older, 'kubernetes-cni': installed('1.9.0-1.1') })
  expect(resources[0]?.diff(is, { change: () => false })).toEqual([])
})

test('the tools of a lab of an earlier minor come from its own images', () => {
  const software = softwareOf(viewOf({ host: 'cp' }))
  const facts = { [softwareFact]: { ...software, versions: { ...software.versions, kubernetes: '1.36.8' } } }
  const resources = resourcesOf(nodeTools, { host: 'cp', facts }).filter(({ id }) => id.startsWith('of '))
  const pulled = resources.flatMap(({ diff }) =>
    diff(absent, { change: () => false }).map(({ attribute }) => attribute),
  )
  expect(pulled).toEqual(expect.arrayContaining([etcdImage('3.6.8'), corednsImage('1.14.2')]))
})

test('without a usable repository, the missing packages come from their makers', async () => {
  const installReleased = vi.fn()
  const resources = resourcesOf(kubernetes, { host: 'cp', facts: { source: { installReleased } } })
  expect(names(resources).join()).not.toContain('apt-repository')
  const kubectl = { version: `${versions.kubernetes.version}-1.1`, status: 'installed' }
  await resources[0]?.apply('host' as never, present({ kubectl }))
  const { version } = versions.kubernetes
  const expected = { kubeadm: version, kubelet: version, 'kubernetes-cni': versions.cniPlugins.version }
  expect(installReleased.mock.calls).toEqual([['host', expected]])
})

test('so does crictl, for a cluster that is built by hand', async () => {
  const installReleased = vi.fn()
  const view = viewOf({ host: 'worker1', facts: { source: { installReleased } } })
  const [crictl] = flatResources(
    nodeTools.resources({}, { ...view, lab: { ...view.lab, source: 'upstream' } }),
    'tools',
  )
  await crictl?.apply('host' as never, present({}))
  expect(installReleased.mock.calls).toEqual([['host', { 'cri-tools': `${minorOf(versions.kubernetes.version)}.0` }]])
})

test('adds all repositories before any role of the play installs a package', () => {
  for (const role of [containerd, kubernetes]) {
    const view = viewOf({ host: 'cp' })
    const vars = { ...containerd.vars, ...kubernetes.vars }
    const repositories = (resources: readonly AnyResource[] = []) =>
      resources.filter(({ kind }) => kind === 'apt-repository').length
    expect([repositories(role.sources?.(vars, view)), repositories(role.resources(vars, view))]).toEqual([1, 0])
  }
})
