import { mkdir, stat, truncate } from 'node:fs/promises'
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
  /** `20G`: the disk is enlarged to this size if it is smaller. */
  readonly size?: string
}

/** A host's disk: a copy of the base image, made once and never replaced. It grows only while the host is stopped. */
export function hostDisk({ host, layout, image, size }: DiskSpec): Resource<DiskState, undefined> {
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
      const script = sh`umask 077
${raw(lockFolderScript(layout))}
rm -f -- ${layout.disk}.new*
if [ -e ${layout.disk} ]; then exit 0; fi
copy=${layout.disk}.new.$$
cp --sparse=always --reflink=auto ${from} "$copy"
${raw(size ? sh`truncate --size=${`>${size}`} "$copy"` : '')}
mv "$copy" ${layout.disk}`
      await runLocalScript(`copying the base image for ${host}`, script, { timeoutSeconds: 600 + lockWaitSeconds })
    },
  }
}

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
