/** The part of `folder` that removes what its source does not have. */
import { dirname } from 'node:path/posix'
import type { Change } from '../report/events.ts'
import { counted } from '../report/text.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type AnyResource, absent, type Declarer, present, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { unescapeMount } from './path-state.ts'
import { findMissingPrerequisite, isWithin, withPrerequisites } from './prerequisites.ts'

/** Paths within the folder, each before its parent. They are Latin-1 strings, because a name need not be UTF-8. */
type Extras = readonly string[]

const toBytes = (name: string): string => Buffer.from(name).toString('latin1')
const toText = (name: string): string => Buffer.from(name, 'latin1').toString()

/** The probes of the directories that `folder` copies. One that a role declares itself keeps its content. */
export const copiedDirectories = new WeakSet<object>()

/** The paths that a resource may stand for on its host. The id of an archive is `PATH (NAME)`. */
export const pathsOf = ({ id, creates }: AnyResource): readonly string[] =>
  creates ? [creates] : [id.replace(/ \(.*\)$/, ''), id]

/** `copied` has the absolute paths of all that the source has. */
export function folderPruned(path: string, copied: readonly string[], keep: readonly string[]): Resource<Extras> {
  if (dirname(path) === '/') throw new TypeError(`folder: ${path} is a top-level directory, which is never pruned`)
  const patterns = keep.map(checkPattern)
  const namesBelow = (top: string, paths: readonly string[]) =>
    paths.flatMap(other => (other.startsWith(`${top}/`) ? toBytes(other.slice(top.length + 1)) : []))
  const copies = new Set(copied)
  const wanted = new Set(namesBelow(path, copied))

  function parse(output: string, declarer: Declarer | undefined): Extras {
    const [listing = '', real = path, ...mounts] = output.split('\n')
    const entries = Buffer.from(listing, 'base64').toString('latin1').split('\0')
    if (entries.pop() !== 'end') throw new Error(`${path} could not be listed completely`)
    const marked = (mark: string) => entries.flatMap(entry => (entry.startsWith(mark) ? entry.slice(1) : []))
    const extras = marked('-').filter(name => !wanted.has(name))
    if (extras.length === 0) return []
    const declared = declarer?.listAll().map(({ resource }) => resource) ?? []
    const isCopy = ({ id, kind, probe }: AnyResource) =>
      copies.has(id) && (kind === 'file' || copiedDirectories.has(probe))
    const kept = [
      ...marked('+'),
      ...namesBelow(real, mounts.map(unescapeMount)),
      ...namesBelow(path, declared.filter(resource => !isCopy(resource)).flatMap(pathsOf)),
    ]
    const isKept = (name: string) => kept.some(other => isWithin(name, other) || isWithin(other, name))
    return extras
      .filter(name => !isKept(name))
      .sort()
      .reverse()
  }

  const probeFor = (declarer?: Declarer): HostProbe<Extras> =>
    withPrerequisites(
      {
        of: 'host',
        keys: [],
        timeoutSeconds: 300,
        script: () => listScript(path, patterns),
        parse: output => (output === '' ? absent : present(parse(output, declarer))),
      },
      [`trusted-path ${path}`, `writable ${path}`],
    )

  return {
    kind: 'folder-pruned',
    id: path,
    probe: probeFor(),
    probeFor,
    prunes: other =>
      isWithin(other, path) &&
      !copies.has(other) &&
      !patterns.some(pattern => covers(pattern, `.${other.slice(path.length)}`)),
    diff: current => (current.is === 'present' ? describeRemovals(path, current.state) : []),
    refuse: (current, will) => findMissingPrerequisite(path, current.lacks, will),
    adviseOn: () => `Something else writes into ${path}. List its files in the option keep.`,
    async apply(on, current) {
      const stdin = Buffer.from(current.is === 'present' ? current.state.join('\0') : '', 'latin1')
      // A list that a lost connection has cut off may end in the name of another file.
      const script = sh`list=$(base64 -w 0); [ \${#list} = ${stdin.toString('base64').length} ]
cd ${path}; echo "$list" | base64 -d | xargs -0r rm -df --`
      await on.run(script, { what: `prune ${path}`, stdin, timeoutSeconds: 1800 })
    },
  }
}

/** Whether a pattern of `find -path` matches a name, or a folder above it. */
const covers = (pattern: string, name: string): boolean =>
  new RegExp(`^${pattern.replace(/[.+^${}()|\]]/g, '\\$&').replaceAll('*', '.*')}(/|$)`).test(name)

function checkPattern(pattern: string): string {
  const name = typeof pattern === 'string' ? pattern.replace(/^\.\/|\/$/g, '') : ''
  if (name.split('/').some(part => ['', '.', '..'].includes(part)))
    throw new TypeError(`folder: keep takes paths within the folder, such as 'uploads', not ${JSON.stringify(pattern)}`)
  return `./${name.replace(/[\\[?]/g, '\\$&')}`
}

/** Prints the entries, with `+` before those to keep; then the folder's real path, and all mount points. */
function listScript(path: string, patterns: readonly string[]): string {
  const kept = patterns.flatMap(pattern => ['-path', pattern, '-prune', '-printf', '+%P\\0', '-o'])
  return sh`[ -d ${path} ] && [ ! -L ${path} ] || exit 0
cd ${path} || exit
{ find . -mindepth 1 -xdev ${kept} -printf '-%P\0' && printf end; } | base64 -w 0
echo; pwd -P; cut -d ' ' -f 5 /proc/self/mountinfo`
}

function describeRemovals(path: string, extras: Extras): readonly Change[] {
  const detail = counted(extras.length, 'path')
  const loses = [{ what: `what ${path} has beyond its source`, detail, consent: 'given' }] as const
  return extras.map((name, index) => ({
    attribute: toText(name),
    before: 'present',
    after: null,
    deletes: true,
    ...(index === 0 && { loses }),
  }))
}
