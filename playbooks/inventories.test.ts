import { readdirSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import type { Provider, ProviderContext } from '../engine/provider/provider.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { inProcess } from '../lab/testing/in-process.ts'
import { pristineAnswer } from '../providers/local/pristine.ts'

suiteNeeds('linux')

/** No host exists, and each would boot the recorded Debian image. The providers have tests of their own. */
const blankHosts = ({ lab }: ProviderContext): Provider => ({
  name: lab.provider,
  preflight: async () => undefined,
  find: async () => new Map(lab.hosts.map(({ name }) => [name, { is: 'absent' }])),
  operatorAddress: () => undefined,
  create: () => ({ shared: [], hosts: new Map() }),
  destroy: () => ({ shared: [], hosts: new Map() }),
  pristine: (host, kind, id) => pristineAnswer(host, kind, id),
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

const home = useSharedFolder()
await mkdir(join(home, '.ssh'))
await writeFile(join(home, '.ssh/id_ed25519'), '', { mode: 0o600 })

const shipped = readdirSync(new URL('../inventory', import.meta.url)).map(file => file.replace(/\.yaml$/, ''))

it.each(shipped)('the shipped inventory %s is planned up to its applications', { timeout: 120_000 }, async name => {
  const env = { HOME: home, XDG_STATE_HOME: home, XDG_CACHE_HOME: home, XDG_CONFIG_HOME: home }
  const { exit, stdout, stderr } = await inProcess('up', ['--check', '--json', '--inventory', name], env)
  const ends = eventsOf(stdout).filter(event => event.type === 'resource.end')
  const planned = ends.filter(({ outcome }) => outcome === 'would-change')
  expect(exit, stderr).toBe(2)
  expect(planned.filter(({ kind }) => kind === 'kubeadm-init')).toHaveLength(1)
  expect(planned.some(({ id }) => /^(Deployment|StatefulSet) /.test(id))).toBe(true)
})
