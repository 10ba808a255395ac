// Disks that are full, or nearly so.

import { errorIf } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { counted } from '../../../engine/report/text.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { readBuildLog } from '../../../kube/registry/builds.ts'
import { labRegistry } from '../../../kube/registry/identity.ts'
import { tryReadOn } from '../../steps/storage/host-data.ts'
import type { Cause } from './causes.ts'

/** etcd allocates its log in files of this size. */
const fullKibibytes = 64 * 1024
const gibibyte = 1024 * 1024

/** The kubelet evicts pods from 85 % on. A large disk still has enough free space then. */
const isNearlyFull = (percent: number, freeKibibytes: number): boolean => percent >= 80 && freeKibibytes < 8 * gibibyte

/** The file systems of the operating system, etcd, containers, the registry, local volumes and NFS exports. */
const dataFolders =
  '/ /var/lib/etcd /var/lib/containerd /var/lib/docker-registry /srv $(cut -f 1 /var/lib/nfs/etab 2>/dev/null)'

export async function diskCauses(run: Run): Promise<readonly Cause[]> {
  const causes = run.lab.hosts.map(({ name }) => findFullDisks(run, name))
  return (await Promise.all([checkLocalDisk(run), ...causes])).flat()
}

const describeFree = (kibibytes: number): string => `${Math.floor(kibibytes / 1024)} MiB are free`

const severityAt = (freeKibibytes: number) => errorIf(freeKibibytes < fullKibibytes)

/** `folders` is inserted into a shell command, so the caller must quote it. */
export async function listNearlyFullDisks(run: Run, host: string, folders: string) {
  const output = (await tryReadOn(run, host, `df -Pk ${folders} 2>/dev/null || :`)) ?? ''
  return [...new Map([...output.matchAll(/ (\d+) +(\d+)% +(\/.*)$/gm)].map(row => [row[3], row])).values()]
    .map(([, free, percent, mount = '']) => ({ free: Number(free), percent: Number(percent), mount }))
    .filter(({ percent, free }) => isNearlyFull(percent, free))
}

async function findFullDisks(run: Run, host: string): Promise<readonly Cause[]> {
  const [disks, advice] = await Promise.all([listNearlyFullDisks(run, host, dataFolders), adviseOnRegistry(run, host)])
  return disks.map(({ free, percent, mount }) => {
    const part = `disk ${mount} on ${host}`
    const message = `The ${part} is ${percent} % full: ${describeFree(free)}${advice}`
    const next = commandFor(run.lab, 'exec', host, '--', sh`du -xh -d 3 ${mount} | sort -h | tail`)
    return { part, message, next, severity: severityAt(free) }
  })
}

async function adviseOnRegistry({ lab, stateFolder }: Run, host: string): Promise<string> {
  if (!lab.groups.get(labRegistry.group)?.includes(host)) return ''
  const { length } = Object.values((await readBuildLog(stateFolder)).backups).filter(tags => tags.length > 0)
  const pinned = length > 0 ? `, except those of ${counted(length, 'backup')} (docs/guides/images.md#old-builds)` : ''
  const growth = lab.provider === 'local' ? `. For more room, increase "disk" for ${host} in the inventory` : ''
  return `. Do not delete the registry's files: up removes unused builds${pinned}${growth}`
}

/** The disks of local hosts are sparse files, so they may report more free space than this machine has. */
async function checkLocalDisk({ lab, stateFolder }: Run): Promise<readonly Cause[]> {
  if (lab.provider !== 'local') return []
  const free = (await freeBytesAt(stateFolder)) / 1024
  if (free > gibibyte) return []
  const message = `This machine's disk, which stores the hosts' disk images, is nearly full: ${describeFree(free)}`
  const next = sh`du -xh -d 3 "$(findmnt -no TARGET -T ${stateFolder})" | sort -h | tail`
  return [{ part: 'the disk of this machine', message, next, severity: severityAt(free) }]
}
