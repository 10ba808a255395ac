// The default box, made on this machine: Debian's cloud image, and a second disk from which cloud-init adds Vagrant's user.
import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { create } from 'tar'
import type { Emit, Failure } from '../../engine/report/events.ts'
import { absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import { findProgram, readToolOutput, type Tool, toolMissing } from '../shared/call-tool.ts'
import { boxAdvice, cloudBox, isInstalled } from './box.ts'
import type { VagrantClient } from './client.ts'
import { downloadCloudImage } from './cloud-image.ts'

/** The disk is sparse, and the image grows into it at its first boot. */
const diskSize = '100G'
const limitSeconds = 1800

const sourceFile = (name: string): string => fileURLToPath(new URL(`./cloud-box/${name}`, import.meta.url))

const common = {
  extraSearchPaths: ['/usr/local/bin'],
  timeoutAdvice: 'Check that the disk has free space, then run again.',
  errorAdvice: [{ when: /no space left|DISK_FULL/i, next: 'Free 4 GB in the cache folder, then run again.' }],
}

const qemuImg: Tool = {
  ...common,
  name: 'qemu-img',
  minimum: { version: '2.4', for: 'the label of a FAT disk' },
  installAdvice:
    "It makes the box from Debian's cloud image: `sudo apt-get install qemu-utils`, or `brew install qemu` on macOS.",
}

export const vboxManage: Tool = {
  ...common,
  name: 'VBoxManage',
  minimum: { version: '6.1', for: 'a current Debian' },
  installAdvice: 'Install VirtualBox (virtualbox.org).',
}

interface Workshop {
  /** Scratch folder. */
  readonly folder: string
  /** The verified cloud image, which must stay unchanged. */
  readonly image: string
  readonly vagrant: VagrantClient
  run(tool: Tool, ...args: readonly string[]): Promise<unknown>
}

/** Each writes a box file. */
const packers: Readonly<Record<string, (workshop: Workshop, file: string) => Promise<void>>> = {
  libvirt: packForLibvirt,
  virtualbox: packForVirtualBox,
}

/** Why the box cannot be made here, if so. */
export async function findCloudBoxBlocker(
  hypervisor: string,
  arch: string = process.arch,
): Promise<Failure | undefined> {
  if (arch !== 'x64' || !(hypervisor in packers))
    return {
      code: 'box-unavailable',
      message: `There is no default box for ${hypervisor} on ${arch}`,
      cause: 'andamio makes one only for libvirt and VirtualBox on x86-64',
      next: `Get a box of Debian 12 or Ubuntu 24.04 for ${hypervisor}. ${boxAdvice}`,
    }
  return findMissingQemuImg()
}

export const findMissingQemuImg = async (): Promise<Failure | undefined> =>
  (await findProgram(qemuImg.name, qemuImg.extraSearchPaths)) ? undefined : toolMissing(qemuImg)

export interface CloudBoxSpec {
  readonly imageUrl: string
  /** Keeps a partial download for the next run, and is removed once Vagrant has the box. */
  readonly folder: string
  readonly client: VagrantClient
  /** Undefined if Vagrant cannot tell, which stops a real run earlier. */
  findHypervisor(): Promise<string | undefined>
  readonly emit: Emit
  readonly signal: AbortSignal
}

export function cloudBoxResource(spec: CloudBoxSpec): Resource<true, undefined> {
  return {
    kind: 'vagrant-box',
    id: cloudBox.name,
    probe: onOperator(async () => (isInstalled(cloudBox, await spec.findHypervisor()) ? present(true) : absent)),
    diff: ({ is }) => (is === 'present' ? [] : [{ attribute: 'image', before: null, after: basename(spec.imageUrl) }]),
    apply: () => addCloudBox(spec),
  }
}

async function addCloudBox(spec: CloudBoxSpec): Promise<void> {
  const { emit, signal } = spec
  const pack = packers[(await spec.findHypervisor()) ?? '']
  if (!pack) throw new Error('the preflight must refuse this hypervisor')
  const image = await downloadCloudImage(spec.imageUrl, spec.folder, emit, signal)
  emit({ type: 'wait', host: 'lab', what: 'the box to be made', limitSeconds, seconds: 0 })
  const folder = await mkdtemp(join(spec.folder, 'andamio-box-'))
  const vagrant = spec.client.forFolder(folder)
  const file = join(folder, 'debian.box')
  try {
    const run: Workshop['run'] = (tool, ...args) => readToolOutput(tool, { args, limitSeconds, signal })
    await pack({ folder, image, vagrant, run }, file)
    await vagrant.addBox(cloudBox.name, file)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
  await rm(spec.folder, { recursive: true })
}

/** Writes the root disk, and the FAT disk with the label that cloud-init's NoCloud source looks for. */
async function writeDisks({ folder, image, run }: Workshop): Promise<readonly string[]> {
  const [root, seed, dir] = [join(folder, 'root.qcow2'), join(folder, 'seed.qcow2'), join(folder, 'seed')]
  await copyFile(image, root)
  await run(qemuImg, 'resize', '-f', 'qcow2', root, diskSize)
  await mkdir(dir)
  for (const name of ['meta-data', 'user-data']) await copyFile(sourceFile(name), join(dir, name))
  const fat = { driver: 'vvfat', dir, label: 'CIDATA', floppy: true }
  await run(qemuImg, 'convert', '-O', 'qcow2', `json:${JSON.stringify(fat)}`, seed)
  return [root, seed]
}

/** Version 2 of vagrant-libvirt's box format, which allows several disks. */
async function packForLibvirt(workshop: Workshop, file: string): Promise<void> {
  const { folder } = workshop
  const disks = (await writeDisks(workshop)).map(disk => basename(disk))
  const metadata = { provider: 'libvirt', disks: disks.map(path => ({ path })) }
  await writeFile(join(folder, 'metadata.json'), JSON.stringify(metadata))
  await copyFile(sourceFile('libvirt.rb'), join(folder, 'Vagrantfile'))
  await create({ file, cwd: folder, portable: true, strict: true }, ['metadata.json', 'Vagrantfile', ...disks])
}

/** VirtualBox exports a machine that never ran. */
async function packForVirtualBox(workshop: Workshop, file: string): Promise<void> {
  const { folder, vagrant, run } = workshop
  const disks = await writeDisks(workshop)
  const name = basename(folder)
  await run(vboxManage, 'createvm', '--name', name, '--ostype', 'Debian_64', '--basefolder', folder, '--register')
  try {
    await run(vboxManage, 'modifyvm', name, '--ioapic', 'on', '--rtcuseutc', 'on', '--nic1', 'nat')
    await run(vboxManage, 'storagectl', name, '--name', 'SATA', '--add', 'sata', '--portcount', `${disks.length}`)
    for (const [port, disk] of disks.entries()) {
      const medium = disk.replace(/qcow2$/, 'vdi')
      await run(qemuImg, 'convert', '-f', 'qcow2', '-O', 'vdi', disk, medium)
      const slot = ['--storagectl', 'SATA', '--port', `${port}`, '--type', 'hdd']
      await run(vboxManage, 'storageattach', name, ...slot, '--medium', medium)
    }
    await vagrant.packageMachine(name, sourceFile('virtualbox.rb'), file)
  } finally {
    // Without the signal, so that it also runs after Ctrl-C.
    await readToolOutput(vboxManage, { args: ['unregistervm', name, '--delete'], limitSeconds })
  }
}
