import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { knownHostLine } from '../../engine/connection/known-hosts.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../engine/connection/testing/sshd.ts'
import { upload } from '../../engine/connection/upload.ts'
import * as catalogue from '../../engine/resources/index.ts'
import { fingerprints } from '../../engine/resources/openpgp.ts'
import {
  assertResourceContract,
  type ContractCase,
  type ContractHost,
} from '../../engine/resources/testing/contract.ts'
import { openRegistryIdentity } from '../../kube/registry/identity.ts'
import { staticProvider } from '../../providers/static/static.ts'
import { base } from '../../roles/base/role.ts'
import { containerd } from '../../roles/containerd/role.ts'
import { kubernetes } from '../../roles/kubernetes/role.ts'
import { nfsClient } from '../../roles/nfs-client/role.ts'
import { nfsServer } from '../../roles/nfs-server/role.ts'
import { registry } from '../../roles/registry/role.ts'
import { RealHost } from '../support/law-host.ts'
import { figure } from '../support/log.ts'
import { runRoles, twoHosts } from '../support/roles/run-roles.ts'
import { minutes, step } from '../support/step.ts'
import { runApart } from '../support/uutils/apart.ts'
import { uutils } from '../support/uutils/programs.ts'

/**
 * Tests a real sshd host whose basic commands are uutils coreutils 0.8.0, as in Ubuntu 26.04: uploads, the laws of the
 * resources, the roles' probes compared with those on a host with GNU coreutils, and the project's own tests. Builds
 * the commands once. Needs root and cargo; `npm run e2e -- uutils`.
 */
const { directory, directoryAbsent, file, fileAbsent, group, groupAbsent, hostname, hostsEntries } = catalogue
const { symlink, sysctl, user, userAbsent } = catalogue

/** In a mount namespace of its own, where everything that is written to disks goes below `written`. */
async function defineTests(written: string): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'uutils-host-'))
  const [hostKey, login] = [makeKey(folder, 'host'), makeKey(folder, 'user')]
  const keys = { host: [hostKey], user: login }
  const sshds: Sshd[] = []
  const reached: RealHost[] = []

  /** Starts another sshd on this machine; `path` selects its commands. */
  async function start(settings: readonly string[] = []): Promise<SshEndpoint> {
    const sshd = await startSshd(folder, keys, settings)
    sshds.push(sshd)
    const knownHostsFile = join(folder, 'known_hosts')
    await writeFile(knownHostsFile, knownHostLine('host', hostKey.publicKey))
    return sshEndpoint({ port: sshd.port, identityFiles: [login.file], knownHostsFile, hostKeyAlias: 'host' })
  }
  async function reach(endpoint: SshEndpoint): Promise<RealHost> {
    const host = await RealHost.reach('host', { is: 'running', endpoint, address: '127.0.0.1' })
    reached.push(host)
    return host
  }

  await writeFile('/etc/ssh/lab_keys', `${login.publicLine}\n`)
  const endpoint = await start(['AuthorizedKeysFile /etc/ssh/lab_keys'])
  const gnu = await start(['SetEnv SHLVL=2 PATH=/usr/sbin:/usr/bin:/sbin:/bin'])
  const host = await reach(endpoint)

  step('its commands are those of Ubuntu 26.04', async () => {
    expect(
      await host.sh('for name in stat sync dd; do $name --version | head -n 1; done'),
      'versions of the commands',
    ).toEqual(versions)
    assert((await (await reach(gnu)).sh('stat --version')).includes('GNU'), 'the other host has GNU coreutils')
  })

  step('files arrive complete, as root and through sudo', async () => {
    await host.sh(`useradd --password '*' --shell /bin/sh admin
echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin`)
    for (const user of ['root', 'admin']) await uploads({ ...endpoint, user })
  })

  step('a command is killed after its timeout', async () => {
    const hanging = host.connection.exec('sleep 1234.5', { timeoutSeconds: 0.5 })
    expect(await hanging.catch(error => error.failure?.code), 'result of the command').toBe('command-timeout')
    expect(await host.sh("sleep 1; pgrep -fc '^sleep 1234.5' || :"), 'commands that still run').toBe('0')
    const began = performance.now()
    for (let i = 0; i < 10; i++) await host.connection.exec('true', { timeoutSeconds: 5 })
    // `timeout` of uutils 0.8.0 checks every 100 ms whether its command has ended.
    figure('time of a round trip', (performance.now() - began) / 10_000, { atMost: 1 }, 's')
  })

  const lawHost: ContractHost = {
    connection: host.connection,
    writer: host.writer,
    written: () => host.sh(`cd ${written} && find . -printf '%p %y %m %U:%G %T@ %s %l\\n' | sort`),
  }
  for (const lawCase of laws) {
    const { kind, id } = lawCase.wish
    step(`${kind} ${id} obeys the laws of resources`, () => assertResourceContract(lawHost, lawCase))
  }

  step('the roles plan the same changes as with GNU coreutils', async () => {
    const [ours, theirs] = [await predicted(endpoint, folder), await predicted(gnu, folder)]
    assert(ours.length > 40, `the roles have many resources: ${ours.length}`)
    for (const [i, line] of ours.entries()) expect(line, 'a resource').toEqual(theirs[i])
    expect(ours.length, 'how many').toEqual(theirs.length)
  })

  step("the project's own tests pass with these commands", async () => {
    const tests = ['engine/connection/', 'engine/resource/', 'engine/resources/']
    const vitest = spawn('npx', ['vitest', 'run', ...tests], { stdio: 'inherit' })
    expect(await new Promise(resolve => vitest.once('exit', resolve)), 'exit status of the tests').toBe(0)
  })

  afterAll(async () => {
    for (const { connection } of reached) await connection.close()
    await Promise.all(sshds.map(sshd => sshd.close()))
    await rm(folder, { recursive: true })
  })
}

const versions = ['stat', 'sync', 'dd'].map(name => `${name} (uutils coreutils) 0.8.0`).join('\n')

/** Resources that need neither systemd nor a package archive. */
const laws: readonly ContractCase[] = [
  { wish: file({ path: '/srv/it', content: 'x', mode: '0640', owner: 'daemon' }), undo: fileAbsent('/srv/it') },
  { wish: directory({ path: '/srv/folder', owner: 10001, mode: '0750' }), undo: directoryAbsent('/srv/folder') },
  { wish: symlink({ path: '/srv/link', target: 'it is elsewhere' }), undo: fileAbsent('/srv/link') },
  { wish: group({ name: 'lab', gid: 4321 }), undo: groupAbsent('lab') },
  { wish: user({ name: 'keeper', uid: 4321, shell: '/bin/sh' }), undo: userAbsent('keeper') },
  { wish: sysctl({ 'net.ipv4.ip_forward': 1 }, { name: '90-lab' }) },
  { wish: hostname('elsewhere') },
  // With the machine's new name, because sudo warns if it does not resolve.
  { wish: hostsEntries([{ address: '192.0.2.9', names: ['nine', 'elsewhere'] }]) },
]

async function uploads(endpoint: SshEndpoint): Promise<void> {
  const connection = await connectSsh('host', endpoint)
  for (const bytes of [0, 10, 3_000_001]) {
    const path = `/srv/${endpoint.user}-${bytes}`
    const content = Buffer.alloc(bytes, 'content\n')
    await upload(connection, { path, content, mode: '0604', owner: '10001:4' })
    assert((await readFile(path)).equals(content), `${bytes} bytes arrive complete`)
    const { mode, uid, gid } = await stat(path)
    expect([mode & 0o7777, uid, gid], 'mode and owner').toEqual([0o604, 10001, 4])
  }
  await connection.close()
}

/** Returns the plan of the roles of a storage host and a node, as one line per resource. */
async function predicted(endpoint: SshEndpoint, folder: string): Promise<readonly string[]> {
  const lab = twoHosts('uutils')
  const key = await readFile('/etc/apt/trusted.gpg.d/debian-archive-bookworm-stable.asc', 'utf8')
  const origin = { url: 'https://packages.example', key, fingerprint: fingerprints(key)[0] }
  const found = new Map(lab.hosts.map(({ name }) => [name, { is: 'running', endpoint, address: '127.0.0.1' } as const]))
  const context = { lab, stateFolder: folder, cacheFolder: folder, emit: () => undefined }
  const { events } = await runRoles({
    lab,
    provider: { ...staticProvider(context), find: async () => found },
    stateFolder: folder,
    check: true,
    facts: {
      source: { kubernetes: origin, docker: origin, mirrors: {} },
      registry: await openRegistryIdentity(folder, 'uutils', '127.0.0.1'),
    },
    plays: [{ nfs: [base, nfsServer, registry], worker1: [base, containerd, kubernetes, nfsClient] }],
  })
  return events
    .flatMap(event => (event.type === 'resource.end' ? [event] : []))
    .map(({ host, kind, id, outcome, changes, why, failure }) =>
      JSON.stringify([host, kind, id, outcome, changes, why, failure]),
    )
    .sort()
}

const [, , overlay] = process.argv
if (overlay === undefined)
  test(
    'the tests of this file pass in a namespace with uutils',
    async () => {
      expect(await runApart(await uutils(), 'uutils')).toBe(0)
    },
    minutes(60),
  )
else await defineTests(join(overlay, 'upper'))
