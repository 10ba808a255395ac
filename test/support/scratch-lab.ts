import { mkdir } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { DebianRelease } from '../../engine/provider/apt-sources.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { currentVersions } from '../../kube/lab-versions.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { hostImages, type ImageFlavour } from '../../mirror/host-image.ts'
import { kernel } from '../../mirror/kernel.ts'
import { thisRelease, writeLabParts } from '../../mirror/lab-parts.ts'
import type { MirrorStep } from '../../mirror/step.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { type BootFiles, type HostImage, localProvider } from '../../providers/local/provider.ts'
import { say } from './log.ts'
import { recordStarted } from './started.ts'

export interface ScratchLab {
  readonly name: string
  readonly stateFolder: string
  readonly provider: Provider
}

export interface ScratchSpec {
  readonly name: string
  readonly stateFolder: string
  readonly hosts: Readonly<Record<string, ScratchSize>>
  /** Default: a free one. */
  readonly subnet?: string
  /** Networks of other namespaces that may reach the hosts. */
  readonly clients?: readonly string[]
  /** Debian release of the hosts; default: bookworm. */
  readonly release?: DebianRelease
  /** Builds a disk image to boot in place of the mirror's. */
  readonly diskImage?: MirrorStep | undefined
  /** Returns a program to boot in place of the kernel. */
  readonly wrapKernel?: (kernel: string) => Promise<string>
  /** Writes `parts.json`, as `up` does first. Without it, a playbook takes the hosts for those of an earlier release. */
  readonly recordsParts?: boolean
}

export interface ScratchSize {
  readonly memory: string
  readonly cpus: number
  readonly disk?: string
  /** In the lab's subnet; default: a free one. */
  readonly address?: string
  /** `cloud` has cloud-init, which reads `userData`, a path; `lab` has the packages of a cluster. Default: base. */
  readonly image?: ImageFlavour
  readonly userData?: string
}

/** Local hosts without an inventory file and without roles, for tests that need blank real hosts. */
export async function scratchLab(spec: ScratchSpec): Promise<ScratchLab> {
  await mkdir(spec.stateFolder, { recursive: true, mode: 0o700 })
  recordStarted(spec.name, { name: spec.name, stateFolder: spec.stateFolder })
  if (spec.recordsParts) await recordCurrentParts(spec.stateFolder)
  const emit: Emit = event => {
    if (event.type === 'progress') say(`${event.task}: ${event.detail ?? event.ended ?? ''}`)
    if (event.type === 'wait') say(`${event.host}: waiting for ${event.what}`)
  }
  const lab: LabHosts = {
    name: spec.name,
    file: 'none',
    provider: 'local',
    settings: {
      ...(spec.subnet ? { subnet: spec.subnet } : {}),
      ...(spec.clients ? { clients: [...spec.clients] } : {}),
      ...(spec.release ? { release: spec.release } : {}),
    },
    source: 'mirror',
    hosts: Object.entries(spec.hosts).map(([name, size]) => ({ name, groups: ['all'], size: { ...size }, vars: {} })),
    groups: new Map([['all', Object.keys(spec.hosts)]]),
    selected: Object.keys(spec.hosts),
    vars: {},
  }
  const context = { lab, stateFolder: spec.stateFolder, cacheFolder: cacheFolder(), emit }
  const provider = localProvider(context, await boots(emit, spec))
  return { name: spec.name, stateFolder: spec.stateFolder, provider }
}

function recordCurrentParts(stateFolder: string): Promise<void> {
  const software = { versions: currentVersions, createdWith: currentVersions, images: {}, officialImages: {} }
  return writeLabParts(cacheFolder(), stateFolder, { ...software, release: thisRelease, source: 'mirror', parts: {} })
}

/** Returns kernel and images from the mirror; `SCRATCH_KERNEL` selects another kernel. */
async function boots(emit: Emit, spec: ScratchSpec): Promise<BootFiles> {
  const { hosts, release = 'bookworm', diskImage, wrapKernel } = spec
  const options = { cacheFolder: cacheFolder(), emit, signal: new AbortController().signal }
  async function build(step: MirrorStep): Promise<string> {
    await buildMirror(options, [step])
    return folderOf(options.cacheFolder, step)
  }
  const images = new Map<string, HostImage>()
  // One after the other: each image is built once, and the next host finds it.
  for (const [name, { image: flavour = 'base' }] of Object.entries(hosts)) {
    const folder = await build(diskImage ?? hostImages[release][flavour])
    images.set(name, { flavour, path: join(folder, 'image.ext4') })
  }
  const program = process.env.SCRATCH_KERNEL ?? join(await build(kernel), 'linux')
  return { images, kernel: (await wrapKernel?.(program)) ?? program }
}

export const scratchState = (name: string): string =>
  join(process.env.XDG_STATE_HOME || join(homedir(), '.local', 'state'), 'andamio', name)
