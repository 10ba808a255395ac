// Bundled images whose program can come from its makers' release.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { officialImages } from '../versions.ts'
import { buildContext, type ImageContext } from './context.ts'

/** The tags of the unedited sources for amd64. A release stands in only for those, so that it hides no user's edit. */
const uneditedTags: Readonly<Record<string, string>> = {
  ingress: 'b673c97992295696',
  metrics: '2d2d726340229d3a',
  'load-balancers-controller': '01b884fbac1c9bd7',
  'load-balancers-speaker': 'cf2d69fd8b3fc3f1',
}

/** By the folder in images/. */
export const releasedVersionOf = (path: string): string => officialImages[path]?.split(':v')[1] ?? ''

/**
 * The build that takes this image's program from a release; undefined if there is none. The same version keeps its tag,
 * whoever has compiled it. Traefik's release is later than conda-forge's package, so that image has a tag of its own.
 */
export function releasedBuildOf(image: ImageContext): ImageContext | undefined {
  const { name, tag, platform, fallback } = image
  if (fallback) return image
  if (uneditedTags[name] !== tag) return undefined
  if (name !== 'ingress') return image
  const folder = fileURLToPath(new URL('./traefik', import.meta.url))
  const build = { name, folder, dockerfile: join(folder, 'Dockerfile'), args: { VERSION: releasedVersionOf(name) } }
  return { ...buildContext(build, platform), fallback: image }
}
