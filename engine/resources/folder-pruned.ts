/** The part of `folder` that removes what its source does not have. */
import { dirname } from 'node:path/posix'
import type { Change, Failure } from '../report/events.ts'
import { counted } from '../report/text.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type Absent,
  type AnyResource,
  absent,
  type Declarer,
  type Present,
  present,
  type Ref,
  type Resource,
} from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { stateOf } from './file-part.ts'
import type { Adapt, Entry } from './folder-content.ts'
import { covers, malformedAdvice, type Pattern, withParents } from './folder-patterns.ts'
import { type PathState, unescapeMount } from './path-state.ts'
import { findMissingPrerequisite, isWithin, withPrerequisites } from './prerequisites.ts'

/** Names are paths within the folder. They are Latin-1 strings, because a name need not be UTF-8. */
const toBytes = (name: string): string => (/[^\0-\x7f]/.test(name) ? Buffer.from(name).toString('latin1') : name)
const toText = (name: string): string => Buffer.from(name, 'latin1').toString()

const namesBelow = (top: string, paths: readonly string[]): readonly string[] =>
  paths.flatMap(other => (other.startsWith(`${top}/`) ? toBytes(other.slice(top.length + 1)) : []))

interface Folder {
  readonly path: string
  /** The kind of each resource that copies a path of the source, by name. */
  readonly source: ReadonlyMap<string, string>
  readonly patterns: readonly Pattern[]
  /** `path` may be a link to the directory. */
  readonly follow: boolean
}

interface Listing {
  /** The folder's path without links. */
  readonly real: string
  /** The type of each entry on the host by name, as `find` prints it: `f`, `d`, `l`. */
  readonly types: ReadonlyMap<string, string>
  readonly mounts: readonly string[]
}

type Removals = {
  /** Each comes before its parent. */
  readonly names: readonly string[]
  /** One of them that must stay. */
  readonly kept: string | null
  /** A malformed pattern that matches nothing, so what it should keep is unknown. */
  readonly malformed: string | null
  /** The top-level directory that the folder is a link to. */
  readonly topLevel?: string
}

/** The probes of the directories that `folder` copies. One that a role declares itself keeps its content. */
export const copiedDirectories = new WeakSet<object>()

/** The paths that a resource may stand for on its host. The id of an archive is `PATH (NAME)`. */
export const pathsOf = ({ id, creates, hasBackup }: AnyResource): readonly string[] =>
  creates ? [creates] : [id.replace(/ \(.*\)$/, ''), id, ...(hasBackup ? [`${id}~`] : [])]

/**
 * Adds two removals to the folder's content. A file in the place of a directory, or the reverse, must go before the
 * copies. All else goes after them, because the old version may still be using it.
 */
export function withPruning(
  { path, patterns, follow }: Omit<Folder, 'source'>,
  content: readonly Entry[],
  toResources: (adapt: Adapt) => readonly AnyResource[],
): AnyResource[] {
  if (dirname(path) === '/') throw new TypeError(`folder: ${path} is a top-level directory, which is never pruned`)
  const nameOf = (other: string) => other.slice(path.length + 1)
  const source = new Map(content.map(({ ref: { id, kind } }) => [toBytes(nameOf(id)), kind]))
  // An earlier package or command may add files, but hardly a conflict.
  const conflicts = { ...removal({ path, source, patterns, follow }, 'conflicts'), unsure: () => undefined }
  const extras: Resource<Removals> = {
    ...removal({ path, source, patterns, follow }, 'extras'),
    prunes: other =>
      other !== path &&
      isWithin(other, path) &&
      !source.has(toBytes(nameOf(other))) &&
      !covers(patterns, nameOf(other)),
  }
  return [conflicts, ...toResources(copy => afterRemoval(copy, conflicts)), extras]
}

/** A link in the place of a directory is no conflict to resolve: someone has moved that data on purpose. */
const isConflict = (kind: string | undefined, type: string | undefined): boolean =>
  (kind === 'directory' && type === 'f') || (kind === 'file' && type === 'd')

/** In check mode, a copy still finds the path that `conflicts` would have removed. */
function afterRemoval(copy: Resource<PathState>, conflicts: Ref): Resource<PathState> {
  const isReplaced = (current: Present<PathState> | Absent) => isConflict(copy.kind, stateOf(current)?.type[0])
  return {
    ...copy,
    refuse: (current, will) =>
      isReplaced(current) && will.change(conflicts) ? undefined : copy.refuse?.(current, will),
    warnings(current, changes) {
      return copy.warnings?.call(this, isReplaced(current) ? absent : current, changes) ?? []
    },
  }
}

type Part = 'conflicts' | 'extras'

function removal(folder: Folder, part: Part): Resource<Removals> {
  const { path } = folder
  const script = listScript(folder)
  const probeFor = (declarer?: Declarer): HostProbe<Removals> => ({
    ...withPrerequisites(
      {
        of: 'host',
        keys: [],
        timeoutSeconds: 300,
        script: () => script,
        parse: output => (output ? present(findRemovals(folder, part, parseListing(path, output), declarer)) : absent),
      },
      [`trusted-path ${path}`, `writable ${path}`],
    ),
    // Both parts read one listing.
    merge: script,
  })
  return {
    kind: 'folder-pruned',
    folder: path,
    id: part === 'extras' ? path : `${path} (replaced paths)`,
    probe: probeFor(),
    probeFor,
    diff: current => {
      const { names = [], malformed } = stateOf(current) ?? {}
      // Refused before the copies, which could replace what the pattern should keep.
      if (malformed && part === 'conflicts') return [{ attribute: 'keep', before: malformed, after: 'a valid pattern' }]
      return describeRemovals(path, part, names)
    },
    refuse: (current, will) =>
      findBlocker(path, stateOf(current)) ?? findMissingPrerequisite(path, current.lacks, will),
    adviseOn: () => `Something else writes into ${path}. List its files in the option keep.`,
    async apply(on, current) {
      const stdin = Buffer.from(stateOf(current)?.names.join('\0') ?? '', 'latin1')
      // A list that a lost connection has cut off may end in the name of another file.
      const remove = sh`list=$(base64 -w 0); [ \${#list} = ${stdin.toString('base64').length} ]
cd ${path}; echo "$list" | base64 -d | xargs -0r rm -df --`
      await on.run(remove, { what: `prune ${path}`, stdin, timeoutSeconds: 1800 })
    },
  }
}

/** Prints the entries, each after its type; then the folder's real path, and all mount points. */
function listScript({ path, patterns, follow }: Folder): string {
  // A kept folder may be huge, so its content is not listed.
  const skips = patterns.flatMap(({ forFind }) => ['-path', forFind, '-prune', '-o'])
  return sh`[ -d ${path} ] && ${raw(follow ? 'true' : sh`[ ! -L ${path} ]`)} || exit 0
cd ${path} || exit
{ find . -mindepth 1 -xdev -printf '%y%P\0' '(' ${skips} -true ')' && printf end; } | base64 -w 0
echo; pwd -P; cut -d ' ' -f 5 /proc/self/mountinfo`
}

function parseListing(path: string, output: string): Listing {
  const [listing = '', real = path, ...mounts] = output.split('\n')
  const entries = Buffer.from(listing, 'base64').toString('latin1').split('\0')
  if (entries.pop() !== 'end') throw new Error(`${path} could not be listed completely`)
  return {
    real,
    types: new Map(entries.map(entry => [entry.slice(1), entry.charAt(0)])),
    mounts: namesBelow(real, mounts.map(unescapeMount)),
  }
}

function findRemovals(folder: Folder, part: Part, { real, types, mounts }: Listing, declarer?: Declarer): Removals {
  const { source, patterns } = folder
  const all = [...types.keys()]
  const foreign = all.filter(name => !source.has(name) || isConflict(source.get(name), types.get(name)))
  const conflicts = new Set(foreign.filter(name => source.has(name)))
  const candidates = foreign
    .filter(name => part === (isBelowAny(name, conflicts) ? 'conflicts' : 'extras'))
    .sort()
    .reverse()
  const matched = new Set(candidates.filter(name => covers(patterns, toText(name))))
  const declared = matched.size < candidates.length ? listDeclared(folder, real, declarer) : []
  const kept = new Set([...matched, ...mounts, ...declared])
  const isUnused = ({ matches }: Pattern) => ![...all, ...source.keys()].some(name => matches(toText(name)))
  const malformed = patterns.find(pattern => pattern.isMalformed && isUnused(pattern))?.text ?? null
  const blockers = { malformed, ...(folder.follow && dirname(real) === '/' && { topLevel: real }) }
  if (part === 'conflicts')
    return { names: candidates, kept: candidates.find(name => isBelowAny(name, kept)) ?? null, ...blockers }
  const parents = new Set([...kept].flatMap(withParents))
  return { names: candidates.filter(name => !parents.has(name) && !isBelowAny(name, kept)), kept: null, ...blockers }
}

/** A name counts as below itself. */
const isBelowAny = (name: string, tops: ReadonlySet<string>): boolean => withParents(name).some(top => tops.has(top))

/** The names that the playbook's other resources declare. Slow. */
function listDeclared({ path, source }: Folder, real: string, declarer: Declarer | undefined): readonly string[] {
  const isCopy = ({ id, kind, probe, hasBackup }: AnyResource) =>
    namesBelow(path, [id]).some(name => source.has(name)) &&
    (kind === 'file' ? !hasBackup : copiedDirectories.has(probe))
  const declared = declarer?.listAll().map(({ resource }) => resource) ?? []
  const isForeign = (name: string): boolean => !source.has(name)
  const paths = declared.flatMap(resource => {
    if (!resource.parts) return isCopy(resource) ? [] : pathsOf(resource)
    return [...resource.parts.refs.keys()].filter(id => namesBelow(path, [id]).every(isForeign))
  })
  return [...new Set([path, real])].flatMap(top => namesBelow(top, paths))
}

function findBlocker(path: string, removals: Removals | null): Failure | undefined {
  if (removals?.malformed)
    return {
      code: 'playbook-invalid',
      message: `Nothing in ${path} is replaced or removed, because the pattern ${removals.malformed} of keep is malformed`,
      next: malformedAdvice,
    }
  if (removals?.topLevel)
    return {
      code: 'playbook-invalid',
      message: `${path} leads to the top-level directory ${removals.topLevel}, which is never pruned`,
      next: 'Check the link on the host, or leave out prune.',
    }
  if (!removals?.kept) return undefined
  return {
    code: 'path-occupied',
    message: `${path}/${toText(removals.kept)} is in the way of the source, but prune must keep it`,
    cause: 'the source has a file where the host has a directory, or the reverse',
    next: 'Move it away on the host, or name the path of the source in the option exclude.',
  }
}

function describeRemovals(path: string, part: Part, names: readonly string[]): readonly Change[] {
  const what = `what ${path} has ${part === 'extras' ? 'beyond' : 'in the way of'} its source`
  const loses = [{ what, detail: counted(names.length, 'path'), consent: 'given' }] as const
  return names.map((name, index) => ({
    attribute: toText(name),
    before: 'present',
    after: null,
    deletes: true,
    ...(index === 0 && { loses }),
  }))
}
