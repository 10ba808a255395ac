// The ext4 file system on a host's disk: what its superblock says, its repair and its growth.
import { open } from 'node:fs/promises'
import type { Connection } from '../../engine/connection/connection.ts'
import { lastLines } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'
import { sh } from '../../engine/shell/sh.ts'
import type { HostLayout } from '../../engine/state/layout.ts'
import { runLocalScript } from './command.ts'
import type { NetworkContext } from './namespaces.ts'
import { renderSandbox } from './sandbox.ts'

interface FileSystem {
  readonly label: string
  /** Linux has recorded an error, and refuses to resize the file system until e2fsck has run. */
  readonly hasErrors: boolean
  readonly fillsDisk: boolean
}

/** Offsets in the superblock, from Linux's Documentation/filesystems/ext4/super.rst. */
const field = { blockCount: 0x4, logBlockSize: 0x18, magic: 0x38, state: 0x3a, label: 0x78 }
const superblock = { position: 1024, magic: 0xef53, errorFlag: 2, labelBytes: 16 }
/** resize2fs leaves out a last block group that is too small for its own tables. */
const maxUnusedBytes = 2 ** 24

/** Undefined if the disk is missing, or has no ext4 file system. */
export async function readFileSystem(disk: string): Promise<FileSystem | undefined> {
  const file = await open(disk).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
  if (!file) return undefined
  try {
    const { buffer } = await file.read({ buffer: Buffer.alloc(1024), position: superblock.position })
    if (buffer.readUInt16LE(field.magic) !== superblock.magic) return undefined
    const bytes = buffer.readUInt32LE(field.blockCount) * 2 ** (10 + buffer.readUInt32LE(field.logBlockSize))
    return {
      label: buffer.toString('latin1', field.label, field.label + superblock.labelBytes).replace(/\0.*$/s, ''),
      hasErrors: (buffer.readUInt16LE(field.state) & superblock.errorFlag) !== 0,
      fillsDisk: (await file.stat()).size - bytes <= maxUnusedBytes,
    }
  } finally {
    await file.close()
  }
}

/**
 * Makes the repairs that need no decision, on the disk of a stopped host. Returns the reason if that is not enough.
 * e2fsck is confined like the host, because the guest has written what it parses.
 */
export async function repairFileSystem(layout: HostLayout, { enter }: NetworkContext): Promise<string | undefined> {
  const sandbox = renderSandbox({ command: ['/usr/sbin/e2fsck', '-p', 'disk.img'] })
  // The lock makes this wait for the e2fsck of an interrupted run.
  const script = sh`cd ${layout.folder}
flock . unshare --mount --ipc --net sh -euc ${sandbox} 2>&1 || :`
  const output = await runLocalScript(`checking ${layout.disk}`, sh`${enter} sh -euc ${script}`, {
    timeoutSeconds: 900,
  })
  if (!(await readFileSystem(layout.disk))?.hasErrors) return undefined
  return lastLines(output).join(' ').replace(/\s+/g, ' ').trim()
}

/** Has the host grow its file system to the size of its disk. Throws `command-failed`. */
export async function growFileSystem(connection: Connection, restart: string): Promise<void> {
  // The first sync commits the journal, and the second writes the superblock, where readFileSystem sees it.
  const command = 'resize2fs /dev/ubda && sync -f / && sync /dev/ubda'
  const { code, stderr } = await connection.exec(command, { timeoutSeconds: 600 })
  if (code === 0) return
  throw new AndamioError({
    code: 'command-failed',
    message: `The file system of ${connection.host} did not grow to the size of its disk`,
    place: connection.host,
    cause: 'resize2fs failed, as it does on a file system with errors',
    stderr: lastLines(stderr),
    next: `Check that this machine's disk has free space. A restart repairs the file system: ${restart}`,
  })
}
