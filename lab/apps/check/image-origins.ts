import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { findMirrorBaseImage } from '../../../kube/images/base-images.ts'
import { registryOf } from '../../../kube/images/build-failures.ts'
import { normalizeImageName } from '../../../kube/images/dockerfile.ts'
import { qualifyName } from '../../../kube/images/loaded.ts'
import { type Declared, indexBy } from '../../../kube/manifest/catalog.ts'
import { containerFields, valuesAt } from '../../../kube/manifest/references.ts'
import { clusterImages } from '../../../kube/source.ts'
import { recordedView } from '../../inventory/recorded-view.ts'
import { type BuildOf, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { planNodes } from './resource-requests.ts'
import { selectNodes, startsPods } from './scheduling.ts'

/** An image that a container or a Dockerfile names, and that the app does not build. */
export interface AppImageUse extends Pick<Finding, 'declared' | 'path'> {
  /** The image name as written in the manifest or Dockerfile. */
  readonly written: string
  /** The fully qualified image name. */
  readonly reference: string
  /** For a base image: the Dockerfile that names it, and the place of its `FROM`. */
  readonly dockerfile?: string
  readonly place?: string
  readonly isMirrored: boolean
  /** Whether `up` certainly needs it. */
  readonly isNeeded: boolean
}

export function listImageUses(objects: readonly Declared[], buildOf: BuildOf, lab: LabHosts): readonly AppImageUse[] {
  const hasMirror = lab.source === 'mirror'
  const mirrored: readonly string[] = hasMirror ? Object.values(clusterImages(recordedView(lab))) : []
  const nodes = planNodes(lab.hosts)
  return objects.flatMap(declared =>
    containerFields(declared.object).flatMap((container): readonly AppImageUse[] => {
      const use = { declared, path: [...container.path, 'image'] }
      const build = buildOf(declared, imageOf(container))
      const dockerfile = readDockerfileOf(build)
      if (dockerfile)
        return dockerfile.bases.map(({ written, reference, line }) => ({
          ...use,
          place: dockerfile.placeOf(line),
          written,
          reference,
          isMirrored: hasMirror && findMirrorBaseImage(reference) !== undefined,
          dockerfile: dockerfile.build.dockerfile,
          isNeeded: true,
        }))
      const [written] = valuesAt(container.value, 'image').map(String)
      const reference = written && normalizeImageName(written)
      if (build || !written || !reference) return []
      const isMirrored = mirrored.includes(reference)
      const isNeeded = startsPods(declared.object) && selectNodes(declared.object, nodes).length > 0
      return [{ ...use, written, reference, isMirrored, isNeeded }]
    }),
  )
}

/** Builds do not see loaded images. */
export const isLoaded = (
  { dockerfile, written }: Pick<AppImageUse, 'dockerfile' | 'written'>,
  loaded: readonly string[],
): boolean => !dockerfile && loaded.includes(qualifyName(written) ?? '')

export const namesOf = (uses: readonly AppImageUse[]): string =>
  [...new Set(uses.map(({ written }) => written))].join(', ')

/** `pulls postgres:16, node:20-alpine from docker.io`. */
export function describeOrigins(uses: readonly AppImageUse[], loaded: readonly string[]): readonly string[] {
  const own = uses.filter(use => isLoaded(use, loaded))
  const others = uses.filter(use => !own.includes(use))
  return [
    ...(own.length > 0 ? [`takes ${namesOf(own)} from your loaded images`] : []),
    ...[...indexBy(others, use => [use.isMirrored ? '' : registryOf(use.reference)])].map(([registry, registryUses]) =>
      registry ? `pulls ${namesOf(registryUses)} from ${registry}` : `takes ${namesOf(registryUses)} from the mirror`,
    ),
  ]
}
