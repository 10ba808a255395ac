// What `down` and a revert destroy in the state folder, besides the hosts' disks.
import { lstatSync } from 'node:fs'
import { join } from 'node:path'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import type { HostLoss } from '../../engine/report/events.ts'
import { foldersIn } from '../../engine/state/layout.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { describeCheckpoint, listUndeclared, revertActionOf, stateEntries } from './entries.ts'

const lossOf = (what: string): HostLoss => ({ host: sharedTarget, what, consent: 'yes' })

export const checkpointLoss = (name: string): HostLoss => lossOf(describeCheckpoint(name))

function listUserPaths(run: Run): readonly string[] {
  const systems = run.view(sharedTarget).lab.fact(systemsFact).value ?? []
  return listUndeclared(
    run.stateFolder,
    systems.map(({ name }) => name),
  )
}

function userFileLoss({ stateFolder }: Run, path: string): HostLoss {
  const file = join(stateFolder, path)
  return lossOf(`your ${lstatSync(file).isDirectory() ? 'folder' : 'file'} ${file}`)
}

/** The user's files in the folders of these hosts, or else in the whole state folder. */
export const listUserFileLosses = (run: Run, hosts?: readonly string[]): readonly HostLoss[] =>
  listUserPaths(run)
    .filter(path => hosts?.some(host => path.startsWith(`hosts/${host}/`)) ?? true)
    .map(path => userFileLoss(run, path))

/** With `--limit`, only the folders of the removed hosts go. */
export function listLossesOfDown(run: Run, removedHosts: readonly string[]): readonly HostLoss[] {
  if (run.hosts.isPartial) return listUserFileLosses(run, removedHosts)
  const declared = Object.values(stateEntries).flatMap(({ down }) => down?.(run.stateFolder) ?? [])
  return [...declared.map(lossOf), ...listUserFileLosses(run)]
}

export const listLossesOfRevert = (run: Run, savedState: string): readonly HostLoss[] => [
  ...listUnsavedFiles(run, savedState),
  ...listNewKeys(run, savedState),
]

/** Their names do not tell the user's from the lab's. */
function listNewKeys({ stateFolder }: Run, savedState: string): readonly HostLoss[] {
  const [folder, saved] = [join(stateFolder, 'pki'), foldersIn(join(savedState, 'pki'))]
  const added = foldersIn(folder).filter(name => /\.(key|crt)$/.test(name) && !saved.includes(name))
  return added.length > 0 ? [{ ...lossOf(`the new keys and certificates in ${folder}`), detail: added.join(', ') }] : []
}

/** The user's files that a checkpoint's copy of the state folder lacks, or has in another version. */
const listUnsavedFiles = (run: Run, savedState: string): readonly HostLoss[] =>
  listUserPaths(run)
    .filter(path => revertActionOf(path) !== 'keeps' && !isSaved(join(run.stateFolder, path), join(savedState, path)))
    .map(path => ({ ...userFileLoss(run, path), detail: 'which is new or has changed since the checkpoint' }))

function isSaved(path: string, copy: string): boolean {
  const [current, saved] = [lstatSync(path), lstatSync(copy, { throwIfNoEntry: false })]
  if (!current.isDirectory()) return current.size === saved?.size && current.mtimeMs === saved.mtimeMs
  return !saved?.isFile() && foldersIn(path).every(name => isSaved(join(path, name), join(copy, name)))
}
