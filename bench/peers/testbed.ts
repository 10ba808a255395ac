import { spawnSync } from 'node:child_process'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runForText } from '../../engine/process/testing/children.ts'
import type { Found } from '../../engine/provider/provider.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { say } from '../../test/support/log.ts'
import { runOn } from '../../test/support/system-ssh.ts'
import type { BenchHost } from './bench-host.ts'
import { undoScript } from './blank.ts'
import type { PeersEnvironment } from './environment.ts'
import { fingerprintScript } from './fingerprint.ts'
import { bootNative, bootUserModeLinux, type Machines } from './machines.ts'
import { renderAndamio, renderPlaybook } from './render/andamio.ts'
import { renderAnsible } from './render/ansible.ts'
import { renderBareSsh } from './render/bare-ssh.ts'
import { renderPyinfra } from './render/pyinfra.ts'
import { driftedFile, type Workload } from './work.ts'

export interface TestbedSpec {
  readonly work: Workload
  readonly hosts: number
  /** Added to every round trip by the kernel of each host (netem). */
  readonly delayMilliseconds: number
  readonly native?: boolean
}

/**
 * Ansible's apt module needs this package and would install it; the package lists are fetched here, too, so that no run
 * has to do it.
 */
const prepare = `export DEBIAN_FRONTEND=noninteractive
apt-get -qq update
apt-get -qq install -y --no-install-recommends python3-apt >/dev/null 2>&1
apt-get clean`

/** Blank hosts for one scenario, and a folder with the input of all contenders. */
export class Testbed {
  readonly folder: string
  readonly hosts: readonly BenchHost[]
  readonly work: Workload
  readonly machines: Machines
  #blankFingerprints = new Map<string, string>()

  private constructor(folder: string, work: Workload, machines: Machines) {
    this.folder = folder
    this.work = work
    this.machines = machines
    this.hosts = [...machines.found].map(([name, host]) => benchHost(name, host))
  }

  static async open(spec: TestbedSpec, peers: PeersEnvironment): Promise<Testbed> {
    const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
    const names = Array.from({ length: spec.hosts }, (_, index) => `h${index + 1}`)
    let machines: Machines | undefined
    try {
      say(`booting ${spec.hosts} hosts`)
      machines = await (spec.native ? bootNative(names) : bootUserModeLinux(names, folder))
      const testbed = new Testbed(folder, spec.work, machines)
      await testbed.#write(peers)
      say('preparing the hosts')
      await testbed.runOnAll(prepare)
      testbed.#blankFingerprints = await testbed.runOnAll(fingerprintScript(spec.work))
      if (spec.delayMilliseconds > 0)
        await testbed.runOnAll(`tc qdisc replace dev vec0 root netem delay ${spec.delayMilliseconds}ms`)
      return testbed
    } catch (error) {
      await machines?.remove()
      await rm(folder, { recursive: true, force: true })
      throw error
    }
  }

  async #write(peers: PeersEnvironment): Promise<void> {
    const { folder, work, hosts } = this
    const key = this.#endpoint(hosts[0]).identityFiles[0] ?? ''
    const known = await Promise.all(hosts.map(host => this.#knownHost(host)))
    const files = {
      'home/.ssh/known_hosts': known.join(''),
      ...renderAndamio(work, hosts, key),
      ...(peers.release && { 'andamio/release.mjs': renderPlaybook(peers.release) }),
      ...renderAnsible(work, hosts, { key, folder, mitogen: peers.mitogen, collections: peers.collections }),
      ...renderPyinfra(work, hosts, { key, folder }),
      ...renderBareSsh(work, hosts, { key, folder }),
    }
    writeFiles(folder, files)
  }

  #endpoint(host: BenchHost | undefined) {
    const found = this.machines.found.get(host?.name ?? '')
    if (found?.is !== 'running') throw new Error(`${host?.name} is not running`)
    return found.endpoint
  }

  /** Returns the host's known_hosts entry under its address, because the contenders connect by address. */
  async #knownHost(host: BenchHost): Promise<string> {
    const line = await readFile(this.#endpoint(host).knownHostsFile, 'utf8')
    return this.machines.native ? line : line.replaceAll(/^\S+/gm, host.address)
  }

  /** Runs a script as root on all hosts, and returns their outputs. */
  async runOnAll(script: string): Promise<Map<string, string>> {
    const outputs = await Promise.all(
      this.hosts.map(async ({ name }) => {
        const output = await runOn(
          this.machines.found.get(name),
          `sudo -n sh <<'end of script'\n${script}\nend of script\n`,
          600,
        )
        return [name, output] as const
      }),
    )
    return new Map(outputs)
  }

  /** Runs a script as root on the first host. */
  async runScript(script: string): Promise<{ readonly stdout: string; readonly stderr: string }> {
    const { address, user, identityFiles, knownHostsFile, hostKeyAlias } = this.#endpoint(this.hosts[0])
    const options = [`UserKnownHostsFile=${knownHostsFile}`, `HostKeyAlias=${hostKeyAlias ?? address}`].flatMap(
      each => ['-o', each],
    )
    const args = ['-F', 'none', '-i', identityFiles[0] ?? '', ...options, `${user}@${address}`, 'sudo -n sh -s']
    return runForText('ssh', args, { stdin: script })
  }

  /** Changes the content of one file on each host. */
  async injectDrift(): Promise<void> {
    await this.runOnAll(`echo spoiled >>${driftedFile(this.work).path}`)
  }

  /** Reverts the workload, and checks that the hosts are as they were when they were new. */
  async makeBlank(): Promise<void> {
    await this.runOnAll(undoScript(this.work, this.#blankFingerprints.get(this.hosts[0]?.name ?? '') ?? ''))
    for (const [host, actual] of await this.runOnAll(fingerprintScript(this.work)))
      if (actual !== this.#blankFingerprints.get(host))
        throw new Error(`${host} was not fully reset:\n${actual}\n${this.#blankFingerprints.get(host)}`)
  }

  /** Writes cached data to the disk now, so that the next run does not have to wait for it. */
  async syncDisks(): Promise<void> {
    await this.runOnAll('sync')
    spawnSync('sync')
  }

  async close(): Promise<void> {
    await closeKeptConnections(this.folder)
    await this.machines.remove()
    await rm(this.folder, { recursive: true, force: true })
  }
}

/** Closes connections that a contender has kept for its next run, so that every run starts without one. */
export async function closeKeptConnections(folder: string): Promise<void> {
  const sockets = await readdir(join(folder, 'cp')).catch(() => [])
  for (const socket of sockets)
    spawnSync('ssh', ['-F', 'none', '-o', `ControlPath=${join(folder, 'cp', socket)}`, '-O', 'exit', 'any'])
}

function benchHost(name: string, found: Found): BenchHost {
  if (found.is !== 'running') throw new Error(`${name} is ${found.is}`)
  return { name, address: found.endpoint.address, user: found.endpoint.user }
}
