import { parse } from 'yaml'
import { type CallResult, failsWith, succeedsWith, UnexpectedCall } from '../../testing/fake-cli.ts'

export interface Guest {
  state: string
  ipv4: readonly string[]
  /** State changes that happen by themselves, one per call of `list`. */
  later?: { readonly state?: string; readonly ipv4?: readonly string[] }[]
  size?: { readonly cpus: number; readonly memory: number; readonly disk: number }
  userData?: string
  /** Default: zone1. */
  zone?: string
}

/** State that the stand-in keeps between calls. */
export interface FakeMultipassState {
  version: string
  disabledZones?: readonly string[]
  /** As for a driver without zones. */
  hasNoZones?: boolean
  readonly instances: Record<string, Guest>
  /** State of an instance after its start was reported as timed out. */
  start?: Partial<Guest>
  /** Result of a launch, and state of its instance; by default it runs at once. */
  launch?: { readonly result?: CallResult; readonly guest?: Partial<Guest> | null }
}

/** The real hosts behind the fake instances. `boot` returns the host's address. */
export interface BackingHosts {
  boot(name: string, userData: string): Promise<string>
  remove(name: string): Promise<void>
}

const launchPattern =
  /^launch \S+ --name ([a-z0-9-]+) --cpus (\d+) --memory (\d+)G --disk (\d+)G(?: --zone (zone[1-3]))? --timeout \d+ --cloud-init -$/
const gibibyte = 2 ** 30

const zones = ['zone1', 'zone2', 'zone3']

/**
 * A fake `multipass` 1.17 CLI, based on its source (canonical/multipass 9b0af2e): `src/client/cli/formatter` for JSON,
 * `src/client/cli/cmd` and `src/daemon/daemon.cpp` for errors. The codes that draw a spinner are left out. A call that
 * is not known here throws.
 */
export class FakeMultipass {
  readonly calls: string[] = []
  readonly fakeState: FakeMultipassState
  readonly #backend: BackingHosts

  constructor(fakeState: FakeMultipassState, backend: BackingHosts) {
    this.fakeState = fakeState
    this.#backend = backend
  }

  async answer(args: readonly string[], stdin = ''): Promise<CallResult> {
    const text = args.join(' ')
    this.calls.push(text)
    const [command = '', ...rest] = args
    if (text === 'version --format json') {
      const { version } = this.fakeState
      return succeedsWith({ multipass: version, multipassd: version })
    }
    if (text === 'list --format json') return succeedsWith({ list: this.#list() })
    if (text === 'zones --format json') return this.#zones()
    if (text.startsWith('info --format json ')) return this.#info(rest.slice(2))
    if (launchPattern.test(text)) return this.#launch(text, stdin)
    const [, name = ''] = /^(?:start --timeout \d+|stop|recover|delete --purge) (\S+)$/.exec(text) ?? []
    if (name === '') throw new UnexpectedCall('multipass', args, 'unknown arguments')
    const guest = this.fakeState.instances[name]
    if (guest === undefined) return failsWith(missing(command, name))
    if (command === 'start') return this.#start(name, guest)
    if (command === 'stop') {
      if (guest.state !== 'Running') throw new UnexpectedCall('multipass', args, 'it is not running')
      Object.assign(guest, { state: 'Stopped', ipv4: [] })
    } else if (command === 'recover') {
      if (guest.state !== 'Deleted') throw new UnexpectedCall('multipass', args, 'it is not deleted')
      guest.state = 'Stopped'
    } else {
      await this.#backend.remove(name)
      delete this.fakeState.instances[name]
    }
    return succeedsWith('')
  }

  #zones(): CallResult {
    if (this.fakeState.hasNoZones) return failsWith('zones failed: Feature is not supported in this backend')
    const describe = (name: string, index: number) => [
      name,
      { available: this.#isAvailable(name), subnet: `10.97.${index}.0/24` },
    ]
    return succeedsWith(Object.fromEntries(zones.map(describe)))
  }

  #isAvailable(zone: string): boolean {
    return !this.fakeState.disabledZones?.includes(zone)
  }

  #zoneOf(instance: string) {
    const name = this.fakeState.instances[instance]?.zone ?? 'zone1'
    return this.fakeState.hasNoZones ? null : { name, available: this.#isAvailable(name) }
  }

  #list() {
    return Object.entries(this.fakeState.instances).map(([name, guest]) => {
      const { state, ipv4 } = guest
      Object.assign(guest, guest.later?.shift())
      return {
        name,
        state,
        ipv4,
        release: state === 'Running' ? 'Ubuntu 24.04 LTS' : 'Not Available',
        zone: this.#zoneOf(name),
      }
    })
  }

  #info(names: readonly string[]): CallResult {
    const lost = names.find(name => !(name in this.fakeState.instances))
    if (lost !== undefined || names.length === 0) return failsWith(missing('info', lost ?? ''))
    const info = names.map(name => {
      const { state, ipv4, size } = this.fakeState.instances[name] as Guest
      const instance = {
        zone: this.#zoneOf(name),
        state,
        image_hash: '7c5ca4ab6dff',
        image_release: '24.04 LTS',
        release: 'Ubuntu 24.04.1 LTS',
        cpu_count: String(size?.cpus),
        snapshot_count: '0',
        load: [0.4, 0.1, 0],
        disks: { sda1: { used: '1883242496', total: String(size?.disk) } },
        memory: { used: 222298112, total: size?.memory },
        ipv4,
        mounts: {},
      }
      return [name, instance]
    })
    return succeedsWith({ errors: [], info: Object.fromEntries(info) })
  }

  async #launch(text: string, userData: string): Promise<CallResult> {
    const [, name = '', cpus, memory, disk, zone = 'zone1'] = launchPattern.exec(text) ?? []
    if (typeof parse(userData) !== 'object') throw new UnexpectedCall('multipass', [text], 'its user data is not a map')
    if (name in this.fakeState.instances) return failsWith(`launch failed: instance "${name}" already exists`)
    const { result, guest } = this.fakeState.launch ?? {}
    if (guest === null) return result ?? succeedsWith('')
    // An instance sees a little less than it was given.
    const size = {
      cpus: Number(cpus),
      memory: Number(memory) * gibibyte * 0.95,
      disk: Number(disk) * gibibyte * 0.96,
    }
    this.fakeState.instances[name] = { state: 'Starting', ipv4: [], size, userData, zone, ...guest }
    if (guest === undefined) await this.#run(name, userData)
    return result ?? succeedsWith(`Launched: ${name} in ${zone}\n`)
  }

  async #start(name: string, guest: Guest): Promise<CallResult> {
    if (guest.state === 'Deleted')
      return failsWith(
        `start failed: instance(s) missing\nInstance '${name}' is deleted. Use 'recover' to recover it or 'purge' to permanently delete it.`,
      )
    const { start } = this.fakeState
    if (start) {
      Object.assign(guest, start)
      return failsWith(`start failed: The following errors occurred:\n${name}: timed out waiting for response`)
    }
    await this.#run(name, guest.userData ?? '')
    return succeedsWith('')
  }

  async #run(name: string, userData: string): Promise<void> {
    const address = await this.#backend.boot(name, userData)
    Object.assign(this.fakeState.instances[name] ?? {}, { state: 'Running', ipv4: [address] })
  }
}

const missing = (command: string, name: string): string =>
  command === 'start'
    ? `start failed: instance(s) missing\nInstance '${name}' does not exist.`
    : `${command} failed: The following errors occurred:\ninstance "${name}" does not exist`
