/** Conditions on a host that block a resource. Probes report them as missing prerequisites. */
import type { Failure, Json } from '../report/events.ts'
import type { Absent, Present, Ref } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'

/** A missing prerequisite, and what the probe found in its place. */
export interface MissingPrerequisite extends Ref {
  readonly detail?: string
}

/** The error for each kind of obstacle. */
export const obstacles: Readonly<Record<string, (subject: string, lack: MissingPrerequisite) => Failure>> = {
  writable: (subject, { id }) => ({
    code: 'path-read-only',
    message: `${subject} cannot be changed, because ${id} is read-only`,
    cause: 'it is immutable or append-only, or its file system is mounted read-only',
    next: sh`Check it on the host: lsattr -d ${id}; findmnt --target ${id}`,
  }),
  unmounted: (_, { id }) => ({
    code: 'path-mounted',
    message: `${id} is a mount point, so it cannot be replaced or removed`,
    next: 'Unmount it, or write through the mount with the option inPlace of file or editFile.',
  }),
  'trusted-path': (subject, { id, detail }) => ({
    code: 'link-untrusted',
    message: `${subject} is not changed, because a user's symbolic link redirects ${id}`,
    cause: `${detail}, who does not own its target`,
    next: 'If you trust the link, use its target as the path, or make root own the link with chown -h.',
  }),
  'free-id': (subject, { id, detail }) => ({
    code: 'account-conflict',
    message: `${subject} cannot have the ${id}, which belongs to ${detail}`,
    next: 'Choose another ID, or omit it to let the host choose.',
  }),
  'idle-user': (subject, { id, detail }) => ({
    code: 'account-conflict',
    message: `${subject} has processes, so it cannot be removed or get another uid or home`,
    cause: `${detail} runs as ${id}`,
    next: `Earlier in the role, stop their service with systemdUnit({ running: false }), or log ${id} out.`,
  }),
  'unused-group': (subject, { detail }) => ({
    code: 'account-conflict',
    message: `${subject} cannot be removed, because it is the primary group of ${detail}`,
    next: 'Earlier in the role, remove that user or give the user another primary group.',
  }),
}

/**
 * Prints `? trusted-path $path` if a symlink in `$path` belongs neither to root nor to the owner of its target:
 * with such a link, a user could make root write anywhere. Starts no process for a path without links.
 */
export const untrustedLinkScript: string = sh`link=$path
until [ -z "$link" ] || [ -L "$link" ]; do link=\${link%/*}; done
[ -z "$link" ] || namei -o -- "$link" 2>/dev/null | while read -r type user _ name; do
  [ "$type" = l ] && [ "$user" != root ] || continue
  case $(stat -Lc ' %u %U ' -- "$link" 2>/dev/null) in
    (*" $user "*) ;;
    (*) printf '? trusted-path %s\tthe link %s belongs to %s\n' "$path" "$name" "$user" ;;
  esac
done`

/** Skips the symlink check for an existing folder of `user`: root only creates it, and never writes in it. */
export const missingPrerequisitesFor = (user: string, current: Present<Json> | Absent): readonly Ref[] | undefined =>
  user !== 'root' && current.is === 'present'
    ? current.lacks?.filter(({ kind }) => kind !== 'trusted-path')
    : current.lacks

/** Prints `? writable $path` if it exists and root cannot write to it. */
export const readOnlyScript: string = sh`[ -w "$path" ] || [ ! -e "$path" ] || printf '? writable %s\n' "$path"`
