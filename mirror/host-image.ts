import { fileURLToPath } from 'node:url'
import type { InventoryHost, LabHosts } from '../engine/inventory/lab.ts'
import type { HostFieldsOf } from '../engine/inventory/provider-fields.ts'
import { type DebianRelease, debianReleases, releaseOf } from '../engine/provider/apt-sources.ts'
import { apt, aptKeys, localRepositories } from './apt.ts'
import { buildImage, type DebianImage, imageInputs, imagePackages } from './debian-image.ts'
import { registry } from './registry.ts'
import type { MirrorStep } from './step.ts'
import { unpackImages, unpackInputs } from './unpacked-images.ts'

const folderOf = (name: string): string => fileURLToPath(new URL(`./${name}-image/`, import.meta.url))

/** What each flavour has in addition to the base image. `cloud` and `lab` each have a source folder. */
const flavours = {
  base: { has: 'a cloud user', coldSeconds: 40 },
  cloud: { has: 'cloud-init', coldSeconds: 50 },
  lab: { has: 'the packages and images of a cluster', coldSeconds: 65 },
} as const

/**
 * - `base`: Debian as in a cloud image, without anything that a role installs.
 * - `cloud`: with cloud-init, for hosts that configure themselves as in a cloud.
 * - `lab`: with the packages that the roles of a lab install, so that not every host has to install them. They are
 *   neither configured nor started. The cluster's container images lie beside the disk image: see unpacked-images.ts.
 */
export type ImageFlavour = keyof typeof flavours

/**
 * Initial disk of local hosts. Workarounds for User Mode Linux are in host-image/tree, so that roles need not know them.
 * Only the images that an inventory uses are built. Creates `image.ext4`.
 */
function imageStep(release: DebianRelease, flavour: ImageFlavour): MirrorStep {
  const { has, coldSeconds } = flavours[flavour]
  const extraFlavours = flavour === 'base' ? [] : [flavour]
  const image: DebianImage = { release, folders: [folderOf('host'), ...extraFlavours.map(folderOf)] }
  const suffixes = [...extraFlavours, ...(release === 'bookworm' ? [] : [release])]
  const hasClusterPackages = flavour === 'lab'
  return {
    name: ['host-image', ...suffixes].join('-'),
    summary: `base disk of local hosts: Debian ${debianReleases[release]} with systemd, sshd and ${has}`,
    needs: hasClusterPackages ? [apt, aptKeys, registry] : [],
    debianPackages: imagePackages,
    needsPlainPath: hasClusterPackages,
    fromDebian: true,
    coldSeconds,
    inputs: async () => [...(await imageInputs(image)), ...(hasClusterPackages ? await unpackInputs() : [])],
    async build(work) {
      if (!hasClusterPackages) return buildImage(image, work)
      await buildImage(image, work, await localRepositories(work, release))
      await unpackImages(work)
    },
  }
}

const imagesOf = (release: DebianRelease) => ({
  base: imageStep(release, 'base'),
  cloud: imageStep(release, 'cloud'),
  lab: imageStep(release, 'lab'),
})

export const hostImages: Readonly<Record<DebianRelease, Readonly<Record<ImageFlavour, MirrorStep>>>> = {
  bookworm: imagesOf('bookworm'),
  trixie: imagesOf('trixie'),
}

/** Groups whose hosts need the packages in the image `lab`. */
const packagedGroups = ['cluster', 'etcd', 'storage', 'registry']

/** An inventory can set `base` or `cloud`. With the source `upstream`, mirror packages must not be preinstalled. */
export function flavourOf({ source }: Pick<LabHosts, 'source'>, { groups, size }: InventoryHost): ImageFlavour {
  const { image } = size as HostFieldsOf<'local'>
  const hasClusterPackages = source === 'mirror' && groups.some(group => packagedGroups.includes(group))
  return image ?? (hasClusterPackages ? 'lab' : 'base')
}

/** Image of a host in an inventory of local hosts. */
export const hostImageOf = (lab: LabHosts, host: InventoryHost): MirrorStep =>
  hostImages[releaseOf(lab, host)][flavourOf(lab, host)]
