import { execFileSync } from 'node:child_process'
import { closeSync, fsyncSync, mkdirSync, openSync, rmdirSync, rmSync, writeSync } from 'node:fs'

/**
 * Mounts a new ext4 of this size in MiB at `folder`, from the image `folder`.img, until `close`. If thousands of files
 * were removed within the last five minutes, ext4 creates new ones up to twenty times slower, because it skips recently
 * freed inodes; a run would then be slowed by the previous run's cleanup. Needs root for the mount; otherwise it is a
 * normal folder, and `own` is false.
 */
export function mountScratchFileSystem(folder: string, megabytes: number): { readonly own: boolean; close(): void } {
  mkdirSync(folder)
  if (process.getuid?.() !== 0) return { own: false, close: () => rmSync(folder, { recursive: true }) }
  const image = `${folder}.img`
  makeDisk(image, megabytes)
  // Initialized completely now, so that no kernel thread writes empty tables during the measurement.
  execFileSync('mkfs.ext4', ['-q', '-E', 'nodiscard,lazy_itable_init=0,lazy_journal_init=0', image])
  execFileSync('mount', ['-o', 'loop', image, folder])
  return {
    own: true,
    close: () => {
      execFileSync('umount', [folder])
      rmdirSync(folder)
      rmSync(image)
    },
  }
}

/** Allocates all blocks, as on a real disk, so that the underlying file system need not allocate them during writes. */
function makeDisk(path: string, megabytes: number): void {
  const fd = openSync(path, 'wx', 0o600)
  const zeros = Buffer.alloc(2 ** 20)
  for (let i = 0; i < megabytes; i++) writeSync(fd, zeros)
  fsyncSync(fd)
  closeSync(fd)
}
