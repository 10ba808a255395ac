/**
 * The export for the volumes of the class `nfs`. Unlike the main one, it keeps each file's owner: PostgreSQL, for one,
 * gives its folder to its own user, and refuses to start otherwise.
 */
import type { Eventual } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { directory } from '../../engine/resources/directory.ts'
import { mount, mountAbsent } from '../../engine/resources/mount.ts'
import { nfsExport, nfsExportAbsent, type OtherClients } from '../../engine/resources/nfs-export.ts'
import { sh } from '../../engine/shell/sh.ts'

/** Within the main export, so that a backup has it. images/volumes knows this name too. */
export const claimsFolderIn = (exportPath: string): string => `${exportPath}/volumes/claims`

/**
 * NFSv4 clients pass from one export into another only at a mount point, so the folder is mounted on itself. A server
 * that does not see this mount maps the provisioner to `uid`, which must still be able to create volumes.
 */
export const claimsMount = (where: string, uid: number): readonly AnyResource[] => [
  directory({ path: where, owner: uid, mode: '0755' }),
  mount({ what: where, where, type: 'none', options: ['bind'] }),
]

/** Without subtree_check, a client's root could reach any file of the same file system by guessing its handle. */
export const claimsExport = (
  path: string,
  to: Eventual<readonly string[]>,
  others: Eventual<OtherClients>,
): AnyResource => nfsExport({ path, to, options: ['rw', 'sync', 'subtree_check', 'no_root_squash'], others })

/**
 * The server keeps files open for its clients after the export has ended, so the mount is busy. It only shows the
 * folder below it, and can be detached without a loss.
 */
export function claimsExportAbsent(path: string): readonly AnyResource[] {
  const unmounted = mountAbsent(path)
  const detached: typeof unmounted = {
    ...unmounted,
    async apply(on, ...rest) {
      await on.run(sh`if mountpoint -q ${path}; then umount --lazy ${path}; fi`, { what: `detach ${path}` })
      await unmounted.apply(on, ...rest)
    },
  }
  return [nfsExportAbsent(path), detached]
}
