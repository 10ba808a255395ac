import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { machineArchives, sourcesFor } from '../../../engine/provider/apt-sources.ts'
import { hostImages } from '../../../mirror/host-image.ts'
import type { MirrorStep } from '../../../mirror/step.ts'

const script = fileURLToPath(new URL('./build-box.sh', import.meta.url))

/** Creates `debian.box` and `debian.box.sha256`. */
const boxStep = (flavour: 'box' | 'cloud'): MirrorStep => ({
  name: `stand-in-libvirt-${flavour}`,
  summary: "Vagrant box for libvirt, with Debian's kernel and AppArmor",
  needs: [hostImages.bookworm.lab],
  debianPackages: ['apt-utils', 'qemu-utils', 'vagrant'],
  coldSeconds: 45,
  inputs: async () => [await readFile(script, 'utf8')],
  async build({ run, outputOf, scratch, out }) {
    const diskImage = join(outputOf(hostImages.bookworm.lab), 'image.ext4')
    const stdin = sourcesFor(await machineArchives(), 'bookworm')
    await run('unshare', ['--mount', 'sh', script, diskImage, scratch, join(out, 'debian.box'), flavour], { stdin })
  },
})

export const libvirtBox = boxStep('box')
/** Its `box.img` stands in for Debian's cloud image. */
export const libvirtCloudImage = boxStep('cloud')
