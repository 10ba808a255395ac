// A crash-consistent copy of a folder that pods write to. It is made on the folder's host while they run, and brought up
// to date while they are paused, so the pause depends on the recent writes and not on the folder's size.

import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path/posix'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { sh } from '../../engine/shell/sh.ts'
import { nodePaths } from '../kubeadm/config.ts'

/** With the default probes, the kubelet restarts a container that has not answered for 20 to 30 s. */
export const maxPauseSeconds = 15

const copySeconds = 24 * 3600

/** Paths on a host. Tests override them. */
export interface CopyPaths {
  readonly work: string
  readonly cgroups: string
  /** Has a file for each pause, which lists its cgroups. */
  readonly pauses: string
  /** `container` exists if the host is a container, and `kubelet` if it is a node. */
  readonly container: string
  readonly kubelet: string
}

export const copyPaths: CopyPaths = {
  work: '/var/tmp/andamio-backup',
  cgroups: '/sys/fs/cgroup',
  pauses: '/run/andamio/paused',
  container: nodePaths().container,
  kubelet: '/var/lib/kubelet/config.yaml',
}

/** The pods of one node that can write to a folder. */
export interface Writers {
  readonly node: HostShell
  readonly cgroups: readonly string[]
}

/**
 * Reads only, and needs no API. Prints the cgroup of each pod with a writable mount of `folder` or of a part of it, if
 * that is a folder of this node, and with `nfs` of each pod with a writable NFS mount.
 */
export const writersScript = (
  { folder, nfs }: { readonly folder?: string | undefined; readonly nfs: boolean },
  paths: CopyPaths = copyPaths,
): string => sh`
device=none root=
if folder=$(realpath -e ${folder ?? ''} 2>/dev/null); then
  set -- $(findmnt -rno MAJ:MIN,FSROOT,TARGET -T "$folder" | tail -n 1)
  device=$1 root=\${2%/}\${folder#"\${3%/}"}
fi
for container in $(find ${paths.cgroups} -type d -name 'cri-containerd-*' 2>/dev/null); do
  read -r pid <"$container/cgroup.procs" || continue
  awk -v device="$device" -v root="$root/" -v nfs=${nfs ? 1 : 0} -v pod="\${container%/*}" '
    $6 ~ /^rw/ && (($3 == device && index($4 "/", root) == 1) || (nfs && / - nfs4? /)) { print pod; exit }
  ' "/proc/$pid/mountinfo" || :
done 2>/dev/null | sort -u`

/** Space reserved for what pods write while the copy exists. */
const reserveBytes = 2e8

/** A node also keeps 15 % of its disk free, below which the kubelet evicts pods. In a container it evicts none. */
export async function hasSpaceForCopy(on: HostShell, bytes: number, paths: CopyPaths = copyPaths): Promise<boolean> {
  const script = sh`rm -rf ${paths.work}
if [ -e ${paths.kubelet} ] && [ ! -e ${paths.container} ]; then percent=15; else percent=0; fi
echo $(($(stat -fc "(%a - %b * $percent / 100) * %S" ${dirname(paths.work)})))`
  return Number(await on.run(script, { what: 'measure the free space for a copy' })) > bytes + reserveBytes
}

export interface VolumeCopy {
  readonly pauseSeconds: number
  /** Paths that changed during the last pass. The copy is crash-consistent if there are none. */
  readonly changed: readonly string[]
}

/** Leaves the copy in `folderOfCopy`, until `removeCopy`. */
export async function copyVolume(
  on: HostShell,
  folder: string,
  writers: readonly Writers[],
  paths: CopyPaths = copyPaths,
): Promise<VolumeCopy> {
  const functions = readFileSync(new URL('./volume-copy.sh', import.meta.url), 'utf8')
  const call = (commands: string): Promise<string> =>
    on.run([sh`work=${paths.work} container=${paths.container}; cd ${folder}`, functions, commands].join('\n'), {
      what: `copy ${folder}`,
      timeoutSeconds: copySeconds,
    })
  on.waiting(`a copy of ${folder}`, copySeconds)
  // The second pass catches up with a long first one.
  await call('rm -rf "$work"; mkdir -m 0700 "$work"; refresh_copy; refresh_copy; list_copy')
  on.signal.throwIfAborted()
  const pauseFile = `${paths.pauses}/${randomUUID()}`
  const began = performance.now()
  let output: string
  try {
    const pauses = await Promise.allSettled(
      writers.map(({ node, cgroups }) =>
        node.run(pauseScript(pauseFile, cgroups), { what: `pause the writers of ${folder}` }),
      ),
    )
    for (const pause of pauses) if (pause.status === 'rejected') throw pause.reason
    output = await call('refresh_copy last; list_changes')
  } finally {
    // A node that does not answer resumes its pods when its timer expires.
    await Promise.allSettled(
      writers.map(({ node }) => node.run(resumeScript(pauseFile), { what: `resume the writers of ${folder}` })),
    )
  }
  const changed = output.split('\n').flatMap(path => (path ? [folder + path.slice(1)] : []))
  return { pauseSeconds: (performance.now() - began) / 1000, changed }
}

export const folderOfCopy = ({ work }: CopyPaths = copyPaths): string => `${work}/copy`

/** With `trims`, runs fstrim, so that a virtual disk can release the freed blocks. */
export async function removeCopy(on: HostShell, { trims }: { readonly trims: boolean }): Promise<void> {
  const { work } = copyPaths
  const trim = sh`sync -f ${dirname(work)}; fstrim "$(findmnt -no TARGET -T ${dirname(work)})" || :`
  const script = [sh`rm -rf ${work}`, ...(trims ? [trim] : [])].join('\n')
  await on.run(script, { what: 'remove the copy of a volume', timeoutSeconds: 1800 })
}

/**
 * Freezes the pods' cgroups. First starts a timer that thaws them, in its own session and without the host's lock, so
 * the pods resume even if the run is killed or its connection breaks. A pod that has ended since is no error.
 */
export const pauseScript = (pauseFile: string, cgroups: readonly string[], seconds = maxPauseSeconds): string => sh`
mkdir -p ${dirname(pauseFile)}
printf '%s\n' ${cgroups} >${pauseFile}
setsid -f sh -c ${`sleep ${seconds}\n${resumeScript(pauseFile)}`} </dev/null >/dev/null 2>&1 9>&-
for pod in ${cgroups}; do echo 1 >"$pod/cgroup.freeze" || :; done 2>/dev/null
for pod in ${cgroups}; do
  while [ -e ${pauseFile} ] && grep -qs 'frozen 0' "$pod/cgroup.events"; do sleep 0.05; done
done
# What they have written may still be in this node's cache.
for mount in $(findmnt -rno TARGET -t nfs,nfs4); do timeout ${seconds} sync -f "$mount" || :; done`

const resumeScript = (pauseFile: string): string => sh`
if [ -e ${pauseFile} ]; then
  while read -r pod; do echo 0 >"$pod/cgroup.freeze" || :; done <${pauseFile} 2>/dev/null
  rm -f ${pauseFile}
fi`
