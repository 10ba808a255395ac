/** Files whose content does not come from the operator's machine. */
import { dirname } from 'node:path/posix'
import type { HostProbe } from '../resource/probe.ts'
import type { Ref, Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare } from './content.ts'
import { checkDownload, type Download, fetchAndRun, stageScript } from './fetch.ts'
import { pathProbe } from './file.ts'
import { attributesOf, occupied, permissionsScript } from './file-part.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import { heading, type PathState, section } from './path-state.ts'
import { prerequisiteMissing, whyUnpredictable, writesAt } from './prerequisites.ts'
import { renameScript } from './replace-file.ts'

export interface DownloadOptions extends Download {
  readonly path: string
  /** Default `0644`. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
}

/** These files may have gigabytes, and the probe hashes them. */
const timeoutSeconds = 300

/**
 * A file that the host downloads. It replaces the old one only if it has the checksum. Its directory must exist.
 * `--check` cannot promise that the server will answer.
 */
export function download(options: DownloadOptions): Resource<PathState> {
  const { path, mode = '0644', backup } = options
  const owner = ownerPair(options.owner ?? 'root')
  const desired = { content: checkDownload(options), mode: checkMode(mode), owner }
  return {
    kind: 'file',
    id: checkPath(path),
    probe: { ...pathProbe(path, owner, ['program curl']), timeoutSeconds },
    diff: is => compare(desired, is.is === 'present' ? attributesOf(is.state, owner) : {}),
    refuse: (is, will) =>
      occupied(path, 'file', is.is === 'present' ? is.state : null) ?? prerequisiteMissing(path, is.lacks, will),
    apply: async (on, is) => {
      const permit = permissionsScript(owner, mode)
      if (is.is === 'present' && is.state.sha256 === desired.content)
        await on.run(sh`file=${path}; ${raw(permit)}`, { what: `set owner and mode of ${path}` })
      else await fetchAndRun(on, options, dirname(path), `${permit}; sync -d "$file"\n${renameScript(path, backup)}`)
    },
  }
}

export interface CopyOptions {
  /** A file on the same host, or a link to one. */
  readonly from: string
  readonly path: string
  /** Default: that of `from` whenever it is copied. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number
  /** Copies only if the path does not exist, and leaves it alone from then on. */
  readonly once?: boolean
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
  readonly after?: readonly Ref[]
}

export type CopyState = PathState & { readonly isCopy: boolean }

/** A copy of another file on the host. Reports show no checksum, because the file may be secret. */
export function copy(options: CopyOptions): Resource<CopyState> {
  const { from, path, mode, once, backup, after = [] } = options
  if (checkPath(from) === checkPath(path)) throw new TypeError(`${path} cannot be a copy of itself`)
  const owner = ownerPair(options.owner ?? 'root')
  const desired = { content: `copy of ${from}`, ...(mode !== undefined && { mode: checkMode(mode) }), owner }
  const source = { kind: 'file', id: from }
  return {
    kind: 'file',
    id: path,
    after: [source, ...after],
    probe: copyProbe(from, path, owner),
    diff: is => {
      if (is.is === 'absent') return compare(desired, {})
      const content = is.state.isCopy ? desired.content : 'different'
      return once ? [] : compare(desired, { ...attributesOf(is.state, owner), content })
    },
    unsure: (is, will) =>
      is.is === 'present' && !once ? whyUnpredictable(will, earlier => writesAt(earlier, from)) : undefined,
    refuse: (is, will) =>
      occupied(path, 'file', is.is === 'present' ? is.state : null) ?? prerequisiteMissing(path, is.lacks, will),
    apply: async on => {
      const script = sh`${raw(stageScript(dirname(path)))}
file=$stage/copy; cp --preserve=mode -- ${from} "$file"
${raw(permissionsScript(owner, mode))}; sync -d "$file"
${raw(renameScript(path, backup))}`
      await on.run(script, { what: `copy ${from} to ${path}`, timeoutSeconds })
    },
  }
}

function copyProbe(from: string, path: string, owner: string): HostProbe<CopyState> {
  const destination = pathProbe(path, owner, [`file ${from}`])
  return {
    of: 'host',
    keys: destination.keys,
    timeoutSeconds,
    script: keys => sh`${raw(heading('path'))}
${raw(destination.script(keys))}
${raw(heading('content'))}
if [ -f ${from} ] && [ -f ${path} ] && [ ! -L ${path} ] && cmp -s -- ${from} ${path}; then echo same; fi`,
    parse: output => {
      const answer = destination.parse(section(output, 'path'))
      if (answer.is !== 'present') return answer
      return { ...answer, state: { ...answer.state, isCopy: section(output, 'content') === 'same' } }
    },
  }
}
