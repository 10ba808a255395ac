import { expect, test } from 'vitest'
import { absent, present } from '../../engine/resource/resource.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { nodePaths } from '../kubeadm/config.ts'
import { encryptionConfig, identityProvider, type Key, parseKeys } from '../kubeadm/encryption-config.ts'
import type { NodesWriter } from '../nodes/target.ts'
import { secretsEncrypted } from './encryption.ts'
import { recordedEtcd } from './testing/recorded.ts'

const { encryption } = nodePaths()
const keyOf = (name: string): Key =>
  name === identityProvider ? { name } : { name, secret: new Secret(`value-of-${name}`) }
const manifest = '{ kind: Pod, spec: { containers: [{}] } }'
const killed = new Error('killed')
/** Parsing YAML at every step would take most of the time. */
const parsed = new Map<string, readonly string[]>()

/**
 * API servers as "Encrypting Confidential Data at Rest" on kubernetes.io describes them: each writes with its first key,
 * and reads with all. After every step, each must read what is stored, and stores a Secret of its own.
 */
class Servers {
  readonly files: Map<string, string>
  /** The key of each Secret in etcd, as `name:value`. */
  readonly stored = new Map<string, string>()
  readonly scripts: string[] = []
  #stepsLeft = Number.POSITIVE_INFINITY

  constructor(hosts: readonly string[], key: string) {
    this.files = new Map(hosts.map(host => [host, encryptionConfig([keyOf(key)])]))
    for (const name of ['old', 'older']) this.stored.set(name, this.keysOf('cp')[0] ?? '')
  }

  keysOf(host: string): readonly string[] {
    const text = this.files.get(host) ?? ''
    const keys = parsed.get(text) ?? (parseKeys(text) ?? []).map(({ name, secret }) => `${name}:${secret?.reveal()}`)
    parsed.set(text, keys)
    return keys
  }

  /** Returns false if the run was killed after this many steps. */
  async converge(key: string, steps = Number.POSITIVE_INFINITY): Promise<boolean> {
    this.#stepsLeft = steps
    const applied = secretsEncrypted(key, [...this.files.keys()]).apply(this.#nodes(), absent)
    return applied.then(
      () => true,
      error => (error === killed ? false : Promise.reject(error)),
    )
  }

  #step(change: () => void): void {
    if (this.#stepsLeft-- <= 0) throw killed
    change()
    for (const host of this.files.keys()) this.stored.set(`by ${host}`, this.keysOf(host)[0] ?? '')
    for (const host of this.files.keys())
      for (const [name, key] of this.stored)
        if (!this.keysOf(host).includes(key)) expect.fail(`${host} cannot read the Secret ${name}`)
  }

  #nodes(): NodesWriter {
    const read = async (host: string, script: string) => {
      if (script.includes('member list')) return present(recordedEtcd('healthy'))
      if (script.includes('kube-apiserver.yaml')) return present(manifest)
      return present((this.files.get(host) ?? '').trimEnd().replace(/^/gm, `${encryption}:`))
    }
    const run =
      (host: string) =>
      async (script: string, { stdin }: { stdin?: string }) => {
        this.scripts.push(script)
        if (stdin) this.#step(() => this.files.set(host, stdin))
        if (script.includes('--leader-elect=false')) return this.files.size === 1 ? manifest : ''
        if (!script.includes('/registry/secrets/')) return 'yes'
        return String([...this.stored.values()].filter(key => key !== this.keysOf(host)[0]).length)
      }
    const api = {
      until: async (_: string, __: number, ask: () => Promise<unknown>) => expect(await ask()).toBe(true),
      listMetadata: async () => [...this.stored.keys()].map(name => ({ metadata: { name } })),
      patch: async ({ name }: { name: string }) => this.#step(() => this.stored.set(name, this.keysOf('cp')[0] ?? '')),
    }
    return {
      read,
      shell: async (host: string) => ({ host, run: run(host), waiting: () => undefined }),
      apiWriter: async () => api,
      runSerially: (_: string, change: () => Promise<unknown>) => change(),
      once: (_: string, work: () => Promise<unknown>) => work(),
      hostsOf: () => [],
    } as unknown as NodesWriter
  }
}

const changes = [
  [identityProvider, 'key1'],
  ['key1', 'key2'],
  ['key1', identityProvider],
] as const
const cases = [['cp'], ['cp', 'cp2', 'cp3']].flatMap(hosts => changes.map(([from, to]) => ({ hosts, from, to })))

test.each(cases)(
  '$hosts, $from -> $to: Secrets stay readable, whatever follows a kill',
  async ({ hosts, from, to }) => {
    for (let steps = 0, hasEnded = false; !hasEnded; steps++)
      for (const next of [to, from, 'key3']) {
        const servers = new Servers(hosts, from)
        hasEnded = await servers.converge(to, steps)
        await servers.converge(next)
        const inUse = new Set([...hosts.flatMap(host => servers.keysOf(host)), ...servers.stored.values()])
        expect([...inUse]).toEqual([expect.stringMatching(`^${next}:`)])
      }
  },
)

test('a key is part of no command', async () => {
  const servers = new Servers(['cp'], 'key1')
  await servers.converge('key2')
  const [, value = ''] = servers.keysOf('cp').join().split(':')
  expect(Buffer.from(value, 'base64')).toHaveLength(32)
  for (const secret of [value, 'value-of-key1']) expect(servers.scripts.join()).not.toContain(secret)
})

test('an edited file on one host stops the change on all', async () => {
  const servers = new Servers(['cp', 'cp2', 'cp3'], 'key1')
  servers.files.set('cp3', encryptionConfig([keyOf('key1')]).replace('secretbox', 'aescbc'))
  await expect(servers.converge('key2')).rejects.toMatchObject({ failure: { code: 'encryption-edited', place: 'cp3' } })
  expect(servers.scripts).toEqual([])
})

test('a rotation is pending until every host has only the new key', () => {
  const isPending = (key: string, names: string[][]) =>
    secretsEncrypted(key, []).diff(present(names), { change: () => false }).length > 0
  expect([isPending('key2', [['key2'], ['key2', 'key1']]), isPending('key1', [[]])]).toEqual([true, true])
  expect([isPending('key2', [['key2'], ['key2']]), isPending(identityProvider, [[], [identityProvider]])]).toEqual([
    false,
    false,
  ])
})
