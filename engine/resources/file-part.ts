import type { UploadFile, UploadSource } from '../connection/connection.ts'
import type { Change, Failure } from '../report/events.ts'
import type { HostWriter } from '../resource/host.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type Absent,
  absent,
  maxDiffBytes,
  type Present,
  present,
  type Ref,
  type Resource,
  type TextPart,
  type TextState,
  toDisplayText,
  type WillChange,
} from '../resource/resource.ts'
import { Secret } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import { bytes, type Content, compare, digest, isSecret, removal, withoutHashes } from './content.ts'
import { isWorldReadable } from './modes.ts'
import { type PathState, readPath, section } from './path-state.ts'
import { findMissingPrerequisite } from './prerequisites.ts'

/** A file as part of a resource: all of it, or the part that makes a live setting persistent. */
export interface FilePart {
  readonly path: string
  readonly content: Content
  /** For content that is not kept in memory, and is no secret. */
  readonly source?: UploadSource
  readonly mode: string
  /** `user:group`. */
  readonly owner: string
  /** The content is not a `Secret`, but contains one. */
  readonly hasSecret?: boolean
  /** It is a secret file, or its source is not world-readable, so no report shows its text or its hash. */
  readonly isPrivate?: boolean
}

export const holdsSecret = (part: Pick<FilePart, 'content' | 'source' | 'hasSecret'>): boolean =>
  part.hasSecret || (!part.source && isSecret(part.content))

export const rootFile = (path: string, content: Content, mode?: string): FilePart => ({
  path,
  content,
  owner: 'root:root',
  // On demand: late content may turn out to be a secret.
  get mode() {
    return mode ?? (isSecret(content) ? '0600' : '0644')
  },
})

/** Returns the current owner in the notation of the desired one: numeric where `desired` is numeric. */
export function formatOwnerLike(desired: string, found: PathState): string {
  if (desired === found.names && !/(^|:)\d/.test(desired)) return desired
  const [names, ids] = [found.names.split(':'), found.ids.split(':')]
  return desired
    .split(':')
    .map((part, index) => (/^\d+$/.test(part) ? ids : names)[index])
    .join(':')
}

/** Returns a file's attributes for `compare`, with its owner in the notation of `owner`. */
export const attributesOf = (found: PathState, owner: string) => ({
  content: found.sha256 ?? null,
  mode: found.mode,
  owner: formatOwnerLike(owner, found),
})

/** Returns changes of content, mode and owner, and of the type if the path is not a file. */
export function fileChanges(part: FilePart, found: PathState | null): readonly Change[] {
  const content = part.source ? `sha256:${part.source.sha256}` : digest(part.content)
  const desired = { content, mode: part.mode, owner: part.owner }
  // The usual case, which a large folder meets tens of thousands of times.
  if (
    found &&
    found.sha256 === content &&
    found.mode === part.mode &&
    formatOwnerLike(part.owner, found) === part.owner
  )
    return []
  const changes =
    found && found.type !== 'file'
      ? compare({ type: 'file', ...desired }, { type: found.type })
      : compare(desired, found ? attributesOf(found, part.owner) : {})
  return found?.secret || part.isPrivate || holdsSecret(part) ? withoutHashes(changes) : changes
}

/**
 * Returns the file's changes as attributes of a larger resource: its content, and type, mode and owner only if the file
 * exists.
 */
export function partChanges(name: string, part: FilePart, found: PathState | null): readonly Change[] {
  const changes = fileChanges(part, found)
  const reported = found ? changes : changes.filter(change => change.attribute === 'content')
  return reported.map(change => ({
    ...change,
    attribute: change.attribute === 'content' ? name : `${name} ${change.attribute}`,
  }))
}

/** Converts the file to an upload. */
export const uploadOf = (part: FilePart): UploadFile => ({
  path: part.path,
  // On demand: most uploads are only considered for a bundle.
  get content() {
    return part.source ?? bytes(part.content)
  },
  mode: part.mode,
  owner: part.owner,
  ...(holdsSecret(part) && { isSecret: true }),
})

/** Writes the file. A symbolic link at its path is replaced; a directory must have been refused before. */
export const putFile = (on: HostWriter, part: FilePart): Promise<void> => on.upload(uploadOf(part))

/** Options for `run`: writes the file before the script if it differs. */
export const withFile = (part: FilePart | undefined, found: PathState | null): { readonly file?: UploadFile } =>
  part && fileChanges(part, found).length > 0 ? { file: uploadOf(part) } : {}

/** Describes a file's text as one attribute of its resource. */
export function partText(
  attribute: string,
  part: Pick<FilePart, 'path' | 'content' | 'source'> & Partial<FilePart>,
  found: PathState | null,
  showPrivate = false,
): TextPart {
  const before = found?.type === 'file' ? fileTextProbe(part.path, showPrivate) : null
  const common = { attribute, name: part.path, before }
  if (found?.secret) return { ...common, after: earlierSecret }
  const isPrivate = part.isPrivate || (part.mode !== undefined && !isWorldReadable(part.mode))
  if (isPrivate && !showPrivate && !holdsSecret(part))
    return { ...common, before: null, after: '', hidden: privateFile }
  const size = part.source?.size ?? 0
  return size > maxDiffBytes ? { ...common, after: '', size } : { ...common, after: part.content }
}

const earlierSecret = new Secret('')
const privateFile = 'a private file'

/**
 * Reads the content of a regular file in base64, because the shell keeps neither NUL bytes nor trailing newlines. It is
 * hidden if the mode of the file, or of a folder above it, keeps other users out.
 */
export const fileTextProbe = (path: string, showPrivate = false): HostProbe<TextState> => ({
  of: 'host',
  merge: 'file-text',
  keys: [path],
  script: paths => sh`
for path in ${paths}; do
  [ -f "$path" ] || { printf '%s\n' "- $path"; continue; }
  size=$(stat -Lc %s -- "$path") && real=$(realpath -- "$path") || exit
  printf '%s\n' "= $path" "$size"
  set --; while [ -n "$real" ]; do set -- "$@" "$real"; real=\${real%/*}; done
  stat --printf '%a ' -- "$@" && echo || exit
  if [ "$size" -le ${maxDiffBytes} ]; then base64 -w 0 -- "$path" || exit; fi
  echo
done`,
  parse: output => {
    const lines = output.split('\n')
    if (lines.includes(`- ${path}`)) return absent
    const at = lines.indexOf(`= ${path}`)
    if (at < 0) throw new Error(`the probe output does not mention ${path}`)
    const [size, modes = '', content = ''] = lines.slice(at + 1, at + 4)
    const isPublic = /^\d*[4-7]( \d*[1357])* $/.test(modes)
    if (!isPublic && !showPrivate) return present({ hidden: privateFile })
    return present(toDisplayText(Buffer.from(content, 'base64'), Number(size)))
  },
})

/**
 * Returns why a path cannot be written: an existing directory, or something else of the wrong type. A file or a link
 * replaces anything except a directory; a directory replaces nothing.
 */
export function findTypeConflict(
  path: string,
  desired: 'file' | 'link' | 'directory',
  found: PathState | null,
): Failure | undefined {
  if (!found || (desired === 'directory') === (found.type === 'directory')) return undefined
  const actual = { file: 'file', directory: 'directory', symlink: 'symbolic link', other: 'pipe, socket or device' }[
    found.type
  ]
  return {
    code: 'path-occupied',
    message: `${path} must be a ${desired}, but is a ${actual}`,
    next:
      found.type === 'symlink'
        ? `It points to ${found.target}. Use that as the path, or pass follow: true to directory() or folder().`
        : 'Check its content; if it is not needed, remove it and run again.',
  }
}

export const stateOf = <S>(current: Present<S> | Absent): S | null => (current.is === 'present' ? current.state : null)

/** Returns the obstacles that prevent root from replacing or removing a path, as missing prerequisites. */
export const obstaclesAt = (path: string, found: PathState | null, inPlace = false): readonly Ref[] => [
  ...(found?.readOnly ? [{ kind: 'writable', id: path }] : []),
  ...(found?.mountPoint && !inPlace ? [{ kind: 'unmounted', id: path }] : []),
]

/** Returns why the file at `path` cannot be written or removed. */
export const findFileBlocker = (
  path: string,
  current: Present<PathState> | Absent,
  will: WillChange,
  inPlace = false,
): Failure | undefined =>
  findTypeConflict(path, 'file', stateOf(current)) ??
  findMissingPrerequisite(path, [...(current.lacks ?? []), ...obstaclesAt(path, stateOf(current), inPlace)], will)

/** Warns of what a file loses when a new one replaces it. */
export function replacementWarnings(path: string, found: PathState | null): readonly string[] {
  return [
    found?.links && `${path} has ${found.links} hard links; the others keep the old version.`,
    found?.flags && `${path} loses its chattr flags (${found.flags}).`,
  ].flatMap(loss => (loss ? `${loss} file and editFile avoid that with inPlace: true.` : []))
}

type WithFile = Present<{ readonly file: PathState | null }> | Absent

/** The state of a part that exists and will be replaced. */
function replacedBy(part: FilePart, current: WithFile): PathState | null {
  const found = stateOf(current)?.file
  return found && fileChanges(part, found).length > 0 ? found : null
}

/** `refuse` for a resource that has a file as one of its parts. */
export const partBlocker =
  (part: FilePart) =>
  (current: WithFile, will: WillChange): Failure | undefined => {
    const found = replacedBy(part, current)
    if (!found) return undefined
    return findFileBlocker(part.path, present(found), will) ?? findBindMount(part.path, found)
  }

const findBindMount = (path: string, { mountedAt }: PathState): Failure | undefined =>
  mountedAt === undefined
    ? undefined
    : {
        code: 'path-mounted',
        message: `${path} is bind-mounted at ${mountedAt}, which would keep the old version`,
        next: `Unmount ${mountedAt}, or mount the folder instead of the file.`,
      }

/** `warnings` for a resource that has a file as one of its parts. */
export const partWarnings =
  (part: FilePart) =>
  (current: WithFile): readonly string[] =>
    replacementWarnings(part.path, replacedBy(part, current))

/** `refuse` for a resource that removes its file. */
export const removalBlocker =
  (path: string) =>
  (current: WithFile, will: WillChange): Failure | undefined =>
    findMissingPrerequisite(path, obstaclesAt(path, stateOf(current)?.file ?? null), will)

interface BootFile<S> {
  readonly kind: string
  readonly id: string
  /** The resource kind's probe script. It gets only `path` as its key, so it reads only the file. */
  readonly script: (keys: readonly string[]) => string
  readonly path: string
  /** A second file that is removed with it. */
  readonly alsoRemoves?: string
  readonly state: (file: PathState | null) => S
}

/** Removes a file with boot settings. Current settings stay until the next boot. */
export function bootFileAbsent<S extends { readonly file: PathState | null }>({
  kind,
  id,
  script,
  path,
  alsoRemoves,
  state,
}: BootFile<S>): Resource<S> {
  return {
    kind,
    id,
    probe: {
      of: 'host',
      merge: kind,
      keys: [path],
      script,
      parse: output => present(state(readPath(section(output, 'files'), path))),
    },
    diff: current => (current.is === 'present' && current.state.file ? removal() : []),
    refuse: removalBlocker(path),
    apply: async on => {
      await on.run(sh`rm -f -- ${[path, ...(alsoRemoves ? [alsoRemoves] : [])]}`, { what: `remove ${path}` })
    },
  }
}
