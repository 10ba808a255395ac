import { tar } from '../../../engine/archive/tar.ts'
import { sha256 } from '../../../engine/resources/content.ts'

export const layer = tar([{ path: 'hello', mode: 0o644, content: 'hello' }], new Date(0))

/** An archive in the "Combined Image JSON + Filesystem Changeset Format" of github.com/moby/docker-image-spec. */
export function saveImages(tags: readonly string[], architecture = 'amd64', storedLayer = layer): Buffer {
  const blob = (content: Buffer) => ({ path: `blobs/${sha256(content).replace(':', '/')}`, mode: 0o644, content })
  const rootfs = { type: 'layers', diff_ids: [sha256(layer)] }
  const configs = tags.map(tag =>
    blob(Buffer.from(JSON.stringify({ os: 'linux', architecture, config: { Cmd: [tag] }, rootfs }))),
  )
  const manifest = configs.map(({ path }, index) => ({
    Config: path,
    RepoTags: [tags[index]],
    Layers: [blob(storedLayer).path],
  }))
  return tar([blob(storedLayer), ...configs, { path: 'manifest.json', mode: 0o644, content: JSON.stringify(manifest) }])
}
