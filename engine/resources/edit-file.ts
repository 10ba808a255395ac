import { isUtf8 } from 'node:buffer'
import type { Change, Failure } from '../report/events.ts'
import { known } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Absent, Present, Ref, Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare, sha256 } from './content.ts'
import { pathProbe } from './file.ts'
import { ownerAs } from './file-part.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import { heading, type PathState, section } from './path-state.ts'
import { prerequisiteMissing, whyUnpredictable, writesAt } from './prerequisites.ts'
import { replaceFile } from './replace-file.ts'
import { applyEdit, changeOf, type Edit, EditError, isInsertion, textOf } from './text-edits.ts'

export interface EditFileOptions {
  readonly path: string
  /** Applied in order: `{ line }`, `{ block }`, `{ replace, with }` or `{ remove }`. */
  readonly edits: readonly Edit[]
  /** Starts with an empty file if there is none. By default a missing file is an error. */
  readonly create?: boolean
  /** Default: unchanged; `0644` for a new file. */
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

const largestFile = 1024 * 1024

/** Beside the states and not in them, because states are recorded, and a host's file may hold secrets. */
const contents = new WeakMap<PathState, Buffer>()

/**
 * Changes lines of a file that a package or a person owns: UTF-8 text of at most 1 MiB. All edits of one path in a play
 * are written together, at the position of the first, and only if the file is still as it was read. Edits that would
 * change the file again on every run are refused.
 */
export function editFile(options: EditFileOptions): Resource<PathState> {
  const { path, edits, create, mode, after } = options
  const owner = options.owner === undefined ? undefined : ownerPair(options.owner)
  const attributes = { ...(mode !== undefined && { mode: checkMode(mode) }), ...(owner && { owner }) }
  // A file that does not exist has no lines to remove.
  const needsFile = create || edits.some(edit => isInsertion(edit) || 'replace' in edit)
  const resource: EditedFile = {
    kind: 'file',
    id: checkPath(path),
    ...(after && { after }),
    editing: options,
    probe: contentProbe(path, owner),
    wish: { edits: edits.map((edit, index) => changeOf(edit, index).attribute) },
    join: later => ('editing' in later ? joinEdits(options, (later as EditedFile).editing) : undefined),
    diff: is => {
      if (is.is === 'absent') return needsFile ? [...edits.map(changeOf), ...compare(attributes, {})] : []
      const found = { mode: is.state.mode, owner: owner ? ownerAs(owner, is.state) : null }
      return [...planEdits(edits, is).changes, ...compare(attributes, found)]
    },
    unsure: (is, will) => {
      if (is.is === 'absent')
        return edits.every(isInsertion) ? undefined : whyUnpredictable(will, earlier => writesAt(earlier, path))
      const isRecorded = is.state.type === 'file' && !contents.has(is.state)
      return isRecorded ? 'its text can be read once the host exists' : undefined
    },
    refuse: (is, will) => {
      const lacks = is.is === 'absent' && !create ? [{ kind: 'file', id: path }] : is.lacks
      const { problem } = planEdits(edits, is)
      return problem ? notEditable(path, problem) : prerequisiteMissing(`Editing ${path}`, lacks, will)
    },
    texts: is => {
      const { before, text, changes } = planEdits(edits, is)
      const hidden = edits.map(textOf).find(value => typeof known(value) !== 'string')
      return changes.slice(0, 1).map(({ attribute }) => ({ attribute, name: path, before, after: hidden ?? text }))
    },
    apply: async (on, is) => {
      const found = is.is === 'present' ? is.state : undefined
      const content = edits.reduce(applyEdit, readText(is))
      const part = { path, content, mode: mode ?? found?.mode ?? '0644', owner: owner ?? found?.ids ?? 'root:root' }
      await replaceFile(on, part, { ...options, expected: found?.sha256 ?? null })
    },
  }
  return resource
}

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
  readonly before: string
  readonly text: string
  readonly changes: readonly Change[]
  readonly problem?: string
}

const isLate = (edit: Edit): boolean => known(textOf(edit)) === undefined

function planEdits(edits: readonly Edit[], is: Found): EditPlan {
  try {
    const before = readText(is)
    let text = before
    const changes = edits.flatMap((edit, index) => {
      const previous = text
      if (!isLate(edit)) text = applyEdit(text, edit)
      return isLate(edit) || text !== previous ? changeOf(edit, index) : []
    })
    if (changes.length === 0) return { before, text, changes }
    // Also finds two edits that undo each other.
    const unstable = edits.findIndex(edit => !isLate(edit) && applyEdit(text, edit) !== text)
    if (unstable >= 0) throw new EditError(`edit ${unstable + 1} would change the result again on every run`)
    return { before, text, changes }
  } catch (error) {
    if (!(error instanceof EditError)) throw error
    return { before: '', text: '', changes: edits.map(changeOf), problem: error.message }
  }
}

function readText(is: Found): string {
  if (is.is === 'absent') return ''
  if (is.state.type === 'symlink') throw new EditError(`it is a link: edit its target, ${is.state.target}`)
  const content = contents.get(is.state)
  if (!content) throw new EditError('it is not a regular file')
  if (content.length > largestFile) throw new EditError('it is larger than 1 MiB')
  if (!isUtf8(content) || content.includes(0)) throw new EditError('it is not UTF-8 text')
  return content.toString()
}

const notEditable = (path: string, cause: string): Failure => ({
  code: 'edit-refused',
  message: `${path} cannot be edited`,
  cause,
  next: 'The file is unchanged. Correct the edits or the file, or declare its whole content with file().',
})

function contentProbe(path: string, owner: string | undefined): HostProbe<PathState> {
  const state = pathProbe(path, owner)
  return {
    ...state,
    merge: 'file-content',
    script: keys => sh`${raw(heading('paths'))}
${raw(state.script(keys))}
for path in ${keys.filter(key => key.startsWith('/'))}; do
  printf '%s\n' "%% $path"
  if [ -f "$path" ] && [ ! -L "$path" ]; then head -c ${largestFile + 1} -- "$path" | base64 -w 0; echo; fi
done`,
    parse: output => {
      const answer = state.parse(section(output, 'paths'))
      if (answer.is !== 'present' || answer.state.type !== 'file') return answer
      const content = Buffer.from(section(output, path), 'base64')
      if (content.length <= largestFile && sha256(content) !== answer.state.sha256)
        throw new Error(`${path} changed while it was read`)
      contents.set(answer.state, content)
      return answer
    },
  }
}
