import { copyFile, mkdir, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { debianReleases } from '../engine/provider/apt-sources.ts'
import { openSuite } from './debian-archive.ts'
import type { MirrorStep, StepWork } from './step.ts'

const suiteName = 'trixie'
const metapackage = 'linux-image-cloud-amd64'
const initScript = new URL('./qemu-kernel/init.sh', import.meta.url)
/** For the devices that providers/local/qemu.ts gives to a host. */
const drivers = ['virtio_pci', 'virtio_blk', 'virtio_net', 'virtio_balloon', 'virtio_rng', 'pvpanic_mmio', 'ext4']

/**
 * Debian's own kernel, for local hosts on QEMU; nothing is compiled. Creates `vmlinuz`, `initramfs`, `release`, and
 * `modules.tar`, which the initramfs unpacks on the host's disk.
 */
export const qemuKernel: MirrorStep = {
  name: 'qemu-kernel',
  summary: `the kernel of Debian ${debianReleases[suiteName]} with its modules, for QEMU`,
  needs: [],
  debianPackages: ['kmod', 'debian-archive-keyring'],
  needsPlainPath: true,
  fromDebian: true,
  needsRestart: true,
  coldSeconds: 15,
  inputs: async () => ['revision 1', suiteName, metapackage, ...drivers, await readFile(initScript, 'utf8')],
  async build(work) {
    const root = await unpackPackages(work)
    const [release = ''] = await readdir(join(root, 'lib/modules'))
    work.progress(`indexing the modules of Linux ${release}`)
    await work.run('depmod', ['--basedir', root, release])
    // kubeadm reads the kernel's configuration from /boot.
    const files = [`usr/lib/modules/${release}`, `boot/config-${release}`]
    const owner = ['--owner=0', '--group=0', '--mode=u=rwX,go=rX']
    await work.run('tar', [...owner, '-cf', join(work.out, 'modules.tar'), ...files], { cwd: root })
    await copyFile(join(root, `boot/vmlinuz-${release}`), join(work.out, 'vmlinuz'))
    await writeFile(join(work.out, 'release'), release)
    await writeInitramfs(work, root, release)
  },
}

/** Returns a folder with the files of the current kernel and of BusyBox. */
async function unpackPackages(work: StepWork): Promise<string> {
  const root = join(work.scratch, 'root')
  await rm(root, { recursive: true, force: true })
  const suite = await openSuite(work, suiteName)
  const [meta = ''] = await suite.fetch([metapackage])
  const dependencies = (await work.run('dpkg-deb', ['--field', meta, 'Depends'])).match(/linux-[^\s,]+/g) ?? []
  for (const file of await suite.fetch([...dependencies, 'busybox-static']))
    await work.run('dpkg-deb', ['--extract', file, root])
  await symlink('usr/lib', join(root, 'lib'))
  return root
}

async function writeInitramfs(work: StepWork, root: string, release: string): Promise<void> {
  const tree = join(root, 'initramfs')
  for (const folder of ['bin', 'dev', 'drivers', 'proc', 'root']) await mkdir(join(tree, folder), { recursive: true })
  await copyFile(join(root, 'usr/bin/busybox'), join(tree, 'bin/busybox'))
  await symlink('busybox', join(tree, 'bin/sh'))
  await writeFile(join(tree, 'init'), await readFile(initScript), { mode: 0o755 })

  const options = ['--config=/dev/null', `--dirname=${root}`, `--set-version=${release}`, '--show-depends', '--all']
  const modules = new Set((await work.run('modprobe', [...options, ...drivers])).match(/(?<=^insmod )\S+/gm))
  // Numbered, because each must be loaded after those that it needs.
  for (const [index, file] of [...modules].entries())
    await copyFile(file, join(tree, 'drivers', `${String(index).padStart(2, '0')}-${basename(file)}`))

  const stdin = (await readdir(tree, { recursive: true })).sort().join('\n')
  const cpio = ['cpio', '-o', '-H', 'newc', '-R', '0:0', '-F', join(work.out, 'initramfs')]
  await work.run(join(tree, 'bin/busybox'), cpio, { cwd: tree, stdin })
}
