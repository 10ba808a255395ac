/**
 * A volume that starts as a copy of files on this machine, and gets their later edits. A record on the node says what was
 * sent last. It tells an edit on this machine from what a container has written, which stays.
 */
import { basename, dirname } from 'node:path/posix'
import type { Change, Loss } from '../../engine/report/events.ts'
import { truncateList } from '../../engine/report/text.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { absent, present, type Resource } from '../../engine/resource/resource.ts'
import { compare } from '../../engine/resources/content.ts'
import { isWithin } from '../../engine/resources/prerequisites.ts'
import { sh } from '../../engine/shell/sh.ts'
import { showPath } from '../../kube/manifest/read/parsed.ts'
import type { FilledFolder } from '../../kube/systems/app-ports.ts'
import {
  bytesOf,
  contentOf,
  listSource,
  packFiles,
  type Source,
  type SourceFile,
  showName,
  stampOf,
  versionOf,
} from './source-files.ts'

/** By name. Its hashes are kept out of the probes' results, which are recorded. */
type Sent = ReadonlyMap<string, { readonly stamp: string; readonly content: string; readonly isProgram: boolean }>

const timeoutSeconds = 3600

/** Beside the volume: containers do not see it, and a backup saves both. Its first line is the source's version. */
const recordOf = (path: string): string => `${dirname(path)}/.${basename(path)}.sent`

const toBase64 = (names: readonly string[]): string =>
  bytesOf(names.map(name => `${name}\0`).join('')).toString('base64')

export function filledFolder(folder: FilledFolder): Resource<true> {
  const { path, from, isSynced } = folder
  const record = recordOf(path)
  let listed: Source | undefined
  const source = (): Source => (listed ??= listSource(from))
  /** Undefined while nothing was edited. Earlier releases left no record, which makes it null. */
  let sent: Sent | null | undefined
  return {
    kind: 'directory',
    id: path,
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`
[ -e ${path} ] || [ -L ${path} ] || exit 0
if [ ! -s ${record} ]; then echo unrecorded
elif [ "$(head -n 1 ${record})" = ${isSynced ? versionOf(source()) : ''} ]; then echo current
else tail -n 1 ${record}; fi`,
      parse(output) {
        if (output === '') return absent
        if (output === 'current' || !isSynced) sent = undefined
        else sent = output === 'unrecorded' ? null : new Map(JSON.parse(output))
        return present(true)
      },
    },
    diff: current =>
      current.is === 'absent'
        ? compare({ type: 'directory', mode: '0777', ...(source().files.length > 0 && { from: showPath(from) }) }, {})
        : [],
    warnings(current) {
      const names = current.is === 'absent' || sent !== undefined ? source().unreadable.map(showName) : []
      return names.length > 0 ? [`Not copied from ${showPath(from)}, as you cannot read them: ${listNames(names)}`] : []
    },
    expand: current =>
      current.is === 'present' && sent !== undefined && hasFiles(source()) ? [editsSent(folder, source(), sent)] : [],
    // It gets its name only when it is complete, so an interrupted upload starts again.
    async apply(on) {
      const what = `fill ${path}`
      const staged = await stage(on, path, source().files, what)
      if (isSynced) await writeRecord(on, path, source(), describe(source(), new Map()))
      await on.run(sh`mv -T ${staged} ${path}`, { what })
    },
  }
}

/** Prints something if the volume lacks edits that were made on this machine. */
export const pendingEditsScript = ({ path, from }: FilledFolder): string =>
  sh`[ ! -s ${recordOf(path)} ] || [ "$(head -n 1 ${recordOf(path)})" = ${versionOf(listSource(from))} ] || echo pending`

const listNames = (names: readonly string[]): string => truncateList(names, 5).join(', ')

/** A clone to which Git gave no data has not deleted any. */
const hasFiles = ({ files }: Source): boolean => files.some(({ stats }) => !stats.isDirectory())

/** Reads only the files that have changed since `before`. One that cannot be read counts as unchanged. */
function describe({ files, unreadable }: Source, before: Sent): Sent {
  const hidden = [...before].filter(([name]) => unreadable.some(folder => isWithin(name, folder)))
  const entries = files.map(file => {
    const [stamp, old] = [stampOf(file), before.get(file.name)]
    const isProgram = file.stats.isFile() && (file.stats.mode & 0o111) !== 0
    return [file.name, old?.stamp === stamp ? old : { stamp, content: contentOf(file), isProgram }] as const
  })
  return new Map([...hidden, ...entries])
}

async function stage(on: HostWriter, path: string, files: readonly SourceFile[], what: string): Promise<string> {
  const staged = `${dirname(path)}/.partial`
  on.waiting(what, timeoutSeconds)
  // The parent keeps the host's other users away from the volumes.
  const script = sh`install -d -m 0700 ${dirname(path)}; rm -rf ${staged}; mkdir -m 0777 ${staged}; umask 0
tar -x --no-same-owner -C ${staged}; sync -f ${staged}`
  await on.run(script, { what, stdin: () => packFiles(files), timeoutSeconds })
  return staged
}

const writeRecord = (on: HostWriter, path: string, source: Source, sent: Sent): Promise<void> =>
  on.upload({
    path: recordOf(path),
    content: `${versionOf(source)}\n${JSON.stringify([...sent])}\n`,
    owner: 'root:root',
    mode: '0600',
  })

/** What the edits mean for the volume. */
type Edits = {
  readonly written: readonly string[]
  /** Those that are deleted, or in the way of something of another type. */
  readonly removed: readonly string[]
  /** A container has changed them too. */
  readonly conflicts: readonly string[]
}

const parentsOf = (name: string): readonly string[] => (name.lastIndexOf('/') > 1 ? withParents(dirname(name)) : [])
const withParents = (name: string): readonly string[] => [...parentsOf(name), name]

/** SQLite has its latest writes in these files, and would apply them to any database of that name. */
const journalsOf = (name: string): readonly string[] =>
  /\.(db|sqlite3?)$/.test(name) ? ['wal', 'shm', 'journal'].map(suffix => `${name}-${suffix}`) : []

/** Prints what each name is in the volume, as `contentOf` does; nothing for one that is missing. */
const describeScript = `for name; do
  if [ -L "$name" ]; then content="link $(readlink -- "$name")"
  elif [ -d "$name" ]; then content=folder
  elif [ -f "$name" ]; then content=$(sha256sum <"$name") || exit 255; content=\${content%% *}
  elif [ -e "$name" ]; then content=special
  else content=; fi
  printf '%s\\0' "$content"
done`

/** Without a record, nothing is known to be an edit, and only the record is written. */
function editsSent({ path, from }: FilledFolder, source: Source, recorded: Sent | null): Resource<Edits | null> {
  const now = describe(source, recorded ?? new Map())
  const before = recorded ?? now
  const edited = [...new Set([...now.keys(), ...before.keys()])].filter(name =>
    (['content', 'isProgram'] as const).some(field => now.get(name)?.[field] !== before.get(name)?.[field]),
  )
  const names = [...new Set(edited.flatMap(name => [...withParents(name), ...journalsOf(name)]))]
  const what = `send the edits of ${showPath(from)}`
  return {
    kind: 'edits',
    id: showPath(from),
    probe: {
      of: 'host',
      keys: [],
      timeoutSeconds: 600,
      script: () => sh`
[ "$(head -n 1 ${recordOf(path)} 2>/dev/null)" != ${versionOf(source)} ] || { echo current; exit; }
cd ${path} || exit
printf %s ${toBase64(names)} | base64 -d | xargs -0r sh -c ${describeScript} sh | base64 -w 0`,
      parse(output) {
        if (output === 'current') return present(null)
        const contents = Buffer.from(output, 'base64').toString('latin1').split('\0').slice(0, -1)
        if (contents.length !== names.length) throw new Error(`the files of ${path} could not be read`)
        return present(planEdits(edited, before, now, new Map(names.map((name, index) => [name, contents[index]]))))
      },
    },
    diff: current => (current.is === 'present' && current.state ? describeEdits(current.state, path, from) : []),
    async apply(on, current) {
      const { written = [], removed = [] } = (current.is === 'present' && current.state) || {}
      const sending = new Set(written)
      const files = source.files.filter(({ name }) => sending.has(name))
      const staged = await stage(on, path, files, what)
      // A deleted folder stays while it has files of a container. cp changes no folder that exists.
      const [folders, others] = [true, false].map(isKept =>
        removed.filter(name => (!now.has(name) && before.get(name)?.content === 'folder') === isKept),
      )
      const script = sh`cd ${path}; umask 0; read -r others; read -r folders
printf %s "$others" | base64 -d | xargs -0r rm -rf --
printf %s "$folders" | base64 -d | xargs -0r rmdir --ignore-fail-on-non-empty --
cp -RPl --remove-destination ${staged}/. .; rm -rf ${staged}; sync -f .`
      const stdin = `${toBase64(others ?? [])}\n${toBase64(folders?.toReversed() ?? [])}\n`
      await on.run(script, { what, stdin, timeoutSeconds })
      await writeRecord(on, path, source, now)
    },
  }
}

/** A three-way merge of whole files. `found` has the content in the volume of each edited name and of its parents. */
function planEdits(
  edited: readonly string[],
  before: Sent,
  now: Sent,
  found: ReadonlyMap<string, string | undefined>,
): Edits {
  // What lies behind a link is not in the volume.
  const inVolume = (name: string): string | undefined =>
    (parentsOf(name).every(parent => found.get(parent) === 'folder') && found.get(name)) || undefined
  const [written, removed, conflicts]: [string[], string[], string[]] = [[], [], []]
  for (const name of new Set(edited.flatMap(name => (now.has(name) ? withParents(name) : name)))) {
    const [old, wanted, current] = [before.get(name)?.content, now.get(name)?.content, inVolume(name)]
    if (current === 'folder' ? wanted === 'folder' || (!wanted && old !== 'folder') : !wanted && !current) continue
    if (!wanted && old === 'folder' && current !== 'folder') continue
    if (wanted) written.push(name)
    if (current && (!wanted || current === 'folder' || wanted === 'folder')) removed.push(name)
    if (current === wanted) continue
    const journals = journalsOf(name).filter(journal => inVolume(journal) && !edited.includes(journal))
    removed.push(...journals)
    const isChanged = current && (current !== old || (current === 'folder' && wanted))
    if (isChanged || journals.length > 0) conflicts.push(name)
  }
  return { written, removed, conflicts }
}

function describeEdits({ written, removed, conflicts }: Edits, path: string, from: string): readonly Change[] {
  const deleted = removed.filter(name => !written.includes(name))
  const loss: Loss = {
    what: `what containers have written to ${listNames(conflicts.map(showName))} in ${path}`,
    detail: `as ${showPath(from)} has other changes of the same files`,
    consent: 'yes',
  }
  const changes = Object.entries({ copied: written, deleted })
    .filter(([, names]) => names.length > 0)
    .map(([attribute, names]): Change => ({ attribute, before: null, after: listNames(names.map(showName)) }))
  const [first = { attribute: 'record', before: 'outdated', after: 'current' }, ...rest] = changes
  return [{ ...first, ...(conflicts.length > 0 && { loses: [loss] }) }, ...rest]
}
