import { readFileSync } from 'node:fs'
import { basename } from 'node:path/posix'
import { AndamioError } from '../errors.ts'
import type { Failure } from '../report/events.ts'
import type { HostShell } from '../resource/host-shell.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type AnyResource,
  absent,
  type Declarer,
  present,
  type Ref,
  type Resource,
  type WillChange,
} from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { decodeTextFile } from '../state/text-file.ts'
import { aptUpdate, fetchLists } from './apt-get.ts'
import { findConflictingOption, readSourceEntries, type SourceEntry, signersOf, sourcesScript } from './apt-sources.ts'
import { compare, removal, sha256 } from './content.ts'
import { removesLine } from './edit-file.ts'
import {
  obstaclesAt,
  partBlocker,
  partChanges,
  partText,
  partWarnings,
  putFile,
  rootFile,
  stateOf,
} from './file-part.ts'
import { formatPlace, inEarlierRole, mayBeEdited, readNumberedLines, warnOfLikelyRefusal } from './foreign-lines.ts'
import { checkName } from './names.ts'
import { fingerprints, lastExpiry } from './openpgp.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'
import { findMissingPrerequisite } from './prerequisites.ts'

export interface AptRepositoryOptions {
  /** Base name of its sources, key and pin files: `kubernetes`. */
  readonly name: string
  readonly uri: Eventual<string>
  /** `bookworm`, or a path that ends in `/` for a flat repository. */
  readonly suite: Eventual<string>
  readonly components?: readonly string[]
  /**
   * ASCII-armoured, as text or as a local file. The fingerprint is pinned: 40 or 64 hex digits, several separated by
   * commas.
   */
  readonly key: {
    readonly fingerprint: Eventual<string>
  } & ({ readonly content: Eventual<string> } | { readonly file: URL | string })
  /** Packages and their priority in this repository, e.g. `{ packages: ['containerd.io'], priority: 600 }`. */
  readonly pin?: { readonly packages: readonly string[]; readonly priority: number; readonly origin: string }
}

export type RepositoryState = {
  readonly source: PathState | null
  readonly key: PathState | null
  readonly pin: PathState | null
  /** Names of the releases whose lists were fetched, as files under /var/lib/apt/lists. */
  readonly lists: readonly string[]
  /** Entries of other files that may concern it. Absent if there are none. */
  readonly others?: readonly OtherEntry[]
  /** Such entries that a role removes, but only after another resource has used apt. Absent if there are none. */
  readonly removedLate?: readonly SourceEntry[]
  /** Its sources file has something that andamio does not write. */
  readonly isForeign?: true
}

/** `isAlone`: its file has no other repository. */
type OtherEntry = SourceEntry & { readonly isAlone: boolean }

/**
 * An apt repository that is trusted by one pinned key, with its lists fetched. The lists are removed before any change:
 * a killed run leaves a repository without lists, which the next run detects and repairs. It is refused if
 * another file has the same repository with options that conflict, or needs the key that it would replace.
 */
export function aptRepository(options: AptRepositoryOptions): Resource<RepositoryState> {
  const name = checkRepository(options.name)
  const { uri, suite, components = [], pin } = options
  const source = combineEventuals(`source of ${name}`, [uri, suite], ([uri = '', suite = '']) => ({
    name,
    uri,
    suite,
    components,
  }))
  const key = keyOf(options)
  const parts = {
    key: rootFile(keyringFile(name), key),
    source: rootFile(sourcesFile(name), mapEventual(source, renderSource)),
    ...(pin && { pin: rootFile(pinFile(name), renderPin(pin)) }),
  }
  const list = mapEventual(source, listName)
  const files = (state: RepositoryState | undefined) =>
    Object.entries(parts).map(([part, file]) => {
      const found = state?.[part as keyof typeof parts] ?? null
      return { file, found, changes: partChanges(part, file, found), text: partText(part, file, found) }
    })
  const isSame = (entry: SourceEntry): boolean => listName(entry) === known(list)
  // The address may depend on facts that arrive with this answer. It is then not the distribution's.
  const mayBeSame = (entry: SourceEntry): boolean =>
    known(list) === undefined ? !/\/(debian|ubuntu)\.sources$/.test(entry.file) : isSame(entry)
  const conflicting = (state: RepositoryState | null, will: WillChange): readonly OtherEntry[] =>
    lastingEntries(state, will).filter(entry => isSame(entry) && conflictOf(name, entry))
  function findConflict(state: RepositoryState | null, will: WillChange): Failure | undefined {
    const [conflict] = conflicting(state, will)
    return conflict ? sourceConflict(name, conflict) : findKeyInUse(name, known(uri), known(key), state, will)
  }
  return {
    kind: 'apt-repository',
    id: name,
    probe: repositoryProbe(name, mayBeSame),
    probeFor: declarer => repositoryProbe(name, mayBeSame, declarer),
    diff: (current, will) => {
      const state = current.is === 'present' ? current.state : undefined
      const desired = { lists: list, conflicts: [] }
      const fetched = state?.lists.find(found => found === known(list))
      const found = { lists: fetched ?? null, conflicts: conflicting(stateOf(current), will).map(formatPlace) }
      return [...files(state).flatMap(({ changes }) => changes), ...compare(desired, found)]
    },
    refuse: (current, will) => {
      const state = stateOf(current)
      return (
        files(state ?? undefined)
          .map(({ file, found }) => partBlocker(file)(present({ file: found }), will))
          .find(Boolean) ??
        findExpiredKey(name, known(key)) ??
        findConflict(state, will)
      )
    },
    warnings(current, _, will) {
      const fate = 'replaced, and removing the repository later deletes it'
      return [
        ...(this.site ? warnOfForeignFile(name, stateOf(current), fate) : []),
        ...warnOfLikelyRefusal(certain => findConflict(stateOf(current), certain), will),
        ...(stateOf(current)?.removedLate ?? [])
          .filter(entry => isSame(entry) && conflictOf(name, entry))
          .map(
            entry =>
              `${formatPlace(entry)} conflicts with the apt repository ${name}, so apt fails until it is removed. Declare its removal before the repository.`,
          ),
        ...files(stateOf(current) ?? undefined).flatMap(({ file, found }) =>
          partWarnings(file)(present({ file: found })),
        ),
        ...(stateOf(current)?.others ?? [])
          .filter(entry => isSame(entry) && !conflictOf(name, entry) && isDuplicate(entry, components))
          .map(
            entry => `${formatPlace(entry)} has the apt repository ${name} too. apt warns until you remove that entry.`,
          ),
      ]
    },
    texts: current => files(current.is === 'present' ? current.state : undefined).map(({ text }) => text),
    apply: async (on, current) => {
      const changed = files(current.is === 'present' ? current.state : undefined).filter(
        ({ changes }) => changes.length > 0,
      )
      const fetched = list instanceof Late ? list.now() : list
      const prepare = `(umask 022; mkdir -p /etc/apt/keyrings)\n${dropLists(fetched)}`
      await on.run(prepare, { what: `drop the lists of ${name}` })
      for (const { file } of changed) await putFile(on, file)
      await aptUpdate(on, sourcesFile(name))
    },
  }
}

const checkRepository = (name: string) => checkName('repository name', name, /^[a-z0-9][a-z0-9-]*$/)

const conflictOf = (name: string, entry: SourceEntry): string | undefined =>
  findConflictingOption(entry, sourcesFile(name), keyringFile(name))

const usesKeyOf = (name: string, entry: SourceEntry): boolean => signersOf(entry).includes(keyringFile(name))

/** An entry for source packages, or for other components, only adds to ours. */
const isDuplicate = (entry: SourceEntry, components: readonly string[]): boolean =>
  entry.hasBinaries && (components.length === 0 || components.some(one => entry.components.includes(one)))

/** The name that `aptRepository` would have for this file. */
const repositoryIn = (file: string): Ref => ({ kind: 'apt-repository', id: basename(file, '.sources') })

/** The other entries, without those that an earlier change may remove. */
const lastingEntries = (state: RepositoryState | null, will: WillChange): readonly OtherEntry[] =>
  (state?.others ?? []).filter(({ file }) => !mayBeEdited(file, will) && !will.change(repositoryIn(file)))

/** Install pages use the same paths, such as Docker's docker.sources and docker.asc. */
const warnOfForeignFile = (name: string, state: RepositoryState | null, fate: string): readonly string[] =>
  state?.isForeign ? [`${sourcesFile(name)} was not written by andamio. It is ${fate}.`] : []

const adviseRemoval = ({ file, isAlone }: OtherEntry): string =>
  isAlone
    ? `On the host, run \`sudo rm ${file}\`, then run again. Installed packages stay. ${inEarlierRole}, declare fileAbsent('${file}') first.`
    : `On the host, remove that entry from ${file}, then run again. Installed packages stay. ${inEarlierRole}, declare an editFile first.`

const sourceConflict = (name: string, entry: OtherEntry): Failure => ({
  code: 'declared-elsewhere',
  message: `${formatPlace(entry)} already has the apt repository ${name}`,
  cause: `its option ${conflictOf(name, entry)} differs from ours, and apt stops working if two entries of a repository differ`,
  next: adviseRemoval(entry),
})

/** A key file that was there before the repository may be the only key of another server's repository. */
function findKeyInUse(
  name: string,
  uri: string | undefined,
  key: string | undefined,
  state: RepositoryState | null,
  will: WillChange,
): Failure | undefined {
  if (uri === undefined || key === undefined || state?.source) return undefined
  if (state?.key?.sha256 === undefined || state.key.sha256 === sha256(key)) return undefined
  const serverOf = (address: string): string | undefined => /\/\/(?:[^/]*@)?([^/]*)/.exec(address)?.[1]
  const entry = lastingEntries(state, will).find(one => usesKeyOf(name, one) && serverOf(one.uri) !== serverOf(uri))
  return (
    entry && {
      code: 'declared-elsewhere',
      message: `${formatPlace(entry)} needs the key ${keyringFile(name)}, which the apt repository ${name} would replace`,
      cause: `apt could then no longer verify ${entry.uri}`,
      next: adviseRemoval(entry),
    }
  )
}

/** apt rejects lists that an expired key has signed, so the repository would be useless. */
function findExpiredKey(name: string, keyring: string | undefined): Failure | undefined {
  const expiry = keyring === undefined ? undefined : lastExpiry(keyring)
  if (expiry === undefined || expiry.getTime() > Date.now()) return undefined
  return {
    code: 'apt-key-expired',
    message: `The signing key of the apt repository ${name} expired on ${expiry.toISOString().slice(0, 10)}`,
    next: 'Check whether its publisher has extended the key, and download the updated key.',
  }
}

/** Returns the key after checking its pinned fingerprint. */
function keyOf({ name, key }: AptRepositoryOptions): Eventual<string> {
  const content = 'content' in key ? key.content : decodeTextFile(readFileSync(key.file))
  return combineEventuals(`key of ${name}`, [content, key.fingerprint], ([keyring = '', pinned = '']) =>
    checkedKey(name, keyring, pinned),
  )
}

/** Computed at once if every part is known, so that errors are reported before anything runs. */
function combineEventuals<T>(
  what: string,
  parts: readonly Eventual<string>[],
  make: (known: readonly string[]) => T,
): Eventual<T> {
  if (!parts.some(part => part instanceof Late)) return make(parts as readonly string[])
  return Late.all(
    what,
    parts.map(part => (part instanceof Late ? part : new Late(what, () => part))),
  ).map(make)
}

const mapEventual = <T, U>(eventual: Eventual<T>, make: (value: T) => U): Eventual<U> =>
  eventual instanceof Late ? eventual.map(make) : make(eventual)

function renderPin({ packages, priority, origin }: NonNullable<AptRepositoryOptions['pin']>): string {
  for (const one of packages) checkName('package name or pattern', one, /^[a-z0-9*?+.-]+$/)
  checkName('origin', origin, /^[A-Za-z0-9.:-]+$/)
  return `Package: ${packages.join(' ')}\nPin: origin "${origin}"\nPin-Priority: ${priority}\n`
}

/** The shell expands the pattern; apt has escaped all special characters in names. */
const dropLists = (list: string): string => sh`cd /var/lib/apt/lists && rm -f -- ${list}*`

async function readSource(on: HostShell, name: string): Promise<AptSource | undefined> {
  const text = await on.run(sh`cat -- ${sourcesFile(name)} 2>/dev/null || :`, { what: `read apt repository ${name}` })
  const { URIs: uri, Suites: suite } = Object.fromEntries(text.split('\n').map(line => line.split(': ')))
  return uri && suite ? { name, uri, suite, components: [] } : undefined
}

const listRepositoriesScript = sh`for file in /etc/apt/sources.list.d/*.sources; do
  name=$(basename "$file" .sources)
  if grep -qsxF "Signed-By: /etc/apt/keyrings/$name.asc" "$file"; then echo "$name"; fi
done`

/**
 * Takes the lists that each `aptRepository` with one of these packages serves now, and returns whether there was one.
 * `apt-get update` silently keeps lists with a later date, and a lab may change to a mirror that was built earlier.
 */
export async function replaceListsWith(on: HostShell, packages: readonly string[]): Promise<boolean> {
  const what = `find the repositories of ${packages.join(' ')}`
  const offers = await on.run(sh`apt-cache madison -- ${packages}`, { what })
  let hasReplaced = false
  for (const name of (await on.run(listRepositoriesScript, { what })).split('\n').filter(Boolean)) {
    const source = await readSource(on, name)
    if (!source || !offers.includes(` ${source.uri.replace(/\/$/, '')} `)) continue
    // A repository that is out of reach keeps its lists.
    if ((await fetchLists(on, sourcesFile(name))).code !== 0) continue
    await on.run(dropLists(listName(source)), { what: `drop the lists of ${name}` })
    await aptUpdate(on, sourcesFile(name))
    hasReplaced = true
  }
  return hasReplaced
}

/** Removes a repository with its pin, and with its key unless another entry needs that. Its packages stay. */
export function aptRepositoryAbsent(name: string): Resource<RepositoryState> {
  const files = [sourcesFile(checkRepository(name)), pinFile(name), keyringFile(name)]
  const isNamesake = ({ file }: SourceEntry): boolean => basename(file) === `${name}.list`
  const keepsKey = (entries: readonly SourceEntry[] = []): boolean => entries.some(entry => usesKeyOf(name, entry))
  return {
    kind: 'apt-repository',
    id: name,
    probe: repositoryProbe(name, isNamesake),
    probeFor: declarer => repositoryProbe(name, isNamesake, declarer),
    diff: current => {
      const { source, pin, key, others } = stateOf(current) ?? {}
      return source || pin || (key && !keepsKey(others)) ? removal() : []
    },
    warnings(current) {
      const entry = this.site && stateOf(current)?.others?.find(isNamesake)
      return [
        ...(this.site ? warnOfForeignFile(name, stateOf(current), 'deleted with the repository') : []),
        ...(entry ? [`${formatPlace(entry)} is not a file of aptRepository, so it stays. fileAbsent removes it.`] : []),
      ]
    },
    refuse: (current, will) => {
      const { source, pin, key } = stateOf(current) ?? {}
      const lacks = files.flatMap((path, index) => obstaclesAt(path, [source, pin, key][index] ?? null))
      return findMissingPrerequisite(`apt-repository ${name}`, lacks, will)
    },
    apply: async (on, current) => {
      const removed = keepsKey(stateOf(current)?.others) ? files.slice(0, -1) : files
      const source = await readSource(on, name)
      // Remove the package lists first: their names are derived from the sources file.
      if (source) await on.run(dropLists(listName(source)), { what: `drop the lists of ${name}` })
      await on.run(sh`rm -f -- ${removed}`, { what: `remove apt repository ${name}` })
    },
  }
}

/** Whether a resource removes the entry that starts with `line`, or its whole file. */
function removesEntry(resource: AnyResource, file: string, line: string): boolean {
  const refs = [{ kind: 'file', id: file }, repositoryIn(file)]
  if (!refs.some(({ kind, id }) => resource.kind === kind && resource.id === id)) return false
  return removesLine(resource, line) ?? resource.diff(absent, { change: () => false }).length === 0
}

/** Returns when a role of the host removes an entry, even in a later play. `late` is after a use of apt. Slow. */
function findRemoval(name: string, file: string, line: string, declarer?: Declarer): 'in time' | 'late' | undefined {
  // The list starts with a copy of the current play, so only the last occurrences are in the playbook's order.
  const all = declarer?.listAll().map(({ resource }) => resource) ?? []
  const end = all.findLastIndex(resource => removesEntry(resource, file, line))
  if (end < 0) return undefined
  const start = all.findLastIndex(({ kind, id }) => kind === 'apt-repository' && id === name)
  const usesApt = ({ kind }: Ref): boolean => kind.startsWith('apt-') && kind !== 'apt-repository'
  return all.slice(start, end).some(usesApt) ? 'late' : 'in time'
}

/** Reads the repository's own file, and the entries of other files that `matter` or use its key. */
function readSources(
  output: string,
  name: string,
  matters: (entry: SourceEntry) => boolean,
  declarer: Declarer | undefined,
): Pick<RepositoryState, 'others' | 'removedLate' | 'isForeign'> {
  const all = readSourceEntries(output)
  const lineOf = ({ file, line }: SourceEntry): string =>
    readNumberedLines(output).find(one => one.file === file && one.line === line)?.text ?? ''
  const related = all
    .filter(entry => entry.file !== sourcesFile(name) && (matters(entry) || usesKeyOf(name, entry)))
    .map(entry => ({ entry, when: findRemoval(name, entry.file, lineOf(entry), declarer) }))
  const isAlone = (entry: SourceEntry): boolean =>
    all.every(one => one.file !== entry.file || listName(one) === listName(entry))
  const others = related.flatMap(({ entry, when }) => (when ? [] : [{ ...entry, isAlone: isAlone(entry) }]))
  const removedLate = related.flatMap(({ entry, when }) => (when === 'late' ? [entry] : []))
  const isForeign = all
    .filter(({ file }) => file === sourcesFile(name))
    .some((entry, index) => index > 0 || !usesKeyOf(name, entry) || Object.keys(entry.options).length > 1)
  return {
    ...(others.length > 0 && { others }),
    ...(removedLate.length > 0 && { removedLate }),
    ...(isForeign && { isForeign }),
  }
}

const repositoryProbe = (
  name: string,
  matters: (entry: SourceEntry) => boolean,
  declarer?: Declarer,
): HostProbe<RepositoryState> => ({
  of: 'host',
  merge: 'apt-repository',
  keys: [sourcesFile(name), keyringFile(name), pinFile(name)],
  script: paths =>
    [
      heading('files'),
      pathScript(paths),
      heading('sources'),
      sourcesScript,
      heading('lists'),
      sh`for list in /var/lib/apt/lists/*Release; do [ ! -e "$list" ] || echo "\${list##*/}"; done`,
    ].join('\n'),
  parse: output => {
    const files = section(output, 'files')
    const lists = section(output, 'lists').split('\n').filter(Boolean)
    return present({
      source: readPath(files, sourcesFile(name)),
      key: readPath(files, keyringFile(name)),
      pin: readPath(files, pinFile(name)),
      lists: [...new Set(lists.map(list => list.replace(/(In)?Release$/, '')))],
      ...readSources(section(output, 'sources'), name, matters, declarer),
    })
  },
})

export interface AptSource {
  readonly name: string
  readonly uri: string
  /** `bookworm`, or a path that ends in `/` for a flat repository. */
  readonly suite: string
  /** Empty for a flat repository. */
  readonly components: readonly string[]
}

const sourcesFile = (name: string): string => `/etc/apt/sources.list.d/${name}.sources`
const keyringFile = (name: string): string => `/etc/apt/keyrings/${name}.asc`
const pinFile = (name: string): string => `/etc/apt/preferences.d/${name}`

/** Returns the repository in apt's deb822 format, trusted only by its own keyring. */
export function renderSource({ name, uri, suite, components }: AptSource): string {
  checkName('repository address', uri, /^(https?|file|copy|mirror):[^\s\0-\x1f]+$/)
  checkName('suite', suite, /^[^\s\0-\x1f]+$/)
  for (const component of components) checkName('component', component, /^[A-Za-z0-9._/-]+$/)
  if (suite.endsWith('/') === components.length > 0) {
    throw new TypeError(`${name}: a suite that ends in / takes no components; any other suite needs at least one`)
  }
  return [
    'Types: deb',
    `URIs: ${uri}`,
    `Suites: ${suite}`,
    ...(components.length > 0 ? [`Components: ${components.join(' ')}`] : []),
    `Signed-By: ${keyringFile(name)}`,
    '',
  ].join('\n')
}

/** Returns the name of this repository's release index under /var/lib/apt/lists, without `InRelease`. */
export function listName({ uri, suite }: Pick<AptSource, 'uri' | 'suite'>): string {
  const base = uri.endsWith('/') ? uri : `${uri}/`
  const release = suite === '/' ? base : suite.endsWith('/') ? base + suite : `${base}dists/${suite}/`
  const site = release.replace(/^[a-z]+:(\/\/)?([^/@]*@)?/, '')
  const special = /[\\|{}[\]<>"^~_=!@#$%^&*\x00-\x20\x7f-\uffff]/g
  const escaped = site.replace(special, char => [...Buffer.from(char)].map(byte => `%${hex(byte)}`).join(''))
  return escaped.replaceAll('/', '_')
}

const hex = (byte: number): string => byte.toString(16).padStart(2, '0')

/** Returns the keyring if it contains exactly the pinned keys. Throws `apt-key-mismatch`. */
export function checkedKey(name: string, keyring: string, pinned: string): string {
  const wanted = pinned.split(',').map(one => one.replaceAll(' ', '').toUpperCase())
  const found = fingerprints(keyring)
  const foreign = found.find(one => !wanted.includes(one))
  if (foreign === undefined) return keyring
  throw new AndamioError({
    code: 'apt-key-mismatch',
    message: `The signing key of the apt repository ${name} is not the pinned one`,
    cause: `it contains ${foreign}, but only ${wanted.join(', ')} is pinned`,
    next: 'If the repository has changed its key, get the new fingerprint from its publisher and pin it; otherwise do not trust it.',
  })
}
