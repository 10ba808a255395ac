import { access, readlink } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { sudoAdvice } from '../../engine/errors.ts'
import { identify, isRoot } from '../../engine/process/identity.ts'
import { orphanAdvice } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { foldersIn, type LabLayout } from '../../engine/state/layout.ts'
import { readRecord, writeRecord } from '../../engine/state/subnet.ts'
import { listProcesses } from './host-process.ts'
import { labNames, type NetworkSpec } from './names.ts'

/** World-readable folders that list namespaces and links; tests use others. */
export interface NetworkFolders {
  readonly namespaces: string
  readonly links: string
}

const systemFolders: NetworkFolders = { namespaces: '/run/netns', links: '/sys/class/net' }

/** Whether the lab's namespace and uplink exist. */
export async function findNetworkObjects(lab: string, { namespaces, links }: NetworkFolders = systemFolders) {
  const names = labNames(lab)
  const [namespace, uplink] = await Promise.all([
    exists(join(namespaces, names.namespace)),
    exists(join(links, names.uplink)),
  ])
  return { namespace, uplink }
}

/**
 * Returns `lab-name-taken` if this machine has a lab of this name from another state folder. The record is written
 * before anything else is made and is deleted last. Reads only files that every user may read.
 */
export async function findNameConflict(
  { lab, record }: Pick<NetworkSpec, 'lab' | 'record'>,
  uid = process.getuid?.(),
  where: NetworkFolders = systemFolders,
): Promise<Failure | undefined> {
  if (readRecord(record)) return undefined
  const { namespace, uplink } = await findNetworkObjects(lab, where)
  if (!namespace && !uplink) return undefined
  return {
    code: 'lab-name-taken',
    message: `This machine has a lab ${lab}, which was not made from this state folder`,
    place: `network namespace ${labNames(lab).namespace}`,
    ...(uid === 0 ? adviceForRoot : adviceForNonRoot),
  }
}

const adviceForRoot = {
  cause: 'it belongs to another user or to another XDG_STATE_HOME, or that folder is lost',
  next: `Give this lab another name in its inventory, or run the same command with the user and state folder of the other lab. ${orphanAdvice}`,
}

const adviceForNonRoot = {
  cause: 'that lab belongs to root, and this user cannot read it',
  next: `For a second lab, give this one another name in its inventory. Otherwise run ${sudoAdvice}`,
}

/** Names of all users' local labs whose network was created since boot. */
export const listLocalLabs = (): readonly string[] =>
  foldersIn(systemFolders.namespaces).flatMap(namespace => /^andamio-(.+)$/.exec(namespace)?.[1] ?? [])

/** A host is a session leader in the lab's namespace, and logs to a file in its folder. /proc marks a deleted log. */
async function findRunningHosts(lab: string): Promise<{ name: string; pid: number; isDeleted: boolean }[]> {
  const leaders = (await listProcesses(labNames(lab).namespace)).filter(({ pid, session }) => pid === session)
  const hosts = leaders.map(async ({ pid }) => {
    const link = await readlink(`/proc/${pid}/fd/2`).catch(() => '')
    const [, name, deleted] = /\/hosts\/([\w-]+)\/console\.log( \(deleted\))?$/.exec(link) ?? []
    return name ? [{ name, pid, isDeleted: deleted !== undefined }] : []
  })
  return (await Promise.all(hosts)).flat()
}

export async function isOrphaned(lab: string): Promise<boolean> {
  const hosts = await findRunningHosts(lab)
  return hosts.length > 0 && hosts.every(host => host.isDeleted)
}

/** Writes the records of the lab's network and running hosts, from what the kernel shows. */
export async function recoverRecords(lab: string, layout: LabLayout): Promise<void> {
  const { namespace, uplink } = await findNetworkObjects(lab)
  if (!isRoot() || (!namespace && !uplink)) return
  const [nic] = networkInterfaces()[labNames(lab).uplink] ?? []
  // Only the uplink shows the subnet. The removal does not depend on it, but the record must parse.
  writeRecord(layout.network, { subnet: nic?.cidr ?? '0.0.0.0/32', addresses: {} })
  for (const { name, pid } of await findRunningHosts(lab)) {
    const identity = await identify(pid)
    if (identity) writeFileAtomically(layout.host(name).process, JSON.stringify(identity))
  }
}

const exists = (path: string): Promise<boolean> =>
  access(path).then(
    () => true,
    () => false,
  )
