/** The machine on which a lab runs, as a student's laptop: it has a small disk, and it reboots. */
import { rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll } from 'vitest'
import { sh } from '../../../engine/shell/sh.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'
import { removeNetworkScript } from '../../../providers/local/network.ts'
import { ipForward, maxMapCount, releaseSysctl } from '../../../providers/local/shared-sysctl.ts'
import type { TestLab } from '../lab.ts'

/** Puts the lab's state folder, with the hosts' disks, on a file system of its own. */
export async function useLaptop(lab: TestLab) {
  const [image, folder] = [join(lab.folder, 'laptop.img'), lab.env.XDG_STATE_HOME]
  const filler = join(folder, 'videos')
  await runLocalScript(
    "mounting the laptop's disk",
    sh`mkdir -p ${folder}
[ -e ${image} ] || mkfs.ext4 -q -m 0 ${image} 16G
mountpoint -q ${folder} || mount -o loop,discard ${image} ${folder}`,
  )
  afterAll(async () => {
    if (process.env.KEEP_LAB) return
    await lab.down().finally(() => runLocalScript("unmounting the laptop's disk", sh`umount --lazy ${folder}`))
  })
  return {
    /** Removes what the kernel and /run have of a lab whose hosts are gone. */
    async reboot(): Promise<void> {
      await runLocalScript('removing the network', removeNetworkScript(labNames(lab.name)))
      for (const setting of [ipForward, maxMapCount]) await releaseSysctl(lab.name, setting)
    },
    async fillDisk(freeBytes: number): Promise<void> {
      const { bavail, bsize } = await statfs(folder)
      await runLocalScript('filling the disk', sh`fallocate --length ${bavail * bsize - freeBytes} ${filler}`)
    },
    freeDisk: (): Promise<void> => rm(filler),
  }
}
