// The namespaces of a rootless lab. Inside them the user is root, so the network is set up as it is under sudo.
import { existsSync } from 'node:fs'
import { readlink, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { findParent, identify, isAlive, isRoot, type ProcessIdentity } from '../../engine/process/identity.ts'
import type { Namespace } from '../../engine/provider/provider.ts'
import { sh } from '../../engine/shell/sh.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { foldersIn, type LabLayout } from '../../engine/state/layout.ts'
import { runLocalScript } from './command.ts'

/** A rootless lab counts as rootless even when root inspects it. */
export const isRootless = (lab: LabLayout): boolean => !isRoot() || existsSync(lab.uplink)

export interface UserNamespace extends Namespace {
  /** A process in it. */
  readonly pid: number
}

/** Records the keeper: an idle process that keeps the namespaces alive while no host runs. */
const keeperFile = (lab: LabLayout): string => join(lab.uplink, 'keeper.json')

async function findAlive(file: string): Promise<number | undefined> {
  const recorded = readJsonIfIntact<ProcessIdentity>(file)
  return recorded && (await isAlive(recorded)) ? recorded.pid : undefined
}

const readNamespace = (pid: number | 'self', kind: string): Promise<string | undefined> =>
  readlink(`/proc/${pid}/ns/${kind}`).catch(() => undefined)

/** The parent of a running host is in the namespaces too, so they outlast a killed keeper. */
async function findParentInNamespace(processFile: string): Promise<number | undefined> {
  const pid = await findAlive(processFile)
  const parent = pid && (await findParent(pid))
  if (!parent) return undefined
  return (await readNamespace(parent, 'user')) === (await readNamespace('self', 'user')) ? undefined : parent
}

/** Undefined if no process of the lab runs, or if the lab is not rootless. */
export async function findNamespace(lab: LabLayout): Promise<UserNamespace | undefined> {
  if (!isRootless(lab)) return undefined
  let pid = await findAlive(keeperFile(lab))
  for (const host of foldersIn(lab.hosts)) pid ??= await findParentInNamespace(lab.host(host).process)
  const id = pid && (await readNamespace(pid, 'net'))
  if (!pid || !id) return undefined
  return { pid, id, enter: ['nsenter', `--target=${pid}`, '--user', '--mount', '--net', '--preserve-credentials'] }
}

/** RootlessKit maps the subordinate ids, and Ubuntu's AppArmor allows it to create a user namespace. */
export async function openNamespace(lab: LabLayout): Promise<UserNamespace> {
  if (!(await findNamespace(lab))) {
    const inside = `mount -t tmpfs none /run
mount -t sysfs none /sys
ip link set lo up
setsid sleep infinity </dev/null >/dev/null 2>&1 &
echo $!`
    const script = sh`rootlesskit --propagation=rslave unshare --net --mount --propagation slave sh -euc ${inside}`
    const keeper = await identify(Number(await runLocalScript('creating the namespaces of the lab', script)))
    writeFileAtomically(keeperFile(lab), JSON.stringify(keeper ?? null))
  }
  const namespace = await findNamespace(lab)
  if (!namespace) throw new Error('the namespaces have ended right after their creation')
  return namespace
}

/** The namespaces end with their last process, and the lab's links and rules with them. */
export async function closeNamespace(lab: LabLayout): Promise<void> {
  const pid = await findAlive(keeperFile(lab))
  if (pid !== undefined) process.kill(pid, 'SIGKILL')
  await rm(lab.uplink, { recursive: true, force: true })
}

/** Where the lab's bridge is: on this machine, or in a user's namespaces. */
export interface NetworkContext {
  /** Prefix of a command that runs there as root. */
  readonly enter: readonly string[]
  /** The folder with its named network namespaces, as this process sees it. */
  readonly namespaces: string
}

export const rootNetworkContext: NetworkContext = { enter: [], namespaces: '/run/netns' }

/** Undefined for a rootless lab without running processes. */
export async function findNetworkContext(lab: LabLayout): Promise<NetworkContext | undefined> {
  if (!isRootless(lab)) return rootNetworkContext
  const namespace = await findNamespace(lab)
  return namespace && { enter: namespace.enter, namespaces: `/proc/${namespace.pid}/root/run/netns` }
}
