// What a build requires of the cache folder. An unmet requirement would otherwise fail the build late, with an obscure
// error.
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { AndamioError } from '../engine/errors.ts'
import type { MirrorStep } from './step.ts'

/** Throws `path-unusable` if these steps cannot be built in this folder, which may not exist yet. Reads only. */
export function checkCacheFolder(
  cacheFolder: string,
  steps: readonly MirrorStep[],
  mounts: string = readFileSync('/proc/self/mounts', 'utf8'),
): void {
  const real = resolveLinks(cacheFolder)
  const [special] = /[^\p{L}\p{M}\p{N}/_.+@~-]/u.exec(cacheFolder + real) ?? []
  const affected = steps.filter(step => step.needsPlainPath).map(({ name }) => name)
  const causes = [
    special &&
      affected.length > 0 &&
      `its path has ${special === ' ' ? 'a space' : `"${special}"`}, which the tools for ${affected.join(' and ')} cannot handle`,
    findMountOptions(real, mounts).includes('noexec') && 'its file system is mounted with noexec',
  ].filter(Boolean)
  if (causes.length === 0) return
  throw new AndamioError({
    code: 'path-unusable',
    message: 'The mirror cannot be built in the cache folder',
    place: real,
    cause: causes.join('; '),
    next: 'Choose another folder for this and all later commands, such as: export XDG_CACHE_HOME=/var/tmp/cache-$(id -u)',
  })
}

const resolveLinks = (path: string): string =>
  existsSync(path) ? realpathSync(path) : join(resolveLinks(dirname(path)), basename(path))

/** A later mount hides an earlier one at or below its mount point, so the last match counts. */
function findMountOptions(path: string, mounts: string): readonly string[] {
  const [, , , options = ''] =
    mounts
      .split('\n')
      .map(line => line.split(' '))
      .findLast(([, point]) => point && `${path}/`.startsWith(join(point.replaceAll('\\040', ' '), '/'))) ?? []
  return options.split(',')
}
