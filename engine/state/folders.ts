import { access, constants } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'

/** Cache, may be deleted: `$XDG_CACHE_HOME/andamio`. */
export const cacheFolder = (): string => join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'andamio')

/** Parent of all labs' state folders: `$XDG_STATE_HOME/andamio`. */
export const labsFolder = (): string =>
  join(process.env.XDG_STATE_HOME || join(homedir(), '.local', 'state'), 'andamio')

/** A lab's identity and secrets, 0700: `$XDG_STATE_HOME/andamio/<key>` (see `labKey`). */
export const stateFolder = (key: string): string => join(labsFolder(), key)

/** Parent of all labs' configuration folders: `$XDG_CONFIG_HOME/andamio`. */
export const configsFolder = (): string => join(process.env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'andamio')

/** Settings for the operator's own programs, 0700: `$XDG_CONFIG_HOME/andamio/<key>`. */
export const configFolder = (key: string): string => join(configsFolder(), key)

/**
 * Throws the file system's error if the folder exists but cannot be read, so that its content does not count as
 * `absent`.
 */
export async function refuseUnreadable(folder: string): Promise<void> {
  await access(folder, constants.R_OK | constants.X_OK).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error
  })
}
