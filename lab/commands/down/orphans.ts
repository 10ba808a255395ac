import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import { labelLab } from '../../../engine/report/text.ts'
import { stateFolder } from '../../../engine/state/folders.ts'
import { recoverMirror } from '../../../mirror/serve.ts'
import type { Recover } from '../../identity/locate.ts'

/** Rebuilds a lost state folder from what the provider sees: on request, or if it has certainly been deleted. */
export const recoverOrphans =
  (isRequested: boolean): Recover =>
  async (providerAt, { name, key, isNew }) => {
    const provider = await providerAt(stateFolder(key))
    if (!isRequested && !(await provider.isOrphaned?.())) return undefined
    if (!isNew && !(await provider.findNameConflict?.())) {
      if (!isRequested) return undefined
      throw usageError({
        message: `The ${labelLab(name)} still has its state folder, so --orphans removed nothing`,
        place: stateFolder(key),
        next: 'To remove only the hosts that have left the inventory, run up. To remove the lab with all its data, leave out --orphans.',
      })
    }
    if (!provider.recover)
      throw usageError({
        message: `--orphans cannot find hosts of the provider ${provider.name}`,
        next: 'Remove virtual machines in their hypervisor. For existing hosts, use down --uninstall.',
      })
    const folder = await mkdtemp(join(tmpdir(), 'andamio-orphans-'))
    await (await providerAt(folder)).recover?.()
    for (const lost of [key, `${name}.${provider.name}`]) await recoverMirror(folder, stateFolder(lost))
    return folder
  }
