import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Found } from '../../../engine/provider/provider.ts'
import type { AnyResource } from '../../../engine/resource/resource.ts'
import { writeFileAtomically } from '../../../engine/state/atomic.ts'
import { labLayout } from '../../../engine/state/layout.ts'
import { type NetworkRecord, readRecord } from '../../../engine/state/subnet.ts'
import { convergePlan } from '../converge-plan.ts'
import { RealHost } from '../law-host.ts'
import { say } from '../log.ts'
import { type ScratchLab, scratchLab } from '../scratch-lab.ts'
import { simulatedInternet } from './internet.ts'

/** Boots, stops and removes real hosts for moto, which only keeps records of instances. */
export interface Machines {
  keyImported(publicKey: string): Promise<void>
  run(instance: string, host: string, userData: string): void
  stop(instance: string): void
  start(instance: string): void
  end(instance: string): void
  /** Undefined if the instance has no host, or is not running yet. */
  addressesOf(instance: string): Promise<Addresses | undefined>
  /** Whether its host is still shutting down. */
  isStopping(instance: string): boolean
  /** Console output since its boot. */
  consoleOf(instance: string): Promise<string>
}

/** Internal and public address of an instance. */
export interface Addresses {
  readonly inside: string
  readonly outside: string
}

export interface As {
  readonly knownHostsFile: string
  readonly identityFile: string
}

/** The network around the hosts. */
export interface Surroundings {
  /**
   * Called after a host has booted, before its instance counts as running. Returns its public address. `logIn` connects
   * as the lab's operator, who must already know the host's key.
   */
  arrived(logIn: () => Promise<RealHost>, inside: string): Promise<string>
  left(inside: string): Promise<void>
}

export interface MachinesSpec {
  readonly folder: string
  readonly name: string
  /** Memory of each host. */
  readonly hosts: Readonly<Record<string, string>>
  /** Hosts with more than one CPU. */
  readonly cpus?: Readonly<Record<string, number>>
  /** Returns the operator's login and known keys for a host. */
  as(host: string): As
}

/** Without a simulated internet, the internal address is also the public one. */
const none: Surroundings = { arrived: async (_, inside) => inside, left: async () => undefined }

/**
 * Uses a local host with cloud-init for every instance: its user data is applied, it can be stopped and started, and
 * its disk is removed when it is terminated.
 */
export class LocalMachines implements Machines {
  surroundings = none
  readonly #spec: MachinesSpec
  readonly #lab: ScratchLab
  readonly #hostOf = new Map<string, string>()
  /** By instance. */
  readonly #addresses = new Map<string, Addresses>()
  readonly #stopping = new Set<string>()
  #shared: Promise<unknown> = Promise.resolve()
  /** The last operation of each host; operations on one host run one after the other. */
  readonly #turns = new Map<string, Promise<unknown>>()

  private constructor(spec: MachinesSpec, lab: ScratchLab) {
    this.#spec = spec
    this.#lab = lab
  }

  /** Creates the hosts' network, too. */
  static async of(spec: MachinesSpec): Promise<LocalMachines> {
    const { folder, name, hosts } = spec
    const size = ([host, memory]: readonly [string, string]) =>
      [
        host,
        { memory, cpus: spec.cpus?.[host] ?? 1, disk: '20G', image: 'cloud', userData: dataFile(folder, host) },
      ] as const
    const sizes = Object.fromEntries(Object.entries(hosts).map(size))
    const lab = await scratchLab({
      name,
      stateFolder: join(folder, 'machines', name),
      hosts: sizes,
      clients: [simulatedInternet],
    })
    await lab.provider.preflight()
    const machines = new LocalMachines(spec, lab)
    await machines.#share()
    return machines
  }

  /** Record of the network that all hosts share. */
  get network(): NetworkRecord {
    const record = readRecord(labLayout(this.#lab.stateFolder).network)
    if (!record) throw new Error('the hosts have no network')
    return record
  }

  /** Stores the public key as the login key, which cloud-init would fetch. */
  async keyImported(publicKey: string): Promise<void> {
    await mkdir(this.#lab.stateFolder, { recursive: true, mode: 0o700 })
    await writeFile(join(this.#lab.stateFolder, 'id_ed25519.pub'), `${publicKey.trim()}\n`)
    await this.#share()
  }

  run(instance: string, host: string, userData: string): void {
    this.#hostOf.set(instance, host)
    this.#inTurn(host, async () => {
      // A terminated host has released its address.
      await this.#share()
      await writeFile(
        dataFile(this.#spec.folder, host),
        process.env.TAKE_DPKG_LOCK ? withLockTaker(userData) : userData,
      )
      await this.#boot(instance, host)
    })
  }

  start(instance: string): void {
    const host = this.#hostOf.get(instance) ?? ''
    this.#inTurn(host, () => this.#boot(instance, host))
  }

  stop(instance: string): void {
    const host = this.#hostOf.get(instance) ?? ''
    this.#stopping.add(instance)
    this.#inTurn(host, async () => {
      await this.#leaves(instance)
      // Like AWS, the provider asks the host to shut down, then cuts its power. It logs in with the operator's keys.
      const { knownHostsFile, identityFile } = this.#spec.as(host)
      const layout = labLayout(this.#lab.stateFolder)
      writeFileAtomically(layout.loginKey, await readFile(identityFile))
      const { knownHosts } = layout.host(host)
      const own = await readFile(knownHosts)
      writeFileAtomically(knownHosts, await readFile(knownHostsFile))
      await this.#converge(host, this.#lab.provider.stop?.().get(host))
      writeFileAtomically(knownHosts, own)
      this.#stopping.delete(instance)
    })
  }

  isStopping(instance: string): boolean {
    return this.#stopping.has(instance)
  }

  end(instance: string): void {
    const host = this.#hostOf.get(instance) ?? ''
    this.#inTurn(host, async () => {
      await this.#leaves(instance)
      await this.#converge(host, this.#lab.provider.destroy().hosts.get(host))
      this.#hostOf.delete(instance)
    })
  }

  async addressesOf(instance: string): Promise<Addresses | undefined> {
    const found = (await this.#lab.provider.find()).get(this.#hostOf.get(instance) ?? '')
    return found?.is === 'running' ? this.#addresses.get(instance) : undefined
  }

  async consoleOf(instance: string): Promise<string> {
    const { console } = labLayout(this.#lab.stateFolder).host(this.#hostOf.get(instance) ?? '')
    return readFile(console, 'utf8').catch(() => '')
  }

  /** Returns the actual state of the host, independent of its instance. */
  async found(host: string): Promise<Found | undefined> {
    await this.settled()
    return (await this.#lab.provider.find()).get(host)
  }

  /** Connects to a host directly, after all operations have ended. */
  async reach(host: string): Promise<RealHost> {
    await this.settled()
    return this.#login(host)
  }

  async #login(host: string): Promise<RealHost> {
    const found = (await this.#lab.provider.find()).get(host)
    if (found?.is !== 'running') throw new Error(`${host} is ${found?.is}`)
    const { knownHostsFile, identityFile } = this.#spec.as(host)
    return RealHost.reach(host, {
      ...found,
      endpoint: { ...found.endpoint, knownHostsFile, identityFiles: [identityFile] },
    })
  }

  /** Waits until all operations have ended. */
  async settled(): Promise<void> {
    await Promise.all(this.#turns.values())
  }

  async remove(): Promise<void> {
    await Promise.allSettled(this.#turns.values())
    await convergePlan(this.#lab.provider.destroy(), 'hosts-first')
  }

  async #boot(instance: string, host: string): Promise<void> {
    await this.#converge(host, this.#lab.provider.create().hosts.get(host))
    const inside = this.network.addresses[host] ?? ''
    const outside = await this.surroundings.arrived(() => this.#login(host), inside)
    this.#addresses.set(instance, { inside, outside })
  }

  async #leaves(instance: string): Promise<void> {
    const { inside } = this.#addresses.get(instance) ?? {}
    if (inside === undefined) return
    this.#addresses.delete(instance)
    await this.surroundings.left(inside)
  }

  #inTurn(host: string, work: () => Promise<void>): void {
    const turn = (this.#turns.get(host) ?? Promise.resolve()).then(work)
    turn.catch(error => say(`machine ${host}: ${(error as Error).stack}`))
    this.#turns.set(host, turn)
  }

  /** Creates the network and an address for each host. Runs one at a time, because all use the same files. */
  async #share(): Promise<void> {
    const { shared } = this.#lab.provider.create()
    const turn = this.#shared.then(() => convergePlan({ shared, hosts: new Map() }, 'shared-first'))
    this.#shared = turn.catch(() => undefined)
    await turn
  }

  async #converge(host: string, list: readonly AnyResource[] = []): Promise<void> {
    await convergePlan({ shared: [], hosts: new Map([[host, list]]) }, 'shared-first')
  }
}

const lockTaker = `import fcntl, random, time
while True:
    with open("/var/lib/dpkg/lock-frontend", "a") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        time.sleep(random.uniform(0, 5))
    time.sleep(random.uniform(0, 10))`

/** Until its next boot, the host takes dpkg's lock at random moments, as unattended upgrades do. */
function withLockTaker(userData: string): string {
  const { runcmd = [], ...config } = JSON.parse(userData.slice(userData.indexOf('{')))
  const start = ['systemd-run', '--no-block', '--unit=lock-taker', 'python3', '-c', lockTaker]
  return `#cloud-config\n${JSON.stringify({ ...config, runcmd: [...runcmd, start] })}\n`
}

const dataFile = (folder: string, host: string): string => join(folder, `user-data-${host}`)
