import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOfFile } from '../engine/archive/hash-of-file.ts'
import { sh } from '../engine/shell/sh.ts'
import { runTool } from '../kube/images/tool.ts'

/**
 * Writes image.tar into `folder` as `docker save` does, and returns its path. `megabytes` has the size of each layer.
 * The `changed` ones are filled with new random bytes; the others are those of the previous call.
 */
export async function saveImage(
  folder: string,
  name: string,
  megabytes: Readonly<Record<string, number>>,
  changed: readonly string[] = Object.keys(megabytes),
): Promise<string> {
  const run = (script: string) => runTool('sh', ['-ec', script], { cwd: folder, timeoutSeconds: 900 })
  for (const [layer, size] of Object.entries(megabytes).filter(([layer]) => changed.includes(layer)))
    await run(sh`head -c ${size * 1e6} /dev/urandom >${layer}; tar -cf ${layer}.tar --remove-files ${layer}`)
  const Layers = Object.keys(megabytes).map(layer => `${layer}.tar`)
  const hashes = await Promise.all(Layers.map(file => hashOfFile(join(folder, file), 'sha256', 'hex')))
  const rootfs = { type: 'layers', diff_ids: hashes.map(hash => `sha256:${hash}`) }
  await writeFile(join(folder, 'config.json'), JSON.stringify({ os: 'linux', architecture: 'amd64', rootfs }))
  await writeFile(join(folder, 'manifest.json'), JSON.stringify([{ Config: 'config.json', RepoTags: [name], Layers }]))
  await run(sh`tar -cf image.tar ${Layers} config.json manifest.json; sync -f .`)
  return join(folder, 'image.tar')
}
