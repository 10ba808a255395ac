import { access, readFile } from 'node:fs/promises'
import type { Connection } from '../../engine/connection/connection.ts'
import { unlessAborted } from '../../engine/connection/failures.ts'
import { sendsSshBanner, waitForSsh } from '../../engine/connection/ssh-banner.ts'
import { AndamioError } from '../../engine/errors.ts'
import { loopback } from '../../engine/play/run/ports.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import type { DebianRelease } from '../../engine/provider/apt-sources.ts'
import type { Found } from '../../engine/provider/provider.ts'
import type { Emit } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { sh } from '../../engine/shell/sh.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { type HostLayout, type LabLayout, labLayout } from '../../engine/state/layout.ts'
import { readRecord } from '../../engine/state/subnet.ts'
import { labEndpoint, readPrivateKey, readPublicKey } from '../shared/keys.ts'
import { runLocalScript } from './command.ts'
import { growFileSystem, readFileSystem, repairFileSystem } from './file-system.ts'
import {
  describeExit,
  type Hypervisor,
  isHostRunning,
  killHost,
  type Machine,
  recordedProcess,
  startHost,
} from './host-process.ts'
import { adviceWithoutQemu, recordedHypervisor, recordHypervisor } from './hypervisor.ts'
import { planSupervision } from './logout.ts'
import { hostLinks, labNames } from './names.ts'
import { findNetworkContext, type NetworkContext } from './namespaces.ts'
import { readKvmError } from './qemu.ts'
import { loginUser, makeSeed } from './seed.ts'
import { findPublished } from './uplink.ts'

type HostState = { readonly running: boolean; readonly mustGrow?: true }

interface HostSpec extends Machine {
  readonly stateFolder: string
  /** Known only after the mirror has built the kernel. */
  findHypervisor(): Promise<Hypervisor>
  /** Whether the disk image makes the journal persistent by itself. */
  readonly setsUpJournal?: (() => Promise<boolean>) | undefined
  readonly release: DebianRelease
  /** At a logout, it waits for the other hosts. */
  readonly stopsLast?: boolean
  /** Commands that restart and recreate the host, for messages. */
  readonly restart: string
  readonly recreate: string
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  /** For hosts with cloud-init. */
  readonly userData?: () => Promise<string>
}

/** Several hosts that boot at once on a busy machine take minutes. A host that has died is noticed at once. */
const bootLimitSeconds = 600
const sshPort = 22

/** A host that runs, answers on its SSH port, and uses all of its disk. */
export function localHost(spec: HostSpec): Resource<HostState, undefined> {
  const lab = labLayout(spec.stateFolder)
  return {
    kind: 'local-host',
    id: spec.host,
    probe: onOperator(async () =>
      (await findFreeze(spec.host, lab)) ? present({ running: false }) : readState(lab, spec.host),
    ),
    diff(current) {
      if (current.is === 'absent' || !current.state.running)
        return [{ attribute: 'running', before: false, after: true }]
      return current.state.mustGrow ? [{ attribute: 'file system fills the disk', before: false, after: true }] : []
    },
    async apply(_, current) {
      if (current.is === 'absent' || !current.state.running) await boot(spec, lab)
      const connection = (await mustGrow(lab.host(spec.host))) && (await connect(spec, lab))
      if (connection) await growFileSystem(connection, spec.restart).finally(() => connection.close())
    },
  }
}

const mustGrow = async ({ disk }: HostLayout): Promise<boolean> => (await readFileSystem(disk))?.fillsDisk === false

async function boot(spec: HostSpec, lab: LabLayout): Promise<void> {
  const layout = lab.host(spec.host)
  const hypervisor = await spec.findHypervisor()
  const network = readRecord(lab.network)
  const address = network?.addresses[spec.host]
  const netContext = await findNetworkContext(lab)
  if (!network || !address || !netContext) throw new Error(`${spec.host} must not start before its network exists`)
  const freeze = await findFreeze(spec.host, lab)
  if (freeze)
    spec.emit({ type: 'notice', level: 'warning', closing: true, text: `${spec.host} had to be restarted: ${freeze}` })
  // Clean up after that, or after an interrupted start.
  await killHost(spec.lab, spec.host, layout, undefined, netContext)
  writeFileAtomically(
    layout.seed,
    await makeSeed({
      host: spec.host,
      address,
      subnet: network.subnet,
      release: spec.release,
      modules: await hypervisor.listSeedEntries(),
      hostKey: { private: readPrivateKey(layout.hostKey), public: `${readPublicKey(layout.hostKey)}\n` },
      login: `${readPublicKey(lab.loginKey)}\n`,
      ...(spec.userData ? { userData: await spec.userData() } : {}),
    }),
  )
  if ((await readFileSystem(layout.disk))?.hasErrors) await repair(spec, layout, netContext)
  const linkScript = `${deleteLinkScript(spec)}\n${hypervisor.addLinkScript(spec)}`
  await runLocalScript(`adding the link of ${spec.host}`, sh`${netContext.enter} sh -euc ${linkScript}`)
  const needsJournal = !(await exists(layout.console)) && !(await spec.setsUpJournal?.())
  const program = hypervisor.programFor({ ...spec, bootArguments: needsJournal ? journalSetupArguments : [] })
  recordHypervisor(layout, hypervisor.name)
  startHost(program, spec, layout, netContext, await planSupervision(spec, spec.stateFolder, spec.stopsLast))
  await waitForBoot(spec, address, lab)
}

/**
 * For the first boot of an image whose journald starts before the seed has brought its settings. The commands run
 * beside an ordinary boot: see systemd-run-generator(8).
 */
const journalSetupArguments = [
  ...['systemd.run="systemctl restart systemd-journald"', 'systemd.run="journalctl --flush"'],
  ...['systemd.run_success_action=none', 'systemd.run_failure_action=none'],
  ...['systemd.unit=graphical.target', 'systemd.wants=kernel-command-line.service'],
]

/** A host starts even if errors remain, so that its data can still be backed up. */
async function repair({ host, emit }: HostSpec, layout: HostLayout, netContext: NetworkContext): Promise<void> {
  emit({ type: 'notice', level: 'info', text: `The file system of ${host} has errors; running e2fsck.` })
  const failure = await repairFileSystem(layout, netContext)
  if (failure === undefined) return
  const advice = `Take a backup, stop the host, and run: ${sh`/sbin/e2fsck -f ${layout.disk}`}`
  emit({ type: 'notice', level: 'warning', text: `The file system of ${host} still has errors: ${failure} ${advice}` })
}

/** Undefined if the host does not run. */
async function connect({ host, signal }: Pick<HostSpec, 'host' | 'signal'>, lab: LabLayout) {
  const found = await findHost(host, lab)
  if (found.is === 'unknown') throw new Error(found.why)
  if (found.is !== 'running') return undefined
  const { connectSsh } = await import('../../engine/connection/ssh.ts')
  return connectSsh(host, found.endpoint, { retrySeconds: 30, ...(signal && { signal }) })
}

/** systemd waits 90 s for processes that ignore SIGTERM, and as long again for mounts. */
const shutdownLimitSeconds = 300

export type BeforeShutdown = (
  connection: Connection,
  waiting: (what: string, limitSeconds: number) => void,
) => Promise<void>

type StopOptions = Pick<HostSpec, 'lab' | 'host' | 'stateFolder' | 'emit' | 'signal'> & {
  /** Starts the lab's uplink again: without it, a host cannot be asked to shut down. */
  readonly reconnect: () => Promise<void>
  readonly beforeShutdown?: BeforeShutdown | undefined
}

/** A host whose process is killed, as by a power failure. */
export function poweredOffLocalHost(
  spec: Pick<HostSpec, 'lab' | 'host' | 'stateFolder'>,
): Resource<HostState, undefined> {
  return {
    ...noLocalHost(spec),
    diff: current =>
      current.is === 'present' && current.state.running ? [{ attribute: 'running', before: true, after: false }] : [],
  }
}

/** A host that is shut down. Like a hypervisor, this forces a host off if it does not respond. */
export function stoppedLocalHost(options: StopOptions): Resource<HostState, undefined> {
  const { host, emit, signal } = options
  const lab = labLayout(options.stateFolder)
  return {
    ...poweredOffLocalHost(options),
    async apply() {
      if ((await findHost(host, lab)).is === 'unknown') await options.reconnect()
      await shutDown(options, lab).catch((error: Error) => {
        signal?.throwIfAborted()
        emit({ type: 'notice', level: 'warning', text: `Cutting the power of ${host}: ${error.message}` })
      })
      await forcePowerOff(options, lab)
    },
  }
}

async function shutDown({ host, emit, signal, beforeShutdown }: StopOptions, lab: LabLayout): Promise<void> {
  const connection = await connect({ host, signal }, lab)
  if (!connection) return
  const waiting = (what: string, limitSeconds: number) => emit({ type: 'wait', host, what, limitSeconds, seconds: 0 })
  waiting('its shutdown', shutdownLimitSeconds)
  // After a failure or an interrupt, systemd stops the rest.
  if (beforeShutdown)
    await unlessAborted(signal, beforeShutdown(connection, waiting), () => undefined).catch(() => undefined)
  // The connection may end before the response arrives.
  await connection.exec('systemctl --no-block poweroff', { timeoutSeconds: 60 }).catch(() => undefined)
  await connection.close()
  const timeoutError = () => new Error(`it did not shut down within ${shutdownLimitSeconds} s`)
  await pollUntil({ limitSeconds: shutdownLimitSeconds, everySeconds: 0.25, signal, timeoutError }, async () =>
    (await isHostRunning(lab.host(host))) ? notYet() : undefined,
  )
}

/** Forces the host off. Its disk is a separate resource. */
export function noLocalHost(spec: Pick<HostSpec, 'lab' | 'host' | 'stateFolder'>): Resource<HostState, undefined> {
  const lab = labLayout(spec.stateFolder)
  return {
    kind: 'local-host',
    id: spec.host,
    probe: onOperator(() => readState(lab, spec.host)),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'running', before: current.state.running, after: null }],
    apply: () => forcePowerOff(spec, lab),
  }
}

async function forcePowerOff(spec: Pick<Machine, 'lab' | 'host'>, lab: LabLayout): Promise<void> {
  // Runs only after the host has exited: without its link, a running host would seem alive but be unreachable.
  async function deleteLink(): Promise<void> {
    const netContext = await findNetworkContext(lab)
    if (netContext)
      await runLocalScript(
        `deleting the link of ${spec.host}`,
        sh`${netContext.enter} sh -euc ${deleteLinkScript(spec)}`,
      )
  }
  await killHost(spec.lab, spec.host, lab.host(spec.host), deleteLink, (await findNetworkContext(lab)) ?? null)
}

async function readState(lab: LabLayout, host: string): Promise<Answer<HostState>> {
  const layout = lab.host(host)
  if (!(await recordedProcess(layout))) return absent
  const running = await isHostRunning(layout)
  return present({ running, ...(running && (await mustGrow(layout)) && { mustGrow: true as const }) })
}

function deleteLinkScript({ lab, host }: Pick<Machine, 'lab' | 'host'>): string {
  const { namespace } = labNames(lab)
  const { nic } = hostLinks(host)
  return sh`if ip -n ${namespace} link show ${nic} >/dev/null 2>&1; then ip -n ${namespace} link delete ${nic}; fi`
}

async function waitForBoot(spec: HostSpec, labAddress: string, lab: LabLayout): Promise<void> {
  const { host, emit, signal } = spec
  const { address, port } = await findSshPort(labAddress, lab)
  const layout = lab.host(host)
  const startedAt = performance.now()
  const seconds = () => Math.round((performance.now() - startedAt) / 100) / 10
  const wait = { host, what: 'the first answer of its SSH server', limitSeconds: bootLimitSeconds }
  emit({ type: 'wait', ...wait, seconds: 0 })
  const throwIfHostFailed = async () => {
    // The host writes its own record within milliseconds. Until then its state is unknown.
    if (seconds() > 2 && !(await isHostRunning(layout))) throw await bootFailure(spec, layout, 'its process has ended')
    const freeze = await findFreeze(host, lab)
    if (freeze) throw await bootFailure(spec, layout, freeze)
  }
  if (await waitForSsh({ address, port, limitSeconds: bootLimitSeconds, throwIfHostFailed, signal })) return
  throw await bootFailure(spec, layout, `no answer from ${address}:${port} within ${bootLimitSeconds} s`)
}

async function bootFailure({ host, recreate }: HostSpec, layout: HostLayout, cause: string): Promise<AndamioError> {
  const text = await readFile(layout.console, 'utf8').catch(() => '')
  return new AndamioError({
    code: 'host-did-not-boot',
    message: `Host ${host} was started but did not boot`,
    place: layout.console,
    cause,
    stderr: text.trim().split(/\r*\n/).slice(-12),
    next: [
      'Read the console log named above.',
      ...(recordedHypervisor(layout) === 'qemu' ? [adviceWithoutQemu] : []),
      `To recreate the host, without its data: ${recreate}`,
    ].join('\n'),
  })
}

/** Describes a host whose process lives, but which is silent after an error of KVM. Only a restart helps it. */
async function findFreeze(host: string, lab: LabLayout): Promise<string | undefined> {
  const layout = lab.host(host)
  const error = await readKvmError(layout.console)
  if (!error || recordedHypervisor(layout) !== 'qemu' || !(await isHostRunning(layout))) return undefined
  const address = readRecord(lab.network)?.addresses[host]
  const ssh = address && (await findSshPort(address, lab).catch(() => undefined))
  if (!ssh || (await sendsSshBanner(ssh.address, ssh.port, 3000))) return undefined
  return `QEMU has paused it after "${error}". If that happens again, close VirtualBox and VMware, or set local.hypervisor to uml and run stop and up`
}

/** Where this machine reaches a host's sshd. Throws if a rootless lab has no uplink. */
async function findSshPort(address: string, lab: LabLayout) {
  if (!(await exists(lab.uplink))) return { address, port: sshPort }
  const published = await findPublished(lab, address)
  const port = published?.get(sshPort)
  if (!published || !port) throw new Error("the lab's uplink, slirp4netns, does not run; up starts it again")
  return { address: loopback, port, published }
}

/** State of a host, read from a few small files: needs no root and no installed program. */
export async function findHost(name: string, lab: LabLayout): Promise<Found> {
  const layout = lab.host(name)
  try {
    const address = readRecord(lab.network)?.addresses[name]
    const freeze = await findFreeze(name, lab)
    if (address && !freeze && (await isHostRunning(layout))) {
      const { published, ...ssh } = await findSshPort(address, lab)
      const login = labEndpoint(name, layout, address, { user: loginUser, identityFiles: [lab.loginKey] })
      return { is: 'running', address, endpoint: { ...login, ...ssh }, ...(published && { published }) }
    }
    const why = freeze ?? (await describeExit(layout))
    return {
      is: (await exists(layout.disk)) ? 'stopped' : 'absent',
      ...(address ? { address } : {}),
      ...(why && { why }),
    }
  } catch (error) {
    return { is: 'unknown', why: (error as Error).message }
  }
}

async function exists(path: string): Promise<boolean> {
  try {
    await access(path)
    return true
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw error
  }
}
