import type { UploadDirectory } from '../connection/connection.ts'
import type { Json } from '../report/events.ts'
import type { HostShell } from './host-shell.ts'
import type { ApiTarget } from './probe.ts'

export type { RunOptions } from './host-shell.ts'

/** Lets `apply` act on one host. */
export interface HostWriter extends HostShell {
  readonly facts: HostFacts
  /**
   * Creates a directory with its parents. An existing one keeps its content; if the path is something else, this throws
   * `command-failed`.
   */
  makeDirectory(directory: UploadDirectory): Promise<void>
  /** Runs a read-only script without the host's lock or the lease, e.g. while the host reboots. */
  poll(script: string): Promise<string>
  /** Shows a line of a command's output at once. Set only with `--verbose`. */
  readonly printLine?: ((text: string) => void) | undefined
  /** Makes the run read the host's facts again. */
  rebooted(): Promise<void>
  /** Returns the writer of another target, e.g. of the cluster that creates a join token. */
  on<W>(target: ApiTarget<unknown, W>): Promise<W>
}

/** Read once per run and host, in one script. */
export interface HostFacts {
  readonly hostname: string
  readonly machineId: string
  readonly bootId: string
  /** `uname -m`. */
  readonly arch: string
  readonly kernel: string
  readonly os: { readonly id: string; readonly version: string; readonly codename: string; readonly name: string }
  readonly cpus: number
  readonly memoryBytes: number
  /** Free bytes on the file system of /var. */
  readonly varFreeBytes: number
  /** File system type of /sys/fs/cgroup: `cgroup2fs` or another. */
  readonly cgroup: string
  /** IPv4 addresses by interface, without loopback. */
  readonly addresses: readonly { readonly interface: string; readonly address: string }[]
  /** State of cloud-init in the current boot. */
  readonly cloudInit: CloudInit
  /**
   * The host's clock minus this machine's when the response arrived. It understates the real skew by up to one round
   * trip.
   */
  readonly clockAheadSeconds: number
  /**
   * The host's uptime minus this machine's. Its difference from `clockAheadSeconds` does not depend on the round trip.
   */
  readonly uptimeAheadSeconds: number
}

/** Progress of cloud-init on this boot. */
type CloudInit =
  /** Not installed, disabled, or not scheduled for this boot. */
  | { readonly is: 'none' }
  | { readonly is: 'running'; readonly stage: string }
  /** `warnings` holds cloud-init's recoverable errors. */
  | { readonly is: 'done'; readonly warnings: readonly string[] }
  | { readonly is: 'failed'; readonly errors: readonly string[] }

/**
 * Part of the facts script. Uses files and shell builtins, because `cloud-init status` is a Python program and takes a
 * second on a small host. The result is read before the status, so that the status is final if there is a result. If
 * there is no result, the script asks systemd whether the last stage is pending.
 */
export const cloudInitScript = `
slurp() { text=; while IFS= read -r line || [ -n "$line" ]; do text=$text$line; done <"$1"; }
run=/run/cloud-init
if [ -e /etc/cloud/cloud-init.disabled ] || [ -e $run/disabled ]; then :
elif [ -e $run/enabled ] || [ -e $run/status.json ]; then
  if [ -e $run/result.json ]; then slurp $run/result.json; printf 'cloudInit.result=%s\\n' "$text"
  else echo "cloudInit.final="$(systemctl show -p ActiveState -p Job cloud-final.service); fi
  if [ -e $run/status.json ]; then slurp $run/status.json; printf 'cloudInit.status=%s\\n' "$text"; fi
fi
`

/** Parses the facts' lines without their `cloudInit.` prefix. Throws if they are not from cloud-init. */
export function readCloudInit(facts: ReadonlyMap<string, string>): CloudInit {
  const status = parseV1(facts.get('cloudInit.status'))
  const result = parseV1(facts.get('cloudInit.result'))
  const final = facts.get('cloudInit.final')
  if (!result && final === undefined) return { is: 'none' }
  const stages = Object.values(status ?? {}).filter(isObject)
  const errors = uniqueStrings([result, ...stages].map(part => part?.errors))
  if (!result && final !== undefined) {
    if (mayStillRun(final)) return { is: 'running', stage: stageOf(status) }
    // Cloud-init was killed: there is no result, and no process that would still write one.
    return { is: 'failed', errors: [...errors, `it stopped ${stageOf(status)} and will not continue`] }
  }
  if (errors.length > 0) return { is: 'failed', errors }
  const warnings = stages.flatMap(({ recoverable_errors: byLevel }) =>
    isObject(byLevel)
      ? Object.entries(byLevel).flatMap(([level, list]) => uniqueStrings([list]).map(t => `${level}: ${t}`))
      : [],
  )
  return { is: 'done', warnings: [...new Set(warnings)] }
}

/** The last stage is running, has ended without a result yet, or waits in systemd's queue. */
const mayStillRun = (final: string): boolean =>
  /ActiveState=(activating|active|reloading)/.test(final) ||
  (/ActiveState=inactive/.test(final) && /Job=\d/.test(final))

function stageOf(status: JsonObject | undefined): string {
  if (!status) return 'before its first stage'
  if (typeof status.stage === 'string') return `in its stage ${status.stage}`
  const ended = ['init-local', 'init', 'modules-config', 'modules-final'].findLast(name => {
    const stage = status[name]
    return isObject(stage) && typeof stage.finished === 'number'
  })
  return ended ? `after its stage ${ended}` : 'before its first stage'
}

type JsonObject = { readonly [key: string]: Json }

function parseV1(text: string | undefined): JsonObject | undefined {
  if (text === undefined) return undefined
  const v1 = parseJson(text)?.v1
  if (!isObject(v1)) throw new Error(`unexpected cloud-init output: ${text.slice(0, 80)}`)
  return v1
}

function parseJson(text: string): { readonly v1?: Json } | null {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}

const isObject = (value: Json | undefined): value is JsonObject =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const uniqueStrings = (lists: readonly (Json | undefined)[]): string[] => [
  ...new Set(lists.flatMap(list => (Array.isArray(list) ? list.map(String) : []))),
]
