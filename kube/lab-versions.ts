// The versions and images that one lab runs, which may be earlier than those of versions.ts.
import * as z from 'zod'
import { defineFact } from '../engine/play/roles/fact.ts'
import type { RoleView } from '../engine/play/roles/role.ts'
import { versions } from './versions.ts'

const version = z.string().regex(/^\d+(\.\d+)+$/)

/** The products that roles install by version. */
export const labVersionsSchema = z.object({
  kubernetes: version,
  containerd: version,
  cniPlugins: version,
  flannel: version,
})
export type LabVersions = z.infer<typeof labVersionsSchema>

export const currentVersions: LabVersions = {
  kubernetes: versions.kubernetes.version,
  containerd: versions.containerd.version,
  cniPlugins: versions.cniPlugins.version,
  flannel: versions.flannel.version,
}

export const labSoftwareSchema = z.object({
  versions: labVersionsSchema,
  /** The versions of the lab's first run. An update leaves containerd and the CNI plugins of existing nodes alone. */
  createdWith: labVersionsSchema,
  /**
   * The bundled images, by `imageId`. `sources` is the tag that a build would have had when the entry was written: if
   * that changes within one release, the user has edited the image.
   */
  images: z.record(z.string(), z.object({ tag: z.string(), sources: z.string().optional() })),
  /** As in versions.ts. */
  officialImages: z.record(z.string(), z.string()),
})
export type LabSoftware = z.infer<typeof labSoftwareSchema>

export const imageId = ({ name, platform }: { name: string; platform: string }): string => `${name} ${platform}`

export const softwareFact = defineFact<LabSoftware>('software')

const ofNewLab: LabSoftware = {
  versions: currentVersions,
  createdWith: currentVersions,
  images: {},
  officialImages: {},
}

export const softwareOf = ({ lab }: Pick<RoleView, 'lab'>): LabSoftware => lab.fact(softwareFact).value ?? ofNewLab
