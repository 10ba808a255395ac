import { execFileSync } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { fingerprints } from '../../engine/resources/openpgp.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { daemonLives, startDaemon, stopDaemon } from '../../mirror/serve/daemon.ts'
import { eventsOf } from '../testing/events-of.ts'
import { inProcess } from '../testing/in-process.ts'

suiteNeeds('gpg')

let folder: string
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'supply-'))
})
afterEach(() => rm(folder, { recursive: true }))

it("down stops the mirror's servers even if the inventory has `source: upstream`, because `up` may have had another source", async () => {
  const inventory = join(folder, 'lab.yaml')
  const hosts =
    'hosts:\n  one: { groups: [control-plane], memory: 1G, cpus: 1 }\ngroups:\n  cluster: { children: [control-plane] }\n'
  await writeFile(inventory, `lab: supplied\nprovider: local\nsource: upstream\n${hosts}`)
  const server = { name: 'apt', folder: join(folder, 'state', 'andamio', 'supplied', 'mirror') }
  const command = ['sleep', '600']
  const { signal } = new AbortController()
  await startDaemon({ ...server, command, settings: [], answers: async () => true }, signal)
  try {
    const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
    const { exit, stdout, stderr } = await inProcess('down', ['--inventory', inventory, '--yes'], env)
    expect(stdout, stderr).toContain('mirror-server')
    expect(exit).toBe(0)
    expect(await daemonLives(server)).toBe(false)
  } finally {
    await stopDaemon(server)
  }
})

/** Serves the keys and package lists that this machine reads from upstream. */
async function copyOfUpstream(): Promise<{ server: Server; variables: Record<string, string> }> {
  const gpg = (...args: string[]) =>
    execFileSync('gpg', ['--homedir', folder, '--batch', '--passphrase', '', ...args], {
      ...{ encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] },
    })
  gpg('--quick-gen-key', 'copy@example.org', 'ed25519', 'sign', '1d')
  const key = gpg('--export', '--armor')
  execFileSync('gpgconf', ['--homedir', folder, '--kill', 'all'])
  const one = (name: string, version: string) => `Package: ${name}\nVersion: ${version}\nArchitecture: amd64\n`
  const programs = ['kubeadm', 'kubelet', 'kubectl'].flatMap(name => [one(name, '1.36.3-1.1'), one(name, '1.36.6-1.1')])
  const files: Record<string, string> = {
    '/core:/stable:/v1.36/deb/Release.key': key,
    '/core:/stable:/v1.36/deb/Packages': [...programs, one('kubernetes-cni', '1.9.1-1.1')].join('\n'),
    '/linux/debian/gpg': key,
  }
  const server = createServer(({ url = '' }, answer) => {
    if (files[url] === undefined) answer.writeHead(404).end()
    else answer.end(files[url])
  })
  await new Promise<void>(done => server.listen(0, '127.0.0.1', done))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const [fingerprint = ''] = fingerprints(key)
  const variables = {
    ...{ kubernetesUrl: url, kubernetesKeyUrl: `${url}/core:/stable:/v1.36/deb/Release.key` },
    ...{ dockerUrl: url, dockerKeyUrl: `${url}/linux/debian/gpg` },
    ...{ kubernetesFingerprint: fingerprint, dockerFingerprint: fingerprint },
  }
  return { server, variables }
}

it('the check names the patches that upstream offers for hosts that do not exist yet', async () => {
  const { server, variables } = await copyOfUpstream()
  try {
    const inventory = join(folder, 'lab.yaml')
    const groups = '  cluster: { children: [control-plane] }\n'
    const head = `lab: offered\nprovider: local\nsource: upstream\nvars:\n  upstream: ${JSON.stringify(variables)}\n`
    await writeFile(
      inventory,
      `${head}hosts:\n  cp: { groups: [control-plane, storage, registry], memory: 3G, cpus: 2 }\ngroups:\n${groups}`,
    )
    const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
    const { exit, stdout, stderr } = await inProcess('up', ['--inventory', inventory, '--check', '--json'], env)
    const changes = eventsOf(stdout).flatMap(event => (event.type === 'resource.end' ? event.changes : []))
    const after = (attribute: string) => changes.find(change => change.attribute === attribute)?.after
    expect(exit, stderr).toBe(2)
    expect(after('kubelet')).toBe('1.36.6')
    expect(after('registry.k8s.io/kube-apiserver:v1.36.6')).toBe('pulled')
    expect(after('containerd.io')).toEqual({ late: 'newest 2.3 that is offered' })
  } finally {
    server.closeAllConnections()
    server.close()
  }
})
