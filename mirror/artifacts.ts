import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fingerprints } from '../engine/resources/openpgp.ts'
import { apt, aptKeys, findRepository, type Vendor } from './apt.ts'
import { registryProgram } from './image-programs.ts'
import { kernel } from './kernel.ts'
import { partFolder } from './lab-parts.ts'
import { registry } from './registry.ts'
import { folderOf } from './step-key.ts'

/** Paths of the mirror's files, whether they are built or not. */
export interface MirrorArtifacts {
  /** The kernel executable; `modules/RELEASE` beside it becomes a guest's /lib/modules/RELEASE. */
  readonly kernel: string
  readonly modules: string
  /** Folder to serve; contains `pkgs.k8s.io/...` and `download.docker.com/...`. */
  readonly aptRoot: string
  /** `rootdirectory` of a docker-registry, and the registry's program. */
  readonly registryRoot: string
  readonly registryProgram: string
  readonly aptKeys: string
}

/** Those of the lab in `stateFolder`, or else the current ones. */
export async function mirrorArtifacts(cacheFolder: string, stateFolder?: string): Promise<MirrorArtifacts> {
  const [kernelFolder, aptRoot, registryRoot, program, keys] = (await Promise.all(
    ([kernel, apt, registry, registryProgram, aptKeys] as const).map(step =>
      stateFolder ? partFolder(cacheFolder, stateFolder, step) : folderOf(cacheFolder, step),
    ),
  )) as [string, string, string, string, string]
  return {
    kernel: join(kernelFolder, 'linux'),
    modules: join(kernelFolder, 'modules'),
    aptRoot,
    registryRoot,
    registryProgram: join(program, 'docker-registry'),
    aptKeys: keys,
  }
}

/** Public key of a repository, for a built mirror: armoured, with its fingerprint of 40 hex digits. */
export async function aptKey(aptRoot: string, vendor: Vendor): Promise<{ key: string; fingerprint: string }> {
  const { keyFile } = await findRepository(aptRoot, vendor)
  const key = await readFile(keyFile, 'utf8')
  return { key, fingerprint: fingerprints(key)[0] as string }
}
