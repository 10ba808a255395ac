import { execFileSync } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import { listen } from '../../../engine/connection/testing/http.ts'
import { labOf } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { isDaemonRunning, startDaemon, stopDaemon } from '../../../engine/process/daemon.ts'
import type { Event } from '../../../engine/report/events.ts'
import { present, unknown } from '../../../engine/resource/resource.ts'
import { fingerprints } from '../../../engine/resources/openpgp.ts'
import { needs, suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { softwareFact, softwareOf } from '../../../kube/lab-versions.ts'
import { sourceOf } from '../../../kube/source.ts'
import { imagesOf } from '../../../kube/versions.ts'
import { eventsOf } from '../../testing/events-of.ts'
import { runInProcess } from '../../testing/in-process.ts'
import * as releases from './expired-key.ts'
import { supply } from './supply.ts'

suiteNeeds('gpg')

const folder = useEmptyFolder()

it("down stops the mirror's servers even if the inventory has `source: upstream`, because `up` may have had another source", async () => {
  const inventory = join(folder, 'lab.yaml')
  const hosts =
    'hosts:\n  one: { groups: [control-plane], memory: 1G, cpus: 1 }\ngroups:\n  cluster: { children: [control-plane] }\n'
  await writeFile(inventory, `lab: supplied\nprovider: local\nsource: upstream\n${hosts}`)
  const server = { name: 'apt', folder: join(folder, 'state', 'andamio', 'supplied', 'mirror') }
  const command = ['sleep', '600']
  const { signal } = new AbortController()
  await startDaemon({ ...server, title: 'The apt server', command, settings: [], isReady: async () => true }, signal)
  try {
    const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
    const { exit, stdout, stderr } = await runInProcess('down', ['--inventory', inventory, '--yes', '--verbose'], env)
    expect(stdout, stderr).toContain('mirror-server')
    expect(exit).toBe(0)
    expect(await isDaemonRunning(server)).toBe(false)
  } finally {
    await stopDaemon(server)
  }
})

/** Serves the keys and package lists that this machine reads from upstream. */
async function copyOfUpstream(
  validity = '1d',
): Promise<{ server: Server; key: string; variables: Record<string, string> }> {
  const gpg = (...args: string[]) =>
    execFileSync('gpg', ['--homedir', folder, '--batch', '--passphrase', '', ...args], {
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    })
  gpg('--quick-gen-key', 'copy@example.org', 'ed25519', 'sign', validity)
  const key = gpg('--export', '--armor')
  execFileSync('gpgconf', ['--homedir', folder, '--kill', 'all'])
  const one = (name: string, version: string) => `Package: ${name}\nVersion: ${version}\nArchitecture: amd64\n`
  const programs = ['kubeadm', 'kubelet', 'kubectl'].flatMap(name => [one(name, '1.38.3-1.1'), one(name, '1.38.6-1.1')])
  const files: Record<string, string> = {
    '/core:/stable:/v1.38/deb/Release.key': key,
    '/core:/stable:/v1.38/deb/Packages': [...programs, one('kubernetes-cni', '1.9.1-1.1')].join('\n'),
    '/linux/debian/gpg': key,
  }
  const server = createServer(({ url = '' }, answer) => {
    if (files[url] === undefined) answer.writeHead(404).end()
    else answer.end(files[url])
  })
  const url = `http://127.0.0.1:${await listen(server)}`
  const [fingerprint = ''] = fingerprints(key)
  const variables = {
    kubernetesUrl: url,
    kubernetesKeyUrl: `${url}/core:/stable:/v1.38/deb/Release.key`,
    dockerUrl: url,
    dockerKeyUrl: `${url}/linux/debian/gpg`,
    kubernetesFingerprint: fingerprint,
    dockerFingerprint: fingerprint,
  }
  return { server, key, variables }
}

it('the check names the patches that upstream offers for hosts that do not exist yet', async () => {
  const { variables } = await copyOfUpstream()
  const inventory = join(folder, 'lab.yaml')
  const groups = '  cluster: { children: [control-plane] }\n'
  const head = `lab: offered\nprovider: local\nsource: upstream\nvars:\n  upstream: ${JSON.stringify(variables)}\n`
  await writeFile(
    inventory,
    `${head}hosts:\n  cp: { groups: [control-plane, storage, registry], memory: 3G, cpus: 2 }\ngroups:\n${groups}`,
  )
  const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache') }
  const { exit, stdout, stderr } = await runInProcess('up', ['--inventory', inventory, '--check', '--json'], env)
  const changes = eventsOf(stdout).flatMap(event => (event.type === 'resource.end' ? event.changes : []))
  const after = (attribute: string) => changes.find(change => change.attribute === attribute)?.after
  expect(exit, stderr).toBe(2)
  expect(after('kubelet')).toBe('1.38.6')
  const [, flannel] = /"Kubernetes .*? and Flannel ([\d.]+)"/.exec(stdout) ?? []
  expect(`ghcr.io/flannel-io/flannel:v${flannel}`).toBe(imagesOf('upstream').flannel)
  expect(after('registry.k8s.io/kube-apiserver:v1.38.6')).toBe('pulled')
  expect(after('containerd.io')).toEqual({ late: 'newest 2.3 that is offered' })
})

describe.runIf(needs('dpkg-query'))('a built lab', () => {
  interface Trial {
    readonly validity?: string
    /** Changes the worker's keys, or its file `status` of dpkg. */
    readonly damage?: string
    readonly vars?: Readonly<Record<string, string>>
    readonly checksAll?: boolean
    readonly isStopped?: boolean
    readonly isOffline?: boolean
    /** The Ubuntu release of the hosts. */
    readonly codename?: string
    /** The lab has recorded this version of Kubernetes, and its nodes have it. */
    readonly earlier?: string
  }
  const packages = {
    kubeadm: '1.38.3',
    kubelet: '1.38.3',
    kubectl: '1.38.3',
    'kubernetes-cni': '1.9.1',
    'containerd.io': '2.3.6',
  }
  const status = Object.entries(packages).map(
    ([name, version]) => `Package: ${name}\nStatus: hold ok installed\nArchitecture: all\nVersion: ${version}-1\n\n`,
  )
  const runOn = (host: string, script: string): string =>
    execFileSync('sh', ['-c', script.replaceAll('/etc/apt/keyrings', '.')], {
      cwd: join(folder, host),
      env: { ...process.env, DPKG_ADMINDIR: join(folder, host) },
      encoding: 'utf8',
      stdio: 'pipe',
    })

  async function plan({
    validity = '1y',
    damage = ':',
    vars,
    checksAll = false,
    isStopped,
    isOffline,
    codename,
    earlier,
  }: Trial) {
    const { server, key, variables } = await copyOfUpstream(validity)
    const asked = new Set<string>()
    server.on('request', ({ url }) => asked.add(url?.includes('Packages') ? 'lists' : 'keys'))
    if (isOffline) server.close()
    const cluster = ['cp', 'worker']
    for (const host of cluster) {
      await mkdir(join(folder, host))
      for (const [name, text] of Object.entries({ status, 'docker.asc': key, 'kubernetes.asc': key }))
        await writeFile(join(folder, host, name), text)
      if (earlier) runOn(host, `sed -i s/1.38.3/${earlier}/ status`)
    }
    runOn('worker', damage)
    const events: Event[] = []
    const run = createRun({
      options: { traits: { checksAll }, check: true, forks: 1, yes: true },
      lab: {
        ...labOf(cluster, { cluster, 'control-plane': ['cp'] }),
        source: 'upstream',
        vars: { upstream: { ...variables, ...vars } },
      },
      stateFolder: folder,
      emit: event => events.push(event as Event),
    })
    const software = softwareOf(run.view('cp'))
    if (earlier) run.facts.set(softwareFact, { ...software, versions: { ...software.versions, kubernetes: earlier } })
    const reach = run.reach()
    vi.spyOn(run, 'reach').mockReturnValue({
      ...reach,
      readOn: async (host, script) => (isStopped ? unknown('stopped') : present(runOn(host, script))),
    })
    if (codename) {
      const facts = Promise.resolve({ arch: 'x86_64', os: { id: 'ubuntu', codename } })
      vi.spyOn(run.hosts, 'session').mockResolvedValue({ facts } as never)
      vi.spyOn(run.hosts.found, 'get').mockReturnValue({ is: 'running' } as never)
    }
    await supply().perform(run)
    expect(sourceOf(run.view('cp')).value?.docker.key).toBe(isStopped ? undefined : key)
    return { asked: [...asked].join(' and ') || 'nothing', events }
  }

  it.each<[string, Trial]>([
    ['nothing', {}],
    ['nothing', { isStopped: true }],
    ['nothing', { earlier: '1.36.6' }],
    ['keys', { validity: '29d' }],
    ['keys and lists', { checksAll: true }],
    ['keys and lists', { damage: 'rm docker.asc' }],
    ['keys and lists', { damage: 'rm kubernetes.asc' }],
    ['nothing', { damage: 'rm kubernetes.asc; sed -i s/-1$/-0released/ status' }],
    ['keys and lists', { damage: 'sed -i s/2.3.6/1.7.0/ status' }],
    ['keys and lists', { vars: { dockerFingerprint: 'A'.repeat(40) } }],
  ])('asks upstream for %s with %j', async (asked, trial) => expect(await plan(trial)).toMatchObject({ asked }))

  it.each([
    ['resolute', '2.3.7', ['cp, worker']],
    ['resolute', '2.3.8', ['cp']],
    ['resolute', '2.3.10', ['cp']],
    ['noble', '2.3.7', []],
  ])('on Ubuntu %s, with containerd 2.3.6 and %s, warns of AppArmor for %j', async (codename, version, hosts) => {
    const { events } = await plan({ codename, damage: `sed -i s/2.3.6/${version}/ status` })
    const warnings = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : []))
    expect(warnings.map(text => /\((.*)\): AppArmor/.exec(text)?.[1])).toEqual(hosts)
  })

  it("on Ubuntu 26.04, a node that will get the makers' containerd is not named", async () => {
    vi.spyOn(releases, 'takesContainerdRelease').mockReturnValue(true)
    const { events } = await plan({ codename: 'resolute', damage: 'sed -i s/2.3.6/1.7.0/ status' })
    const warnings = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : []))
    expect(warnings).toEqual([expect.stringMatching(/\(cp\): AppArmor.*apt-get remove containerd.io/)])
  })

  it('keeps an expiring key without a network, and warns', async () => {
    const { events } = await plan({ validity: '1d', isOffline: true })
    expect(events).toMatchObject([{ level: 'warning', text: expect.stringContaining('keep their current keys') }])
  })
})
