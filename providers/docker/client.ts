import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import pRetry from 'p-retry'
import * as z from 'zod'
import { AndamioError } from '../../engine/errors.ts'
import { fileDamaged, readStored } from '../../engine/state/atomic.ts'
import type { LabLayout } from '../../engine/state/layout.ts'
import {
  type CallTool,
  callTool,
  parseToolOutput,
  readToolOutput,
  singleFlight,
  type Tool,
  toolFailed,
} from '../shared/call-tool.ts'
import { readPublicKey } from '../shared/keys.ts'
import { usableProxies } from './proxy.ts'

/** Label keys on a lab's containers, volumes and network. */
export const labels = {
  lab: 'andamio.lab',
  host: 'andamio.host',
  /** Identifies the state folder that the lab was made from: the hash of its login key. */
  owner: 'andamio.owner',
} as const

/** Name of a host's container and of its volume. */
export const nameOf = (lab: string, host: string): string => `andamio-${lab}-${host}`

/** Holds the owner id in a recovered state folder, which has no login key to derive it from. */
export const ownerFile = ({ loginKey }: LabLayout): string => `${loginKey}.owner`

/** Id of the state folder that owns the containers. Undefined if it has no lab yet. */
export function ownerOf(layout: LabLayout): string | undefined {
  const { loginKey } = layout
  const recorded = readStored(ownerFile(layout))
  if (recorded !== undefined && !/^[0-9a-f]{16}$/.test(recorded)) throw fileDamaged(ownerFile(layout))
  if (recorded) return recorded
  if (!existsSync(`${loginKey}.pub`)) return undefined
  return createHash('sha256').update(readPublicKey(loginKey)).digest('hex').slice(0, 16)
}

/** `--label` options for a lab's containers, volumes and network. */
export const labelArguments = (lab: string, layout: LabLayout, host?: string): string[] =>
  Object.entries({ [labels.lab]: lab, [labels.owner]: ownerOf(layout), [labels.host]: host }).flatMap(([key, value]) =>
    value === undefined ? [] : ['--label', `${key}=${value}`],
  )

const common = {
  extraSearchPaths: ['/usr/local/bin', '/opt/homebrew/bin', '/opt/podman/bin', '/snap/bin'],
  errorAdvice: [
    {
      when: /could not be found in this WSL/i,
      next: 'Start Docker Desktop, and enable this distribution under Settings, Resources, WSL integration.',
    },
    {
      when: /permission denied.*(docker|podman).*sock|dial unix.*permission denied/i,
      next:
        'You have no access to the daemon socket. ' +
        'Add yourself to the group docker (`sudo usermod -aG docker "$USER"`, then log in again), or run as root.',
    },
    {
      when: /(cannot|unable to|failed to) connect to (the docker (daemon|api)|podman)|is the docker daemon running|error during connect|dial unix/i,
      next:
        'Start the daemon (`sudo systemctl start docker`, or Docker Desktop, or `podman machine start`). ' +
        'If it is on another machine, check DOCKER_HOST, or for Podman CONTAINER_HOST.',
    },
    {
      when: /toomanyrequests|too many requests/i,
      next: 'This address has reached the rate limit of Docker Hub. Run `docker login`, or try again later.',
    },
    {
      when: /no space left on device/i,
      next: 'Free some space where the containers are stored: `docker system df` shows what uses it, `docker system prune` removes what is unused.',
    },
    {
      when: /port is already allocated|address already in use|ports are not available/i,
      next: 'Another program uses that port. Change the port in `publish` in the inventory, or stop that program.',
    },
    {
      when: /pool overlaps/i,
      next: 'Set a free network in the inventory: docker: { subnet: 10.60.0.0/24 }.',
    },
    {
      when: /pull access denied|failed to resolve|no such host|lookup .* on |tls handshake|temporary failure|unable to fetch|i\/o timeout|registry-1\.docker\.io/i,
      next:
        'The image is built from debian:12 and Debian packages, which must be reachable. ' +
        'Behind a proxy, set it in ~/.docker/config.json; ' +
        'or use an existing image: docker: { image: ... } (docs/guides/providers.md#docker).',
    },
  ],
} as const

/** Docker 20.10 is the first with a private cgroup v2 per container. */
export const docker: Tool = {
  ...common,
  name: 'docker',
  minimum: { version: '20.10', for: 'a private cgroup for each container' },
  installAdvice:
    'Install Docker (https://docs.docker.com/get-docker, on Debian `sudo apt-get install docker.io`) or Podman; ' +
    'or use another provider (--inventory local, vagrant, multipass, static).',
  timeoutAdvice: 'The Docker daemon hangs, or DOCKER_HOST does not respond. Restart the daemon, then run again.',
}

export const podman: Tool = {
  ...common,
  name: 'podman',
  minimum: { version: '4.0', for: 'a network with static IP addresses' },
  installAdvice: 'Install a current version of Podman: https://podman.io/docs/installation.',
  timeoutAdvice: 'Restart Podman (`podman machine stop`, `podman machine start`), then run again.',
}

/** Docker or Podman, and the machine on which it runs containers. */
export interface Engine {
  readonly version: string
  readonly system: string
  /** Host name and kernel release, which show what kind of virtual machine it is. */
  readonly hostname: string
  readonly kernel: string
  /** `x86_64` or `aarch64` for Docker, `amd64` or `arm64` for Podman. */
  readonly architecture: string
  readonly cgroup: string
  readonly rootless: boolean
  /** False if Docker Desktop runs Windows containers. */
  readonly linux: boolean
  /** Bytes. */
  readonly memory: number
  readonly cpus: number
}

export interface Container {
  readonly name: string
  readonly lab: string
  readonly host: string
  readonly owner: string
  /** `running`, `exited`, `created`, `paused` ... */
  readonly state: string
  /** Published port by container port: `49153` for 22. */
  readonly ports: ReadonlyMap<number, number>
  /** Every published port, as in `publish`: `8080:30080`. */
  readonly mappings: readonly string[]
  /** Limits; 0 for none. */
  readonly memory: number
  readonly cpus: number
}

export const mtuOption = 'com.docker.network.driver.mtu'

export interface NetworkInfo {
  readonly name: string
  readonly subnets: readonly string[]
  /** IPv4; only Docker reports it. */
  readonly gateway?: string | undefined
  /** Set if Docker was configured with one. */
  readonly mtu?: string | undefined
  readonly lab?: string
  readonly owner?: string
}

/** Timeouts in seconds: query, change, image build (which downloads about 50 MB). */
const limits = { query: 120, act: 300, build: 1800 }

/** Client for the program `docker` or `podman`; both understand the same commands. */
export class DockerClient {
  readonly tool: Tool
  readonly #lab: string
  readonly #signal: AbortSignal | undefined
  readonly #call: CallTool
  readonly #fetchContainers: () => Promise<readonly Container[]>
  #cachedContainers: readonly Container[] | undefined

  constructor(lab: string, tool: Tool = docker, signal?: AbortSignal, call: CallTool = callTool) {
    this.#lab = lab
    this.tool = tool
    this.#signal = signal
    // Hosts must have the daemon's own architecture, which is the default: Kubernetes does not run under emulation.
    this.#call = (tool, options) => call(tool, { ...options, env: { DOCKER_DEFAULT_PLATFORM: '' } })
    this.#fetchContainers = singleFlight(() => retryListing(() => this.#containers()))
  }

  /** Address of the daemon: `unix:///var/run/docker.sock`, `ssh://user@host`, `tcp://host:port`. */
  async daemonAddress(): Promise<string> {
    if (this.tool.name === 'podman') return process.env.CONTAINER_HOST ?? 'unix:///run/podman/podman.sock'
    return (await this.query('context', 'inspect', '--format', '{{.Endpoints.docker.Host}}')).trim()
  }

  async engine(): Promise<Engine> {
    const args = ['info', '--format', '{{json .}}']
    const result = await this.#call(this.tool, { args, limitSeconds: limits.query, signal: this.#signal })
    const text = result.stdout.toString('utf8')
    // Without a daemon, docker prints JSON with empty fields, and the reason on stderr.
    if (result.code !== 0) throw toolFailed(this.tool, args, result, result.stderr.trim() || text)
    return parseToolOutput(this.tool, args, text, engineSchema)
  }

  /** The lab's containers, including other state folders'. Cached until our next change, unless `fresh`. */
  async containers(fresh = false): Promise<readonly Container[]> {
    if (fresh || this.#cachedContainers === undefined) this.#cachedContainers = await this.#fetchContainers()
    return this.#cachedContainers
  }

  async #containers(filter = this.#labFilter): Promise<readonly Container[]> {
    const ids = uniqueLines(await this.query('container', 'ls', '--all', '--quiet', '--filter', filter))
    if (ids.length === 0) return []
    const args = ['container', 'inspect', ...ids]
    return parseToolOutput(this.tool, args, await this.query(...args), z.array(containerSchema))
  }

  networks(): Promise<readonly NetworkInfo[]> {
    return retryListing(async () => {
      const names = uniqueLines(await this.query('network', 'ls', '--quiet'))
      if (names.length === 0) return []
      const args = ['network', 'inspect', ...names]
      return parseToolOutput(this.tool, args, await this.query(...args), z.array(networkSchema))
    })
  }

  /** Names of the volumes that this state folder made for the lab. */
  async volumes(owner: string): Promise<readonly string[]> {
    const filters = [this.#labFilter, `label=${labels.owner}=${owner}`].flatMap(filter => ['--filter', filter])
    return retryListing(async () => uniqueLines(await this.query('volume', 'ls', '--quiet', ...filters)))
  }

  /** Labs with containers of this image; '' for a container outside any lab. */
  async listLabsUsing(image: string): Promise<readonly string[]> {
    return (await retryListing(() => this.#containers(`ancestor=${image}`))).map(({ lab }) => lab)
  }

  /** Images that match a name (tag optional), as `name:tag`. */
  async images(name: string): Promise<readonly string[]> {
    return uniqueLines(await this.query('image', 'ls', '--format', '{{.Repository}}:{{.Tag}}', name))
  }

  async build(name: string, folder: string): Promise<void> {
    // Pass names only, so that docker reads the values from the environment: a proxy's URL may contain a password.
    const proxies = Object.keys(usableProxies(process.env))
    const variables = proxies.length > 0 ? [...proxies, 'no_proxy'] : []
    await this.#execute(limits.build, [
      'build',
      ...variables.flatMap(each => ['--build-arg', each]),
      '--tag',
      name,
      folder,
    ])
  }

  async pull(name: string): Promise<void> {
    await this.#execute(limits.build, ['pull', name])
  }

  /** Unpacks a tar archive in a container. Its files keep their owners. */
  async unpack(container: string, archive: string): Promise<void> {
    // Podman would chown them to the container's user.
    const owners = this.tool.name === 'podman' ? ['--archive=false'] : []
    await this.execute(['cp', ...owners, '-', `${container}:/`], archive)
  }

  /** Runs a command that changes something. Secrets go through `stdin`, never into `args`. */
  execute(args: readonly string[], stdin?: string): Promise<string> {
    return this.#execute(limits.act, args, stdin)
  }

  async #execute(limitSeconds: number, args: readonly string[], stdin?: string): Promise<string> {
    const input = stdin === undefined ? {} : { stdin }
    try {
      return await readToolOutput(this.tool, { args, limitSeconds, signal: this.#signal, ...input }, this.#call)
    } finally {
      this.#cachedContainers = undefined
    }
  }

  query(...args: readonly string[]): Promise<string> {
    return readToolOutput(this.tool, { args, limitSeconds: limits.query, signal: this.#signal }, this.#call)
  }

  get #labFilter(): string {
    return `label=${labels.lab}=${this.#lab}`
  }
}

/** Retries a listing that failed because an item, such as another host of the lab, was removed meanwhile. */
const retryListing = <T>(list: () => Promise<T>): Promise<T> =>
  pRetry(list, {
    retries: 10,
    factor: 1,
    minTimeout: 200,
    shouldRetry: ({ error }) =>
      error instanceof AndamioError && /no such (container|object|volume|network)/i.test(error.failure.cause ?? ''),
  })

const uniqueLines = (text: string): string[] => [...new Set(text.split('\n').filter(Boolean))]

const engineSchema = z.union([
  z
    .object({
      ServerVersion: z.string().min(1),
      OperatingSystem: z.string(),
      Name: z.string(),
      KernelVersion: z.string(),
      Architecture: z.string(),
      OSType: z.string(),
      CgroupVersion: z.string().default('1'),
      SecurityOptions: z.array(z.string()).nullish(),
      MemTotal: z.number(),
      NCPU: z.number(),
    })
    .transform(
      (info): Engine => ({
        version: info.ServerVersion,
        system: info.OperatingSystem,
        hostname: info.Name,
        kernel: info.KernelVersion,
        architecture: info.Architecture,
        cgroup: info.CgroupVersion,
        rootless: (info.SecurityOptions ?? []).some(option => option.includes('name=rootless')),
        linux: info.OSType === 'linux',
        memory: info.MemTotal,
        cpus: info.NCPU,
      }),
    ),
  z
    .object({
      host: z.object({
        hostname: z.string(),
        kernel: z.string(),
        arch: z.string(),
        cgroupVersion: z.string(),
        memTotal: z.number(),
        cpus: z.number(),
        security: z.object({ rootless: z.boolean() }),
        distribution: z.object({ distribution: z.string() }),
      }),
      version: z.object({ Version: z.string() }),
    })
    .transform(
      ({ host, version }): Engine => ({
        version: version.Version,
        system: host.distribution.distribution,
        hostname: host.hostname,
        kernel: host.kernel,
        architecture: host.arch,
        cgroup: host.cgroupVersion.replace(/^v/, ''),
        rootless: host.security.rootless,
        linux: true,
        memory: host.memTotal,
        cpus: host.cpus,
      }),
    ),
])

const containerSchema = z
  .object({
    Name: z.string(),
    State: z.object({ Status: z.string() }),
    Config: z.object({ Labels: z.record(z.string(), z.string()).nullable() }),
    HostConfig: z.object({ Memory: z.number().default(0), NanoCpus: z.number().default(0) }),
    NetworkSettings: z.object({
      Ports: z.record(z.string(), z.array(z.object({ HostPort: z.string() })).nullable()).nullish(),
    }),
  })
  .transform(({ Name, State, Config, HostConfig, NetworkSettings }): Container => {
    const published = Object.entries(NetworkSettings.Ports ?? {}).flatMap(([port, bindings]) => {
      const [binding] = bindings ?? []
      return binding ? [[Number.parseInt(port, 10), Number(binding.HostPort)] as const] : []
    })
    return {
      name: Name.replace(/^\//, ''),
      lab: Config.Labels?.[labels.lab] ?? '',
      host: Config.Labels?.[labels.host] ?? '',
      owner: Config.Labels?.[labels.owner] ?? '',
      state: State.Status,
      ports: new Map(published),
      mappings: Object.entries(NetworkSettings.Ports ?? {}).flatMap(([port, bindings]) =>
        (bindings ?? []).map(({ HostPort }) => `${HostPort}:${Number.parseInt(port, 10)}`),
      ),
      memory: HostConfig.Memory,
      cpus: HostConfig.NanoCpus / 1e9,
    }
  })

const networkLabels = z.record(z.string(), z.string()).nullish()
const networkSchema = z
  .union([
    z
      .object({
        Name: z.string(),
        Labels: networkLabels,
        Options: networkLabels,
        IPAM: z.object({
          Config: z.array(z.object({ Subnet: z.string().optional(), Gateway: z.string().optional() })).nullable(),
        }),
      })
      .transform(({ Name, Labels, Options, IPAM }) => ({
        name: Name,
        given: Labels,
        gateway: IPAM.Config?.find(({ Gateway }) => Gateway?.includes('.'))?.Gateway,
        mtu: Options?.[mtuOption],
        subnets: (IPAM.Config ?? []).map(({ Subnet }) => Subnet ?? ''),
      })),
    z
      .object({
        name: z.string(),
        labels: networkLabels,
        subnets: z.array(z.object({ subnet: z.string() })).nullish(),
      })
      .transform(({ name, labels: given, subnets }) => ({
        name,
        given,
        subnets: (subnets ?? []).map(({ subnet }) => subnet),
      })),
  ])
  .transform(({ name, given, subnets, ...details }): NetworkInfo => {
    const { [labels.lab]: lab, [labels.owner]: owner } = given ?? {}
    return { name, ...details, subnets: subnets.filter(Boolean), ...(lab ? { lab } : {}), ...(owner ? { owner } : {}) }
  })
