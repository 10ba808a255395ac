import { isUtf8 } from 'node:buffer'
import type { Change, Failure } from '../report/events.ts'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Absent, Present, Ref, Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { bytes, compare, isSecret, sha256 } from './content.ts'
import { followedPaths, followKeys, pathProbe } from './file.ts'
import { formatOwnerLike, obstaclesAt, partText, replacementWarnings, stateOf } from './file-part.ts'
import { adaptToHost, type FollowOption } from './host-defaults.ts'
import { completeIniEdit, EditError, findMisspelledSections } from './ini-edits.ts'
import { makePrivate } from './modes.ts'
import { checkMode, checkName, checkPath, ownerPair } from './names.ts'
import { heading, otherMountsKey, type PathState, section } from './path-state.ts'
import { findMissingPrerequisite, mayWriteTo, whyUnpredictable } from './prerequisites.ts'
import { makesSecretFile } from './private-files.ts'
import { adoptSecret, replaceFile, type WriteOptions, writesInPlace } from './replace-file.ts'
import { requireEffectOnSshd, sshdConfig } from './sshd-settings.ts'
import { applyEdit, changeOf, type Edit, isInsertion, refuseEarlierMatch, textOf } from './text-edits.ts'

export interface EditFileOptions extends FollowOption, WriteOptions {
  readonly path: string
  /** Applied in order: `{ line }`, `{ block }`, `{ section, key, value }`, `{ replace, with }` or `{ remove }`. */
  readonly edits: readonly Edit[]
  /** Needed to write characters beyond ASCII to a file that is not UTF-8. Unedited bytes are always kept. */
  readonly encoding?: 'latin1'
  /** Starts with an empty file if there is none. By default a missing file is an error. */
  readonly create?: boolean
  /** Default: unchanged; `0644` for a new file. A file that gets a `Secret` is private: `0600`. */
  readonly mode?: string
  /** `user`, `user:group` or numbers. Default: unchanged; `root` for a new file. */
  readonly owner?: string | number
  /** POSIX sh that must accept the edited `$file` before it replaces the old one: `sshd -t -f "$file"`. */
  readonly validate?: string
  /** Keeps the previous version as `PATH~`. */
  readonly backup?: boolean
  readonly after?: readonly Ref[]
}

type Found = Present<PathState> | Absent
type EditedFile = Resource<PathState> & { readonly editing: EditFileOptions }

const maxFileBytes = 1024 * 1024

/** File contents are kept outside the states, because states are recorded, and a file may hold secrets. */
const contents = new WeakMap<PathState, Buffer>()

/**
 * Changes lines of a file that a package or a person owns: text of at most 1 MiB. All edits of one path in a play
 * are written together, at the position of the first, and only if the file is still as it was read. Edits that would
 * change the file again on every run are refused, and so are lines of sshd_config that sshd would not use.
 */
export function editFile(options: EditFileOptions): Resource<PathState> {
  if (options.encoding !== undefined) checkName('supported encoding (latin1)', options.encoding, /^latin1$/)
  const edits = options.edits.map(edit => ('key' in edit ? completeIniEdit(edit, checkPath(options.path)) : edit))
  const resource = adaptToHost({ ...options, edits }, editedFile)
  if (options.path !== sshdConfig) return resource
  return requireEffectOnSshd(resource, edits, current => {
    const { text, problem } = planEdits({ ...options, edits }, current)
    return problem ? undefined : text
  })
}

function editedFile(options: EditFileOptions): Resource<PathState> {
  const { path, edits, create, mode, inPlace, after } = options
  const owner = options.owner === undefined ? undefined : ownerPair(options.owner)
  const attributes = { ...(mode !== undefined && { mode: checkMode(mode) }), ...(owner && { owner }) }
  // A file that does not exist has no lines to remove.
  const needsFile = create || edits.some(edit => isInsertion(edit) || 'replace' in edit)
  const hasSecret = () => edits.map(textOf).some(isSecret)
  const modeFor = (found = '0644'): string => mode ?? (hasSecret() ? makePrivate(found) : found)
  const resource: EditedFile = {
    kind: 'file',
    id: checkPath(path),
    ...(after && { after }),
    ...(options.backup && { hasBackup: true }),
    editing: options,
    probe: contentProbe(path, owner, followKeys(path, options.follow)),
    probeFor: () => contentProbe(path, owner, [...followKeys(path, options.follow), otherMountsKey]),
    wish: { edits: edits.map((edit, index) => changeOf(edit, index).attribute) },
    join: later => ('editing' in later ? joinEdits(options, (later as EditedFile).editing) : undefined),
    diff: current => {
      if (current.is === 'absent') return needsFile ? [...edits.map(changeOf), ...compare(attributes, {})] : []
      const found = { mode: current.state.mode, owner: owner ? formatOwnerLike(owner, current.state) : null }
      const desired = current.state.type === 'file' ? { mode: modeFor(found.mode), ...attributes } : attributes
      return [...planEdits(options, current).changes, ...compare(desired, found)]
    },
    unsure: (current, will) => {
      if (current.is === 'absent')
        return edits.every(isInsertion) ? undefined : whyUnpredictable(will, earlier => mayWriteTo(earlier, path))
      const isRecorded = current.state.type === 'file' && !contents.has(current.state)
      return isRecorded ? 'its text can be read once the host exists' : undefined
    },
    refuse: (current, will) => {
      const lacks =
        current.is === 'absent' && !create
          ? [{ kind: 'file', id: path }]
          : [...(current.lacks ?? []), ...obstaclesAt(path, stateOf(current), inPlace)]
      const { problem } = planEdits(options, current)
      return problem
        ? notEditable(path, problem)
        : findMissingPrerequisite(current.is === 'absent' && !create ? `Editing ${path}` : path, lacks, will)
    },
    warnings: (current, changes) => {
      if (changes.length === 0) return []
      const { text, problem } = planEdits(options, current)
      const hasKeys = !problem && edits.every(edit => 'key' in edit)
      return [
        ...(hasKeys ? findMisspelledSections(path, readText(options, current), text) : []),
        ...(writesInPlace(options, current) ? [] : replacementWarnings(path, stateOf(current))),
      ]
    },
    texts: current => {
      const { text, changes } = planEdits(options, current)
      const before = (current.is === 'present' && contents.get(current.state)) || ''
      const isPrivate = [before, text].some(content => makesSecretFile(path, content))
      const hidden = edits.map(textOf).find(value => typeof known(value) !== 'string')
      return changes
        .slice(0, 1)
        .map(({ attribute }) =>
          partText(
            attribute,
            { path, content: hidden ?? text, mode: modeFor(stateOf(current)?.mode), isPrivate },
            stateOf(current),
            options.showDiff,
          ),
        )
    },
    apply: async (on, current) => {
      const found = current.is === 'present' ? current.state : undefined
      const content = Buffer.from(edits.reduce(applyEdit, readText(options, current)), encodingOf(options, current))
      const part = {
        path,
        content,
        hasSecret: hasSecret(),
        mode: modeFor(found?.mode),
        owner: owner ?? found?.ids ?? 'root:root',
      }
      await replaceFile(on, part, {
        ...options,
        inPlace: writesInPlace(options, current),
        expected: found?.sha256 ?? null,
      })
    },
    adopt: async (writer, current) => (hasSecret() ? adoptSecret(path, writer, current) : undefined),
  }
  return resource
}

/** The edits of an `editFile`. Undefined for any other resource. */
export const editsOf = (resource: Ref): readonly Edit[] | undefined => (resource as Partial<EditedFile>).editing?.edits

/** Whether an `editFile` has a `remove` for this line. Undefined for any other resource. */
export const removesLine = (resource: Ref, line: string): boolean | undefined =>
  editsOf(resource)?.some(edit => 'remove' in edit && applyEdit(`${line}\n`, edit) === '')

/** Returns undefined if the two ask for different modes or owners. */
function joinEdits(first: EditFileOptions, second: EditFileOptions): Resource<PathState> | undefined {
  const valuesOf = <K extends keyof EditFileOptions>(option: K) => [
    ...new Set([first[option], second[option]].filter(value => value !== undefined)),
  ]
  if (valuesOf('mode').length > 1 || valuesOf('owner').length > 1) return undefined
  const validations = valuesOf('validate').map(script => `(\n${script}\n)`)
  return editFile({
    ...first,
    ...second,
    edits: [...first.edits, ...second.edits],
    after: [...(first.after ?? []), ...(second.after ?? [])],
    ...(validations.length > 1 && { validate: validations.join(' && ') }),
  })
}

interface EditPlan {
  readonly text: string
  readonly changes: readonly Change[]
  readonly problem?: string
}

const isLate = (edit: Edit): boolean => known(textOf(edit)) === undefined

function planEdits(options: EditFileOptions, current: Found): EditPlan {
  const { edits } = options
  try {
    let text = readText(options, current)
    const changes = edits.flatMap((edit, index) => {
      const previous = text
      refuseEarlierMatch(text, edit)
      if (!isLate(edit)) text = applyEdit(text, edit)
      return isLate(edit) || text !== previous ? changeOf(edit, index) : []
    })
    if (changes.length === 0) return { text, changes }
    // Also finds two edits that undo each other.
    const unstable = edits.findIndex(edit => !isLate(edit) && applyEdit(text, edit) !== text)
    if (unstable >= 0) throw new EditError(`edit ${unstable + 1} would change the result again on every run`)
    return { text, changes }
  } catch (error) {
    if (!(error instanceof EditError)) throw error
    return { text: '', changes: edits.map(changeOf), problem: error.message }
  }
}

/** Latin-1 has a character for every byte, so it keeps the text of any encoding that extends ASCII. */
function encodingOf({ encoding }: EditFileOptions, current: Found): 'latin1' | 'utf8' {
  const content = current.is === 'present' && contents.get(current.state)
  return encoding ?? (content && !isUtf8(content) ? 'latin1' : 'utf8')
}

function readText(options: EditFileOptions, current: Found): string {
  const target = stateOf(current)?.target
  if (target !== undefined)
    throw new EditError(
      `it is a link to ${target}, ${options.follow ? 'which does not exist' : 'and follow is not set'}`,
    )
  const content = current.is === 'present' ? contents.get(current.state) : Buffer.alloc(0)
  if (!content) throw new EditError('it is not a regular file')
  if (content.length > maxFileBytes) throw new EditError('it is larger than 1 MiB')
  if (content.includes(0)) throw new EditError('it is binary, or text in UTF-16')
  const encoding = encodingOf(options, current)
  if (encoding === 'latin1') checkCharacters(options)
  return content.toString(encoding)
}

function checkCharacters({ edits, encoding }: EditFileOptions): void {
  const texts = edits
    .filter(edit => !isLate(edit))
    .flatMap(edit => [
      bytes(textOf(edit)),
      ...Object.values(edit).filter(value => typeof value === 'string' || value instanceof RegExp),
    ])
  if (encoding && /[^\0-\xff]/.test(texts.join())) throw new EditError('an edit has a character that Latin-1 lacks')
  if (!encoding && /[^\0-\x7f]/.test(texts.join()))
    throw new EditError(
      "it is not UTF-8, and an edit has characters beyond ASCII; if it is Latin-1, set encoding: 'latin1'",
    )
}

const notEditable = (path: string, cause: string): Failure => ({
  code: 'edit-refused',
  message: `${path} cannot be edited`,
  cause,
  next: 'The file is unchanged. Correct the edits or the file, or declare its whole content with file().',
})

function contentProbe(path: string, owner: string | undefined, keys: readonly string[]): HostProbe<PathState> {
  const state = pathProbe(path, owner, keys)
  return {
    ...state,
    merge: 'file-content',
    script: keys => sh`${raw(heading('paths'))}
${raw(state.script(keys))}
for path in ${keys.filter(key => key.startsWith('/'))}; do
  printf '%s\n' "%% $path"
  skip=; [ ! -L "$path" ] || skip=yes
  for link in ${followedPaths(keys)}; do [ "$link" != "$path" ] || skip=; done
  if [ -f "$path" ] && [ -z "$skip" ]; then head -c ${maxFileBytes + 1} -- "$path" | base64 -w 0; echo; fi
done`,
    parse: output => {
      const result = state.parse(section(output, 'paths'))
      if (result.is !== 'present' || result.state.type !== 'file') return result
      const content = Buffer.from(section(output, path), 'base64')
      if (content.length <= maxFileBytes && sha256(content) !== result.state.sha256)
        throw new Error(`${path} changed while it was read`)
      contents.set(result.state, content)
      return result
    },
  }
}
