/** The machine on which a lab runs, as a student's laptop: it has a small disk, and it reboots. */
import { rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll } from 'vitest'
import { sh } from '../../../engine/shell/sh.ts'
import { runHere } from '../../../providers/local/command.ts'
import { forwarding, mappings, releaseSetting } from '../../../providers/local/machine-setting.ts'
import { labNames } from '../../../providers/local/names.ts'
import { removeNetwork } from '../../../providers/local/network.ts'
import type { TestLab } from '../lab.ts'

/** Puts the lab's state folder, with the hosts' disks, on a file system of its own. */
export async function useLaptop(lab: TestLab) {
  const [image, folder] = [join(lab.folder, 'laptop.img'), lab.env.XDG_STATE_HOME]
  const filler = join(folder, 'videos')
  await runHere(
    "mounting the laptop's disk",
    sh`mkdir -p ${folder}
[ -e ${image} ] || mkfs.ext4 -q -m 0 ${image} 16G
mountpoint -q ${folder} || mount -o loop,discard ${image} ${folder}`,
  )
  afterAll(async () => {
    if (process.env.KEEP_LAB) return
    await lab.down().finally(() => runHere("unmounting the laptop's disk", sh`umount --lazy ${folder}`))
  })
  return {
    /** Removes what the kernel and /run have of a lab whose hosts are gone. */
    async reboot(): Promise<void> {
      await runHere('removing the network', removeNetwork(labNames(lab.name)))
      for (const setting of [forwarding, mappings]) await releaseSetting(lab.name, setting)
    },
    async fillDisk(freeBytes: number): Promise<void> {
      const { bavail, bsize } = await statfs(folder)
      await runHere('filling the disk', sh`fallocate --length ${bavail * bsize - freeBytes} ${filler}`)
    },
    freeDisk: (): Promise<void> => rm(filler),
  }
}
