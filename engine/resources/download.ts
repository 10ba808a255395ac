/** Files whose content does not come from the operator's machine. */
import { dirname } from 'node:path/posix'
import { markSecretScript, secretFiles } from '../connection/upload.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Absent, Present, Ref, Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare, withoutHashes } from './content.ts'
import { checkDownload, type Download, fetchAndRun, stageScript } from './fetch.ts'
import { containerKeys, pathProbe } from './file.ts'
import { attributesOf, findFileBlocker, replacementWarnings, stateOf } from './file-part.ts'
import { adaptToHost, type PreserveOption, setgidWarnings } from './host-defaults.ts'
import { describeSource, modeForCopy } from './modes.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import { heading, type PathState, section } from './path-state.ts'
import { mayWriteTo, whyUnpredictable } from './prerequisites.ts'
import { installScript, writesInPlace } from './replace-file.ts'

export interface DownloadOptions extends Download, PreserveOption {
  readonly path: string
  /** Default: unchanged; `0644` for a new file. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default: unchanged; `root` for a new file. */
  readonly owner?: string | number
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
}

/** These files may be gigabytes in size, and the probe hashes them. */
const timeoutSeconds = 300

const typeChange = (current: Present<PathState> | Absent) =>
  compare({ type: 'file' }, { type: stateOf(current)?.type ?? 'file' })

/**
 * A file that the host downloads. It replaces the old one only if the checksum matches. Its directory must exist.
 * `--check` cannot promise that the server will answer.
 */
export const download = (options: DownloadOptions): Resource<PathState> => adaptToHost(options, downloadOf)

function downloadOf(options: DownloadOptions): Resource<PathState> {
  const { path, mode = '0644', backup } = options
  const owner = ownerPair(options.owner ?? 'root')
  const desired = { content: checkDownload(options), mode: checkMode(mode), owner }
  const hasContent = (current: Present<PathState> | Absent) => stateOf(current)?.sha256 === desired.content
  return {
    kind: 'file',
    id: checkPath(path),
    ...(backup && { hasBackup: true }),
    probe: { ...pathProbe(path, owner, ['program curl', ...containerKeys(options)]), timeoutSeconds },
    diff: current => {
      const changes = [
        ...typeChange(current),
        ...compare(desired, current.is === 'present' ? attributesOf(current.state, owner) : {}),
      ]
      return stateOf(current)?.secret ? withoutHashes(changes) : changes
    },
    refuse: (current, will) => findFileBlocker(path, current, will, hasContent(current)),
    warnings: current => [
      ...setgidWarnings(options, current),
      ...(hasContent(current) ? [] : replacementWarnings(path, stateOf(current))),
    ],
    apply: async (on, current) => {
      if (hasContent(current))
        await on.run(sh`chown -h -- ${owner} ${path}; chmod -- ${mode} ${path}`, {
          what: `set owner and mode of ${path}`,
        })
      else
        await fetchAndRun(
          on,
          options,
          dirname(path),
          installScript(path, owner, mode, { backup, inPlace: writesInPlace({}, current) }),
        )
    },
  }
}

export interface CopyOptions extends PreserveOption {
  /** A file on the same host, or a link to one. */
  readonly from: string
  readonly path: string
  /** Default: that of `from` for a new file. An existing one becomes private or executable if `from` is. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default: unchanged; `root` for a new file. */
  readonly owner?: string | number
  /** Copies only if the path does not exist, and leaves it alone from then on. */
  readonly once?: boolean
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
  readonly after?: readonly Ref[]
}

export type CopyState = PathState & { readonly isCopy: boolean; readonly sourceMode?: string }

/** A copy of another file on the host. Reports show no checksum, because the file may be secret. */
export const copy = (options: CopyOptions): Resource<CopyState> =>
  adaptToHost(options, copyOf, ({ mode, isCopy, sourceMode }) =>
    isCopy || sourceMode === undefined ? mode : modeForCopy(mode, describeSource(sourceMode)),
  )

function copyOf(options: CopyOptions): Resource<CopyState> {
  const { from, path, mode, once, backup, after = [] } = options
  if (checkPath(from) === checkPath(path)) throw new TypeError(`${path} cannot be a copy of itself`)
  const owner = ownerPair(options.owner ?? 'root')
  const desired = { content: `copy of ${from}`, ...(mode !== undefined && { mode: checkMode(mode) }), owner }
  const source = { kind: 'file', id: from }
  return {
    kind: 'file',
    id: path,
    after: [source, ...after],
    ...(once && { leavesOpen: ['content', 'mode', 'owner'] }),
    ...(backup && { hasBackup: true }),
    probe: copyProbe(options, owner),
    diff: current => {
      if (current.is === 'absent') return compare(desired, {})
      const content = current.state.isCopy ? desired.content : 'different'
      const changes = once
        ? []
        : [...typeChange(current), ...compare(desired, { ...attributesOf(current.state, owner), content })]
      const { sourceMode } = current.state
      const copiesMode = changes.length > 0 && mode === undefined && sourceMode !== undefined
      return copiesMode ? [...changes, ...compare({ mode: sourceMode }, current.state)] : changes
    },
    unsure: (current, will) =>
      current.is === 'present' && !once ? whyUnpredictable(will, earlier => mayWriteTo(earlier, from)) : undefined,
    refuse: (current, will) => findFileBlocker(path, current, will),
    warnings: (current, changes) =>
      changes.length === 0 ? [] : [...setgidWarnings(options, current), ...replacementWarnings(path, stateOf(current))],
    apply: async (on, current) => {
      const script = sh`${raw(stageScript(dirname(path)))}
file=$stage/copy; cp --preserve=mode -- ${from} "$file"
if grep -qsxF -e ${from} -e "$(realpath -- ${from})" ${secretFiles}; then ${raw(markSecretScript(path))}; fi
${raw(installScript(path, owner, mode, { backup, inPlace: writesInPlace({}, current) }))}`
      await on.run(script, { what: `copy ${from} to ${path}`, timeoutSeconds })
    },
  }
}

function copyProbe(options: CopyOptions, owner: string): HostProbe<CopyState> {
  const { from, path } = options
  const destination = pathProbe(path, owner, [`file ${from}`, ...containerKeys(options)])
  return {
    of: 'host',
    keys: destination.keys,
    timeoutSeconds,
    script: keys => sh`${raw(heading('path'))}
${raw(destination.script(keys))}
${raw(heading('mode'))}
if [ -f ${from} ]; then stat -Lc %a -- ${from}; fi
${raw(heading('content'))}
if [ -f ${from} ] && [ -f ${path} ] && [ ! -L ${path} ] && cmp -s -- ${from} ${path}; then echo same; fi`,
    parse: output => {
      const result = destination.parse(section(output, 'path'))
      if (result.is !== 'present') return result
      const mode = section(output, 'mode')
      return {
        ...result,
        state: {
          ...result.state,
          ...(mode && { sourceMode: mode.padStart(4, '0') }),
          isCopy: section(output, 'content') === 'same',
        },
      }
    },
  }
}
