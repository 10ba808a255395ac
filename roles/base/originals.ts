/** On a host that existed before the lab, keeps the files that a role replaces, and puts them back at the uninstall. */
import { defineFact } from '../../engine/play/roles/fact.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { type Absent, type AnyResource, type Present, present, type Resource } from '../../engine/resource/resource.ts'
import { raw, sh } from '../../engine/shell/sh.ts'

/** True if the hosts existed before the lab, and outlive it. */
export const hostsStayFact = defineFact<boolean>('hosts stay')

/** The files of a role whose names a host's owner may use too. */
export interface ReplacedFiles {
  readonly role: string
  readonly paths: readonly string[]
  /** Shell test for a host on which a release up to 0.10.0 has played the role, without keeping the originals. */
  readonly wasPlayed: string
  /** Makes the host use the restored files. */
  readonly reload?: string
}

type Originals = {
  /** Whether the role has begun on this host. Its files are then the lab's. */
  readonly isPlayed: boolean
  /** The owner's files: still in their places, or in the folder of copies. */
  readonly files: readonly string[]
}

/** It exists from the role's first run on, even if it is empty. Only root can enter it: it may have keys. */
const folderOf = ({ role }: ReplacedFiles): string => `/var/lib/andamio/originals/${role}`

/** Prints those of the paths that exist below `$root`. */
const listScript = ({ paths }: ReplacedFiles): string =>
  sh`for path in ${paths}; do if [ -e "$root$path" ] || [ -L "$root$path" ]; then echo "$path"; fi; done`

const probeOf = (replaced: ReplacedFiles): HostProbe<Originals> => ({
  of: 'host',
  keys: [],
  script: () => sh`root=
if [ -d ${folderOf(replaced)} ] || { ${raw(replaced.wasPlayed)}; }; then echo played; root=${folderOf(replaced)}; fi
${raw(listScript(replaced))}`,
  parse(output) {
    const lines = output.split('\n')
    return present({ isPlayed: lines.includes('played'), files: lines.filter(line => line.startsWith('/')) })
  },
})

const stateOf = (current: Present<Originals> | Absent): Originals =>
  current.is === 'present' ? current.state : { isPlayed: false, files: [] }

/** Must precede the role's first change, including its packages, whose own files are no originals. */
export function originalsKept({ lab }: RoleView, replaced: ReplacedFiles): readonly AnyResource[] {
  if (!lab.fact(hostsStayFact).value) return []
  const folder = folderOf(replaced)
  async function keep(on: HostWriter, current: Present<Originals> | Absent): Promise<void> {
    const script = sh`new=${`${folder}.new`}; rm -rf "$new"; (umask 022; mkdir -p "\${new%/*}"); mkdir -m 0700 "$new"
for path in ${stateOf(current).files}; do cp -a --parents -- "$path" "$new"; done
sync -f "$new"; mv -T "$new" ${folder}`
    await on.run(script, { what: `keep the originals in ${folder}` })
  }
  const resource: Resource<Originals> = {
    kind: 'originals',
    id: replaced.role,
    probe: probeOf(replaced),
    diff(current) {
      const { isPlayed, files } = stateOf(current)
      return isPlayed ? [] : files.map(path => ({ attribute: path, before: null, after: `kept in ${folder}` }))
    },
    apply: keep,
    async adopt(writer, current) {
      if (!stateOf(current).isPlayed) await keep(await writer(), current)
    },
  }
  return [resource]
}

/** Puts the originals back, and returns whether there were any. It can be repeated after an interruption. */
export async function restoreOriginals(on: HostWriter, replaced: ReplacedFiles): Promise<boolean> {
  const script = sh`root=${folderOf(replaced)}; files=$(${raw(listScript(replaced))})
for path in $files; do
  ! cmp -s -- "$root$path" "$path" || continue
  (umask 022; mkdir -p "\${path%/*}")
  cp -aT --remove-destination -- "$root$path" "$path.andamio~"; sync -f "\${path%/*}"; mv -fT -- "$path.andamio~" "$path"
done
if [ -n "$files" ]; then { ${raw(replaced.reload ?? ':')}
} >&2; fi
rm -rf "$root"; echo "$files"`
  return (await on.run(script, { what: `restore the originals of ${replaced.role}`, timeoutSeconds: 300 })) !== ''
}

/**
 * Applies `removals`, and restores the originals after them. Where the role has not been played, or has been undone,
 * the files are the owner's, and stay.
 */
export function withOriginalsRestored(replaced: ReplacedFiles, removals: readonly AnyResource[]): AnyResource {
  const common = { kind: 'originals', probe: probeOf(replaced) }
  const restored: Resource<Originals> = {
    ...common,
    id: replaced.role,
    diff(current) {
      const { isPlayed, files } = stateOf(current)
      return isPlayed ? files.map(path => ({ attribute: path, before: "the lab's", after: 'restored' })) : []
    },
    async apply(on) {
      await restoreOriginals(on, replaced)
    },
    async adopt(writer) {
      await restoreOriginals(await writer(), replaced)
    },
  }
  const found: Resource<Originals> = {
    ...common,
    id: `of ${replaced.role}`,
    diff: () => [],
    apply: restored.apply,
    expand(current) {
      const { isPlayed, files } = stateOf(current)
      // The end of the play must not take a restored file for a removal that has failed.
      const settled = files.length > 0 && { isSettled: () => true }
      return isPlayed ? [...removals.map(removal => ({ ...removal, ...settled })), restored] : []
    },
  }
  return found
}
