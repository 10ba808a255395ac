// Up to 0.6.0, a lab had no record of its parts. It is inferred from the parts that still exist.
import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { Run } from '../../engine/play/run/run.ts'
import { readStored } from '../../engine/state/atomic.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { importedFile, unrecordedSets, unrecordedTraefik } from '../../mirror/earlier-parts.ts'
import { findPart, listKeptParts } from '../../mirror/lab-links.ts'
import { type LabParts, partsFile, readLabParts, writeLabParts } from '../../mirror/lab-parts.ts'

/**
 * The lab's record in today's form. Static hosts exist before their lab does, so only local hosts, a mirror, a
 * registry or a kubeconfig show a lab without a record. Throws `parts-damaged`.
 */
export function readOrInferParts(
  cache: string,
  stateFolder: string,
  isLocal: boolean = existsSync(labLayout(stateFolder).network),
): LabParts | undefined {
  const record = readLabParts(stateFolder)
  if (record) return record
  const kept = listKeptParts(stateFolder)
  const served = readStored(join(stateFolder, 'mirror', 'registry.json'))
  const set = unrecordedSets.find(({ parts }) => served?.includes(`/${parts.registry}`)) ?? unrecordedSets[0]
  // The kernel has another key if it was built from a substitute source.
  const kernels = kept.filter(part => dirname(part) === 'kernel').map(part => ['kernel', part] as const)
  const parts = [...Object.entries(set.parts), ...kernels].filter(([, part]) => findPart(cache, stateFolder, part))
  const usesMirror = served !== undefined || kept.some(part => dirname(part) === 'apt')
  const hasRegistry = existsSync(join(stateFolder, 'registry.json'))
  const hasCluster = existsSync(join(stateFolder, 'kubeconfig'))
  if (!hasRegistry && !isLocal && !usesMirror && !hasCluster) return undefined
  return {
    versions: set.versions,
    createdWith: unrecordedSets[0].versions,
    images: hasRegistry ? set.images : {},
    officialImages: hasRegistry && !usesMirror ? { ingress: unrecordedTraefik } : {},
    source: usesMirror ? 'mirror' : 'upstream',
    parts: isLocal || usesMirror ? Object.fromEntries(parts) : {},
  }
}

/** The caller holds the lab's lock. A failure only warns, because `stop` and `down` must work on a full disk. */
export async function storeInferredParts(run: Run, parts: LabParts | undefined): Promise<void> {
  if (!parts || parts.release) return
  const known = Object.values(parts.parts)
  // The cache may be out of reach, or the user may have deleted a later record. Then only `up` decides.
  if (known.length === 0 && parts.source === 'mirror') return
  if (listKeptParts(run.stateFolder).some(part => !known.includes(part))) return
  await writeLabParts(cacheFolder(), run.stateFolder, parts).catch((error: Error) =>
    run.warnOnce(`The lab's versions could not be recorded, so the next command tries again: ${error.message}`),
  )
}

/** Whether a lab may start although the current parts are not built. */
export const hasEarlierParts = (cache: string, stateFolder: string): boolean =>
  [partsFile(stateFolder), importedFile(cache)].some(existsSync) ||
  Object.keys(readOrInferParts(cache, stateFolder)?.parts ?? {}).some(name => name.startsWith('host-image'))

/** The disk images of those releases do not set up a persistent journal. */
export const imageLacksJournal = (folder: string): boolean =>
  unrecordedSets.some(({ parts }) => Object.values(parts).includes(`${basename(dirname(folder))}/${basename(folder)}`))
