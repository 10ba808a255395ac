import * as z from 'zod'
import {
  type CallTool,
  callTool,
  parseToolOutput,
  readToolOutput,
  singleFlight,
  toolFailed,
} from '../shared/call-tool.ts'
import { type Instance, readInstances } from './instances.ts'
import { multipass } from './tool.ts'

export interface LaunchSpec {
  readonly name: string
  readonly release: string
  readonly cpus: number
  /** `2G`, in Multipass's format. */
  readonly memory: string
  readonly disk: string
  /** User data for cloud-init. */
  readonly userData: string
  readonly zone: string | undefined
}

/**
 * Timeouts in seconds: for a query; for a start; for a launch, which downloads an image of half a gigabyte, boots it
 * and runs cloud-init.
 */
const limits = { query: 60, start: 600, stop: 600, launch: 1800, purge: 300 }

export interface Size {
  readonly cpus?: number | undefined
  /** Bytes, as the instance sees them: a little less than configured. */
  readonly memory?: number | undefined
  readonly disk?: number | undefined
}

/** Client for the program `multipass`. */
export class MultipassClient {
  readonly #signal: AbortSignal | undefined
  readonly #call: CallTool
  readonly #fetchInstances: () => Promise<ReadonlyMap<string, Instance>>
  #cachedInstances: ReadonlyMap<string, Instance> | undefined

  constructor(signal?: AbortSignal, call: CallTool = callTool) {
    this.#signal = signal
    this.#call = call
    this.#fetchInstances = singleFlight(async () =>
      readInstances(await this.#run(['list', '--format', 'json'], limits.query)),
    )
  }

  /**
   * All instances, including other users'. `fresh` skips the cached list, for polling; otherwise it is valid until our
   * next change.
   */
  async list(fresh = false): Promise<ReadonlyMap<string, Instance>> {
    if (fresh || this.#cachedInstances === undefined) this.#cachedInstances = await this.#fetchInstances()
    return this.#cachedInstances
  }

  /**
   * Version of the client and, if it responds, of the daemon. Requests JSON. An old version prints a table or rejects
   * the option; then the call is repeated without it.
   */
  async version(): Promise<string> {
    const runVersion = (...args: string[]) =>
      this.#call(multipass, { args: ['version', ...args], limitSeconds: limits.query, signal: this.#signal })
    const output = await runVersion('--format', 'json')
    const text = output.stdout.toString('utf8')
    // The client may print its version and still fail, because the daemon does not respond.
    const known = parseTableVersion(text) ?? (output.code === 0 ? undefined : parseJsonVersion(text))
    if (known !== undefined) return known
    if (output.code === 0) return parseToolOutput(multipass, ['version'], text, versionSchema).multipass
    const table = parseTableVersion((await runVersion()).stdout.toString('utf8'))
    if (table === undefined) throw toolFailed(multipass, ['version'], output)
    return table
  }

  /** Sizes by instance name. Instances without details are left out. */
  async sizes(names: readonly string[]): Promise<ReadonlyMap<string, Size>> {
    if (names.length === 0) return new Map()
    const { info } = parseToolOutput(
      multipass,
      ['info'],
      await this.#run(['info', '--format', 'json', ...names], limits.query),
      infoSchema,
    )
    return new Map(
      Object.entries(info).map(([name, { cpu_count, memory, disks }]) => {
        const [disk] = Object.values(disks)
        return [
          name,
          { cpus: parseNumber(cpu_count), memory: parseNumber(memory?.total), disk: parseNumber(disk?.total) },
        ]
      }),
    )
  }

  /**
   * Each zone has its own subnet, so a lab must stay in one: that of its `instances`, or else the first available one.
   * Undefined before Multipass 1.17 and for a driver without zones, where the command `zones` fails.
   */
  async chooseZone(instances: readonly string[]): Promise<string | undefined> {
    const listed = await this.list()
    const existing = instances.map(name => listed.get(name)).find(Boolean)
    if (existing) return existing.zone
    const args = ['zones', '--format', 'json']
    const { code, stdout } = await this.#call(multipass, { args, limitSeconds: limits.query, signal: this.#signal })
    if (code !== 0) return undefined
    const zones = parseToolOutput(multipass, ['zones'], stdout.toString('utf8'), zonesSchema)
    return Object.keys(zones).find(name => zones[name]?.available)
  }

  /**
   * User data goes through stdin: it contains a key, and the snap may not read files in hidden folders such as the
   * state folder.
   */
  async launch({ name, release, cpus, memory, disk, userData, zone }: LaunchSpec): Promise<void> {
    const size = ['--cpus', String(cpus), '--memory', memory, '--disk', disk]
    const timeout = ['--timeout', String(limits.launch)]
    const args = [
      'launch',
      release,
      '--name',
      name,
      ...size,
      ...(zone ? ['--zone', zone] : []),
      ...timeout,
      '--cloud-init',
      '-',
    ]
    await this.#runAndInvalidate(args, limits.launch + 60, userData)
  }

  async start(name: string): Promise<void> {
    await this.#runAndInvalidate(['start', '--timeout', String(limits.start), name], limits.start + 60)
  }

  async stop(name: string): Promise<void> {
    await this.#runAndInvalidate(['stop', name], limits.stop)
  }

  /** Recovers a deleted instance; it is stopped afterwards. */
  async recover(name: string): Promise<void> {
    await this.#runAndInvalidate(['recover', name], limits.query)
  }

  /**
   * Deletes and purges this one instance in any state. `multipass purge` would also purge other users' deleted ones.
   */
  async purge(name: string): Promise<void> {
    await this.#runAndInvalidate(['delete', '--purge', name], limits.purge)
  }

  async #runAndInvalidate(args: readonly string[], limitSeconds: number, stdin?: string): Promise<void> {
    try {
      await this.#run(args, limitSeconds, stdin)
    } finally {
      this.#cachedInstances = undefined
    }
  }

  #run(args: readonly string[], limitSeconds: number, stdin?: string): Promise<string> {
    const call = { args, limitSeconds, signal: this.#signal, ...(stdin ? { stdin } : {}) }
    return readToolOutput(multipass, call, this.#call)
  }
}

const zonesSchema = z.record(z.string(), z.object({ available: z.boolean() }))
const versionSchema = z.object({ multipass: z.string() })
const parseTableVersion = (text: string): string | undefined => /^multipass\s+(\d\S*)/.exec(text)?.[1]
function parseJsonVersion(text: string): string | undefined {
  try {
    return versionSchema.parse(JSON.parse(text)).multipass
  } catch {
    return undefined
  }
}

/** Some versions print numbers as text, some leave them out. */
const count = z.union([z.number(), z.string()]).optional()
const infoSchema = z.object({
  info: z.record(
    z.string(),
    z.object({
      cpu_count: count,
      memory: z.object({ total: count }).optional(),
      disks: z.record(z.string(), z.object({ total: count })).default({}),
    }),
  ),
})

const parseNumber = (value: number | string | undefined): number | undefined =>
  value === undefined || value === '' || !Number.isFinite(Number(value)) ? undefined : Number(value)
