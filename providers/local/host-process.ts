import { spawn } from 'node:child_process'
import { closeSync, existsSync, openSync, renameSync } from 'node:fs'
import { readdir, readFile, rm, stat } from 'node:fs/promises'
import type { TarEntry } from '../../engine/archive/tar.ts'
import { AndamioError } from '../../engine/errors.ts'
import { findParent, identify, isAlive, type ProcessIdentity, parseStatFields } from '../../engine/process/identity.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import { withSbin } from '../../engine/process/run.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { readJsonIfIntact } from '../../engine/state/atomic.ts'
import type { HostLayout } from '../../engine/state/layout.ts'
import { labNames } from './names.ts'
import { type NetworkContext, rootNetworkContext } from './namespaces.ts'
import { type ConfinedProgram, renderSandbox, uidOfHost } from './sandbox.ts'

/**
 * Three times the CPU time of other processes. With autogroup, Linux only counts the value of the session's
 * group; without it, that of the process. A container may permit neither: the host then has normal priority.
 */
const raisePriorityScript = `
{ echo -5 >/proc/self/autogroup; } 2>/dev/null || :
renice -n -5 -p $$ >/dev/null 2>&1 || :
`

const exitMarker = 'andamio: exit status'

/**
 * Stays outside the host's session, which a crashing kernel kills as a whole, and logs how the host has ended. At a
 * signal it runs its arguments, and cuts the power if they fail.
 */
const supervisorScript = `trap 'asked=yes' URG TERM
setsid sh -eu -c "$BOOT" &
wait $!
status=$?
if [ "$asked" ]; then
  trap '' URG TERM
  "$@" || kill -s KILL -- -$!
  wait $!
  status=$?
fi
printf '\\n${exitMarker} %d at %s\\n' "$status" "$(date -u +%FT%TZ)"`

/** From logout.ts. */
export interface Supervision {
  /** Prefix of the supervisor's command. */
  readonly scope: readonly string[]
  /** Asks the host to shut down. */
  readonly shutDown: readonly string[]
}

const exitCauses: Readonly<Record<string, string>> = {
  134: 'SIGABRT, after a kernel panic',
  137: 'SIGKILL, as from the OOM killer',
}

/** Describes how a host exited. Undefined if andamio or a reboot of this machine stopped it. */
export async function describeExit(layout: HostLayout): Promise<string | undefined> {
  if (!(await recordedProcess(layout))) return undefined
  const log = await readFile(layout.console, 'utf8').catch(() => '')
  // The guest writes to this log too, but cannot write after the supervisor's last line.
  const [, status, time] = /\nandamio: exit status (\d+) at (\S+)\n$/.exec(log) ?? []
  if (status === undefined) return undefined
  const cause = /Kernel panic.*/.exec(log)?.[0] ?? exitCauses[status]
  return `it ended at ${time} with status ${status}${cause ? ` (${cause})` : ''}; see ${layout.console}`
}

/**
 * Starts a host that survives this run: in its own session, in the lab's namespace. The program records its identity
 * before it becomes the host, so that no running host is ever unrecorded. The host cannot reach that record.
 */
export function startHost(
  confined: ConfinedProgram,
  machine: Machine,
  layout: HostLayout,
  netContext: NetworkContext = rootNetworkContext,
  { scope, shutDown }: Supervision = { scope: [], shutDown: ['false'] },
): void {
  const { namespace } = labNames(machine.lab)
  const script = sh`
unset BOOT
cd ${layout.folder}
umask 077
${raw(machine.isHighPriority ? raisePriorityScript : '')}
read -r boot </proc/sys/kernel/random/boot_id
read -r stat </proc/$$/stat
set -- \${stat##*) }
shift 19
printf '{"pid":%d,"startTime":"%s","bootId":"%s"}\n' $$ "$1" "$boot" >process.json.new
mv process.json.new process.json
exec ip netns exec ${namespace} unshare --mount --ipc sh -euc ${renderSandbox(confined)}
`
  if (existsSync(layout.console)) renameSync(layout.console, layout.previousConsole)
  const console = openSync(layout.console, 'a', 0o600)
  const [program = '', ...args] = [...scope, ...netContext.enter, 'sh', '-c', supervisorScript, 'sh', ...shutDown]
  const { XDG_RUNTIME_DIR, DBUS_SESSION_BUS_ADDRESS } = process.env
  const child = spawn(program, args, {
    cwd: layout.folder,
    detached: true,
    stdio: ['ignore', console, console],
    env: { PATH: withSbin(), BOOT: script, XDG_RUNTIME_DIR, DBUS_SESSION_BUS_ADDRESS },
  })
  closeSync(console)
  child.unref()
}

/** Identity of the host's process, running or not; undefined if none was started, or a power loss has damaged it. */
export const recordedProcess = async (layout: HostLayout): Promise<ProcessIdentity | undefined> =>
  readJsonIfIntact(layout.process)

export async function isHostRunning(layout: HostLayout): Promise<boolean> {
  const recorded = await recordedProcess(layout)
  return recorded !== undefined && (await isAlive(recorded))
}

/**
 * Kills the host's process and its children at once, like a power failure: its disk is not needed any more. Only the
 * recorded process and its session are affected. `cleanUp` removes things that only a running host needs. The record is
 * deleted last, so that after an interruption the next run does all of it again. `netContext` is null if no namespace is left.
 */
export async function killHost(
  lab: string,
  host: string,
  layout: HostLayout,
  cleanUp: () => Promise<unknown> = async () => undefined,
  netContext: NetworkContext | null = rootNetworkContext,
): Promise<void> {
  const recorded = await recordedProcess(layout)
  if (recorded) {
    const supervisor = await findSupervisor(recorded)
    if (await isAlive(recorded)) process.kill(-recorded.pid, 'SIGKILL')
    const { namespace } = labNames(lab)
    await pollUntil(
      { limitSeconds: 60, everySeconds: 0.02, timeoutError: left => killTimeoutError(host, left) },
      async () => {
        const left = netContext ? await listHostProcesses(recorded, namespace, netContext) : []
        for (const pid of left) killIfRunning(pid)
        // A kernel leaves the namespace before its memory is freed, and its supervisor ends after that.
        if (supervisor && (await isAlive(supervisor))) left.push(supervisor.pid)
        return left.length > 0 ? notYet(left) : undefined
      },
    )
  }
  await cleanUp()
  await rm(layout.process, { force: true })
}

async function findSupervisor(host: ProcessIdentity): Promise<ProcessIdentity | undefined> {
  const parent = await findParent(host.pid)
  if (!parent || !(await isAlive(host))) return undefined
  const command = await readFile(`/proc/${parent}/cmdline`, 'utf8').catch(() => '')
  return command.includes(exitMarker) ? identify(parent) : undefined
}

/**
 * Living processes with the session or the user of the host's process. They must also be in the lab's namespace: once all
 * have ended, Linux may reuse the session's number.
 */
async function listHostProcesses(
  { pid: session, bootId }: ProcessIdentity,
  namespace: string,
  netContext: NetworkContext,
): Promise<number[]> {
  if ((await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim() !== bootId) return []
  const all = await listProcesses(namespace, netContext)
  return all.filter(one => one.session === session || one.uid === uidOfHost(session)).map(({ pid }) => pid)
}

/** Living processes in a network namespace. */
export async function listProcesses(
  namespace: string,
  netContext: NetworkContext = rootNetworkContext,
): Promise<{ pid: number; session: number; uid: number }[]> {
  const inside = await stat(`${netContext.namespaces}/${namespace}`).catch(() => undefined)
  if (!inside) return []
  const pids = (await readdir('/proc')).filter(name => /^\d+$/.test(name))
  const members = pids.map(async pid => {
    const line = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')
    const [state = 'X', , , session] = parseStatFields(line)
    if ('ZX'.includes(state)) return []
    const own = await stat(`/proc/${pid}/ns/net`).catch(() => undefined)
    if (own?.ino !== inside.ino || own.dev !== inside.dev) return []
    const [, uid] = /^Uid:\s+(\d+)/m.exec(await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '')) ?? []
    return [{ pid: Number(pid), session: Number(session), uid: Number(uid) }]
  })
  return (await Promise.all(members)).flat()
}

function killIfRunning(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

const killTimeoutError = (host: string, pids: readonly number[]): AndamioError =>
  new AndamioError({
    code: 'host-would-not-end',
    message: `Processes of host ${host} did not end within 60 s of SIGKILL`,
    place: `this machine, processes ${pids.join(', ')}`,
    cause: 'they are blocked in the kernel, probably by disk I/O',
    next: 'See what they wait for: ps -o pid,stat,wchan,args. Then run the same command again.',
  })

export interface Machine {
  readonly lab: string
  readonly host: string
  /** Memory size in the kernel's format: `2G`. */
  readonly memory: string
  readonly cpus: number
  /** Other hosts wait for this one: on a busy machine it gets a larger share of the CPUs. */
  readonly isHighPriority?: boolean
  /** Kernel arguments that the host's system reads. */
  readonly bootArguments?: readonly string[]
}

export type HypervisorName = 'qemu' | 'uml'

/** All that differs between the programs that can run a host. */
export interface Hypervisor {
  readonly name: HypervisorName
  /** The kernel's folder in /usr/lib/modules, which a host takes from its seed. */
  listSeedEntries(): Promise<readonly TarEntry[]>
  /** Shell code that connects the host to the lab's bridge. Deleting the link `nic` undoes it. */
  addLinkScript(machine: Machine): string
  programFor(machine: Machine): ConfinedProgram
}
