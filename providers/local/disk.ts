import { mkdir, stat, truncate } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type Eventual, Late } from '../../engine/resource/late.ts'
import { type Answer, absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { type HostLayout, sizeToBytes } from '../../engine/state/layout.ts'
import { runLocalScript } from './command.ts'
import { isHostRunning } from './host-process.ts'

/** Size that the host sees. The file is sparse. */
export type DiskState = { readonly bytes: number; readonly isInUse: boolean }

export interface DiskSpec {
  readonly host: string
  readonly layout: HostLayout
  readonly image: Eventual<string> | (() => Promise<string>)
  /** Finds a file of debugfs commands that add files to the copy. They run in the file's folder. */
  readonly findAdditions?: (() => Promise<string | undefined>) | undefined
  /** `20G`: the disk is enlarged to this size if it is smaller. */
  readonly size?: string
}

/** A host's disk: a copy of the base image, made once and never replaced. It grows only while the host is stopped. */
export function hostDisk({ host, layout, image, findAdditions, size }: DiskSpec): Resource<DiskState, undefined> {
  return {
    kind: 'host-disk',
    id: host,
    probe: onOperator(() => readState(layout)),
    diff(current) {
      if (current.is === 'absent')
        return [{ attribute: 'content', before: null, after: { late: 'a copy of the base image' } }]
      const { bytes, isInUse } = current.state
      return size && bytes < sizeToBytes(size) && !isInUse
        ? [{ attribute: 'bytes', before: bytes, after: sizeToBytes(size) }]
        : []
    },
    async apply(_, current) {
      // The file system follows when the host has started.
      if (size && current.is === 'present') return truncate(layout.disk, sizeToBytes(size))
      await mkdir(layout.folder, { recursive: true, mode: 0o700 })
      const path = typeof image === 'function' ? await image() : image
      const from = path instanceof Late ? path.now() : path
      const additions = await findAdditions?.()
      const script = sh`umask 077
${raw(lockFolderScript(layout))}
rm -f -- ${layout.disk}.new*
if [ -e ${layout.disk} ]; then exit 0; fi
copy=${layout.disk}.new.$$
cp --sparse=always --reflink=auto ${from} "$copy"
${raw(additions ? addFilesScript(additions) : '')}
${raw(size ? sh`truncate --size=${`>${size}`} "$copy"` : '')}
mv "$copy" ${layout.disk}`
      await runLocalScript(`copying the base image for ${host}`, script, { timeoutSeconds: 600 + lockWaitSeconds })
    },
  }
}

/**
 * debugfs exits 0 after a failed command, so anything but its version on stderr counts as a failure. It gets the disk as a
 * descriptor, because it reads options from a `?` in a path.
 */
const addFilesScript = (commands: string): string => sh`
said=$(exec 8<>"$copy"; cd ${dirname(commands)}; debugfs -w -f ${commands} /dev/fd/8 2>&1 >/dev/null) || said="$said
debugfs has failed"
if printf '%s\n' "$said" | grep -v '^debugfs [0-9]' >&2; then rm "$copy"; exit 1; fi`

export function noHostDisk(host: string, layout: HostLayout): Resource<DiskState, undefined> {
  return {
    kind: 'host-disk',
    id: host,
    probe: onOperator(() => readState(layout)),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'bytes', before: current.state.bytes, after: null }],
    async apply() {
      const script = sh`${raw(lockFolderScript(layout))}
rm -f -- ${layout.disk} ${layout.disk}.new*`
      await runLocalScript(`removing the disk of ${host}`, script, { timeoutSeconds: 60 + lockWaitSeconds })
    },
  }
}

/** Copying takes a minute at most. The limit is for disks that hang. */
const lockWaitSeconds = 300

/**
 * Shell code that locks this host's folder against other copies and removals of the disk. After a run is killed its
 * copy continues, and could replace a newer disk that a host already uses. So the next run waits for it and uses the
 * result. The lock is on the folder, because a lock file would need removal too.
 */
const lockFolderScript = ({ folder }: HostLayout): string => sh`exec 9<${folder}
flock -w ${lockWaitSeconds} 9 || { echo ${`an earlier copy in ${folder} has not ended`} >&2; exit 75; }`

async function readState(layout: HostLayout): Promise<Answer<DiskState>> {
  try {
    return present({ bytes: (await stat(layout.disk)).size, isInUse: await isHostRunning(layout) })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return absent
    throw error
  }
}
