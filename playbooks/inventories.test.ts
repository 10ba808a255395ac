import { readdirSync, readFileSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import type { Provider, ProviderContext } from '../engine/provider/provider.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { runInProcess } from '../lab/testing/in-process.ts'
import { predictFirstBootProbe } from '../providers/local/pristine.ts'

suiteNeeds('linux')

/** No host exists, and each would boot the recorded Debian image. The providers have tests of their own. */
const blankHosts = ({ lab }: ProviderContext): Provider => ({
  name: lab.provider,
  preflight: async () => undefined,
  find: async () => new Map(lab.hosts.map(({ name }) => [name, { is: 'absent' }])),
  operatorAddress: () => undefined,
  create: () => ({ shared: [], hosts: new Map() }),
  destroy: () => ({ shared: [], hosts: new Map() }),
  // Only hosts that exist are asked for their originals, so no image has a record of them.
  pristine: (host, kind, id) => (kind === 'originals' ? { is: 'absent' } : predictFirstBootProbe(host, kind, id)),
})

vi.mock('../lab/inventory/providers.ts', async original => ({
  ...(await original<object>()),
  providerFor: async (context: ProviderContext) => blankHosts(context),
}))

// Upstream's servers are never asked: their keys and package lists stay unknown.
vi.mock('../engine/connection/http-get.ts', () => ({ httpGet: () => Promise.reject(new Error('offline')) }))
vi.mock('../kube/upstream.ts', async original => ({
  ...(await original<object>()),
  upstreamSource: async () => undefined,
}))
vi.mock('../lab/steps/sources/expired-key.ts', async original => ({
  ...(await original<object>()),
  warnOfReleases: () => undefined,
  withReleases: () => undefined,
}))

const home = useSharedFolder()
await mkdir(join(home, '.ssh'))
await writeFile(join(home, '.ssh/id_ed25519'), '', { mode: 0o600 })

const shipped = readdirSync(new URL('../inventory', import.meta.url))
  .map(file => file.replace(/\.yaml$/, ''))
  .filter(name => name !== 'kubeadm')
const env = { HOME: home, XDG_STATE_HOME: home, XDG_CACHE_HOME: home, XDG_CONFIG_HOME: home }

it.each(shipped)('the shipped inventory %s is planned up to its applications', { timeout: 120_000 }, async name => {
  const { exit, stdout, stderr } = await runInProcess('up', ['--check', '--json', '--inventory', name], env)
  const ends = eventsOf(stdout).filter(event => event.type === 'resource.end')
  const planned = ends.filter(({ outcome }) => outcome === 'would-change')
  expect(exit, stderr).toBe(2)
  expect(planned.filter(({ kind }) => kind === 'kubeadm-init')).toHaveLength(1)
  expect(planned.some(({ id }) => /^(Deployment|StatefulSet) /.test(id))).toBe(true)
})

it.each(['mirror', 'upstream'])('manualCluster: true plans the hosts and no cluster, from %s', async source => {
  const args = ['--check', '--json', '--inventory', 'kubeadm', '--source', source]
  const { exit, stdout, stderr } = await runInProcess('up', args, env)
  const ends = eventsOf(stdout).filter(event => event.type === 'resource.end')
  expect(exit, stderr).toBeOneOf([2, 3])
  expect(ends.filter(({ id }) => /crictl$|cri-tools|etcdutl|flannel.yaml/.test(id))).toHaveLength(5)
  expect(ends.filter(({ host, kind }) => host === 'cluster' || kind.startsWith('kubeadm'))).toEqual([])
})

it('manualCluster: true names the Service range for kubeadm if the hosts are in its default', async () => {
  const shipped = readFileSync(new URL('../inventory/kubeadm.yaml', import.meta.url), 'utf8')
  const folder = writeFolder({ 'lab.yaml': `${shipped}local: { subnet: 10.97.0.0/24 }\n` })
  const { exit, stdout } = await runInProcess('up', ['--check', '--inventory', join(folder, 'lab.yaml')], env)
  expect(stdout).toMatch(/--service-cidr\s+10\.245\.0\.0\/16/)
  expect(exit).toBeOneOf([2, 3])
})

it.each([
  ['restore', ['lab.tar.age'], '', 'this command would run kubeadm'],
  ['up', [], 'apps: { shop: { folder: . } }', 'deploys no apps'],
  ['up', [], '  metrics: { installed: true }', 'does not deploy metrics'],
  ['up', [], '  kubernetes: { version: 1.36.3 }', 'remove the version'],
  ['backup', [], '', 'The cluster is built by hand'],
])('manualCluster: true refuses %s %s %s', async (playbook, args, more, message) => {
  const inventory = join(home, 'manual.yaml')
  await writeFile(inventory, readFileSync(new URL('../inventory/kubeadm.yaml', import.meta.url), 'utf8') + more)
  const { exit, stdout, stderr } = await runInProcess(playbook, [...args, '--inventory', inventory], env)
  expect([exit === 0, stdout + stderr]).toEqual([false, expect.stringContaining(message)])
})
