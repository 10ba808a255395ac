import type { Change, Failure } from '../report/events.ts'
import type { Health } from '../resource/health.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { type Absent, type Present, present, type Resource, type WillChange } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare, removal, sha256 } from './content.ts'
import { partBlocker, partChanges, partText, partWarnings, removalBlocker, rootFile, withFile } from './file-part.ts'
import {
  adviseOnLine,
  decodePath,
  formatPlace,
  type LinePlace,
  mayBeEdited,
  numberedLinesScript,
  readNumberedLines,
  warnOfLikelyRefusal,
} from './foreign-lines.ts'
import { checkName, checkPath } from './names.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'

/** Treatment of clients that are not declared (any more). */
export type OtherClients =
  /** They lose access at once. */
  | 'removed'
  /** They keep access, because they are still working. */
  | 'kept'
  /** An earlier play of this run kept their access; now they lose it. */
  | 'kept until now'

export interface NfsExportOptions {
  readonly path: string
  /** Addresses, networks, names, `*.lan`, `@netgroup`, or `*` for everyone; no other client may mount it. */
  readonly to: Eventual<readonly string[]>
  /** As in exports(5): `rw`, `sync`, `all_squash` ... */
  readonly options: readonly string[]
  /** Default `removed`, which also applies while a late value is unknown. */
  readonly others?: Eventual<OtherClients>
}

export type ExportState = {
  /** The kernel's exports: the options of each client, sorted by client. */
  readonly exported: Readonly<Record<string, readonly string[]>>
  readonly file: PathState | null
  /** Another directory that the file exports: /srv/a-b and /srv/a/b get the same file name. */
  readonly otherPath?: string
  /** Lines of other files that export the same directory. Absent if there are none. */
  readonly elsewhere?: readonly LinePlace[]
}

type Found = Present<ExportState> | Absent
const exportStateOf = (current: Found): ExportState =>
  current.is === 'present' ? current.state : { exported: {}, file: null }

/** As in exports(5), which also takes other characters literally. */
const encodePath = (path: string): string =>
  path.replace(/[ "#\\]/g, char => `\\${char.charCodeAt(0).toString(8).padStart(3, '0')}`)
const exportsFile = (path: string): string => `/etc/exports.d/${path.slice(1).replaceAll('/', '-')}.exports`

function findNameClash(path: string, { otherPath }: ExportState): Failure | undefined {
  if (otherPath === undefined) return undefined
  return {
    code: 'path-occupied',
    message: `${exportsFile(path)} must export ${path}, but exports ${otherPath}`,
    next: 'Rename one of the two directories, or remove the other export first.',
  }
}

/** exportfs joins the clients of all files, and fails if two of them name the same client. */
function findOtherExport(path: string, { elsewhere }: ExportState, will: WillChange): Failure | undefined {
  const line = elsewhere?.find(({ file }) => !mayBeEdited(file, will))
  return (
    line && {
      code: 'declared-elsewhere',
      message: `${formatPlace(line)} exports ${path} too`,
      cause: 'the clients of that line would keep their access',
      next: adviseOnLine(line),
    }
  )
}

/** For a line that has no effect yet, or whose effect is the declared one. */
const warnOfOtherExports = (path: string, current: Found, changes: readonly Change[]): readonly string[] =>
  (changes.length === 0 ? (exportStateOf(current).elsewhere ?? []) : []).map(
    line => `${formatPlace(line)} exports ${path} too, at the latest after a reboot. Remove that line.`,
  )

const warnOfExportRefusal = (path: string, current: Found, will: WillChange | undefined): readonly string[] =>
  warnOfLikelyRefusal(certain => findOtherExport(path, exportStateOf(current), certain), will)

/** The clients of one or more declarations, and the options of each. */
interface Grants {
  readonly to: NfsExportOptions['to']
  optionsOf(client: string): readonly string[]
}

type NfsExport = Resource<ExportState> & { readonly grants?: Grants }

/**
 * A directory served over NFS, with its own file in /etc/exports.d and `exportfs -ra`, which does not disturb clients
 * that stay. A client that is removed from the list is refused at once, even if it has the directory mounted. To give
 * clients different options, declare the path once for each list, in the same play. It is refused if /etc/exports or
 * another file exports the same path.
 */
export function nfsExport({ path, to, options, others = 'removed' }: NfsExportOptions): Resource<ExportState> {
  checkPath(path)
  for (const option of options) checkName('export option', option, /^[a-z0-9_]+(=[A-Za-z0-9_:./@-]+)?$/)
  return exportTo(path, { to, optionsOf: () => options }, others)
}

/** Undefined if both are the same, or if they give one client different options. */
function joinGrants(one: Grants, other: Grants): Grants | undefined {
  const labelOf = ({ to, optionsOf }: Grants): string =>
    JSON.stringify([to instanceof Late ? to.what : to, optionsOf('')])
  const isTorn = (client: string): boolean =>
    known(one.to)?.includes(client) === true && one.optionsOf(client).join() !== other.optionsOf(client).join()
  if (labelOf(one) === labelOf(other) || known(other.to)?.some(isTorn)) return undefined
  const merge = ([first = [], second = []]: readonly (readonly string[])[]): readonly string[] => {
    const torn = second.find(isTorn)
    if (torn !== undefined) throw new TypeError(`the NFS client ${torn} is declared twice, with different options`)
    return [...new Set([...first, ...second])]
  }
  const lists = [one.to, other.to].map(to => (to instanceof Late ? to : new Late('', () => to)))
  const what = lists.flatMap(list => list.what || []).join(' and ')
  const to = Late.all(what, lists).map(merge)
  return {
    to: what === '' ? to.now() : to,
    optionsOf: client => (known(one.to)?.includes(client) ? one : other).optionsOf(client),
  }
}

function exportTo(path: string, grants: Grants, others: Eventual<OtherClients>): NfsExport {
  const { to, optionsOf } = grants
  // A space before the parenthesis would export to everyone, so clients are checked for such characters.
  const entry = (client: string): string =>
    `${checkName('NFS client', client, /^@?[A-Za-z0-9.:/_*?-]+$/)}(${optionsOf(client).join(',')})`
  const line = (clients: readonly string[]): string => `${[encodePath(path), ...clients.map(entry)].join(' ')}\n`
  const text = (clients: readonly string[]): string => (clients.length > 0 ? line(clients) : '# no clients\n')
  const fileFor = (clients: Eventual<readonly string[]>) =>
    rootFile(exportsFile(path), clients instanceof Late ? clients.map(text) : text(clients))
  const file = fileFor(to)
  /** Adds the clients that still have an export but are no longer declared. */
  const withOthers = (clients: readonly string[], exported: ExportState['exported']) => [
    ...clients,
    ...sorted(Object.keys(exported).filter(client => !clients.includes(client))),
  ]
  const desiredClients = (current: Found): Eventual<readonly string[]> => {
    if (known(others) !== 'kept') return to
    const all = (clients: readonly string[]) => withOthers(clients, exportStateOf(current).exported)
    return to instanceof Late ? to.map(all) : all(to)
  }
  return {
    kind: 'nfs-export',
    id: path,
    probe: exportProbe(path, file.path),
    health: exportHealth(path, to),
    wish: { options: optionsOf('') },
    ...(others === 'removed' && {
      grants,
      join: (later: NfsExport) => {
        const joined = later.grants && joinGrants(grants, later.grants)
        return joined && exportTo(path, joined, others)
      },
    }),
    diff: current => {
      const { exported, file } = exportStateOf(current)
      const clients = known(desiredClients(current))
      if (known(others) === 'kept until now') {
        // An earlier play kept the undeclared clients, so predict their removal from the state after it. Without known
        // addresses, no removal is predicted.
        if (clients === undefined) return []
        const kept = withOthers(clients, exported)
        if (kept.length === clients.length) return []
        const listOf = (some: readonly string[]) => ({ clients: sorted(some), file: sha256(text(some)) })
        return compare(listOf(clients), listOf(kept))
      }
      const desired =
        clients === undefined && to instanceof Late
          ? new Late<readonly string[]>(to.what, () => undefined)
          : sorted(clients ?? [])
      const changes = compare({ clients: desired }, { clients: sorted(Object.keys(exported)) })
      // Changed options are reported for existing clients only.
      const served = (clients ?? []).filter(client => exported[client])
      const outdated = served.find(client => !optionsOf(client).every(option => exported[client]?.includes(option)))
      const optionChanges =
        outdated === undefined
          ? []
          : [{ attribute: 'options', before: exported[outdated] ?? null, after: optionsOf(outdated) }]
      return [...changes, ...optionChanges, ...partChanges('file', fileFor(desiredClients(current)), file)]
    },
    refuse: (current, will) =>
      findNameClash(path, exportStateOf(current)) ??
      findOtherExport(path, exportStateOf(current), will) ??
      partBlocker(file)(current, will),
    warnings: (current, changes, will) => [
      ...partWarnings(fileFor(desiredClients(current)))(current),
      ...warnOfOtherExports(path, current, changes),
      ...(changes.length > 0 ? warnOfExportRefusal(path, current, will) : []),
    ],
    texts: current => [partText('file', fileFor(desiredClients(current)), exportStateOf(current).file)],
    apply: async (on, current) => {
      await on.run('(umask 022; mkdir -p /etc/exports.d)', { what: 'make /etc/exports.d' })
      await on.run('exportfs -ra', {
        what: `export ${path}`,
        ...withFile(fileFor(desiredClients(current)), exportStateOf(current).file),
      })
    },
  }
}

/** Stops exporting; the directory stays. It is refused if /etc/exports or another file exports it. */
export function nfsExportAbsent(path: string): Resource<ExportState> {
  const file = exportsFile(checkPath(path))
  const resource: Resource<ExportState> = {
    kind: 'nfs-export',
    id: path,
    probe: exportProbe(path, file),
    diff: current => {
      const { file, otherPath } = exportStateOf(current)
      return otherPath === undefined && (file || mustEnd(current)) ? removal() : []
    },
    refuse: (current, will) =>
      (mustEnd(current) ? findOtherExport(path, exportStateOf(current), will) : undefined) ??
      removalBlocker(file)(current, will),
    warnings: (current, changes, will) => [
      ...(resource.site ? warnOfOtherExports(path, current, changes) : []),
      ...(changes.length > 0 && mustEnd(current) ? warnOfExportRefusal(path, current, will) : []),
    ],
    apply: async on => {
      const script = sh`rm -f -- ${file}; if command -v exportfs >/dev/null; then exportfs -ra; fi`
      await on.run(script, { what: `stop exporting ${path}` })
    },
  }
  /** The lab's own roles remove only what they have exported. */
  function mustEnd(current: Found): boolean {
    const { exported, elsewhere } = exportStateOf(current)
    return Object.keys(exported).length > 0 && (resource.site !== undefined || !elsewhere)
  }
  return resource
}

const sorted = (names: readonly string[]): readonly string[] => [...names].sort()

/** exportfs resolves the links in a path. */
const realPathsScript = (paths: readonly string[]): string =>
  sh`for path in ${paths}; do printf 'real\t%s\t%s\n' "$path" "$(realpath -m -- "$path")"; done`

/** exportd uses /var/lib/nfs/etab: `PATH<tab>CLIENT(OPTION,...)`. Without an NFS server it does not exist. */
const exportProbe = (path: string, file: string) => ({
  of: 'host' as const,
  merge: 'nfs-export',
  keys: [file, `export ${path}`],
  script: (keys: readonly string[]) =>
    [
      heading('etab'),
      'if [ -e /var/lib/nfs/etab ]; then cat /var/lib/nfs/etab || exit; fi',
      realPathsScript(keys.flatMap(key => (key.startsWith('export ') ? key.slice('export '.length) : []))),
      heading('lines'),
      numberedLinesScript('/etc/exports /etc/exports.d/*.exports'),
      heading('files'),
      pathScript(keys.filter(key => key.startsWith('/'))),
    ].join('\n'),
  parse: (output: string) => {
    const lines = section(output, 'etab').split('\n')
    const real = lines.find(line => line.startsWith(`real\t${path}\t`))?.split('\t')[2] || path
    const clients = lines.flatMap(line => {
      const [, exported = '', client, options] = line.match(/^([^\t]+)\t([^()\s]+)\(([^)]*)\)$/) ?? []
      return decodePath(exported) === real && client && options !== undefined
        ? [[client, options.split(',')] as const]
        : []
    })
    const declared = readNumberedLines(section(output, 'lines')).flatMap(({ text, ...place }) => {
      const [, quoted, word] = /^\s*(?:"(\/[^"]*)"|(\/[^ \t]*))/.exec(text) ?? []
      return (quoted ?? word) ? [{ place, path: decodePath(quoted ?? word ?? '') }] : []
    })
    const inFile = declared.find(({ place }) => place.file === file)?.path ?? path
    const elsewhere = declared.filter(one => one.place.file !== file && one.path === path).map(({ place }) => place)
    return present({
      exported: Object.fromEntries(clients),
      file: readPath(section(output, 'files'), file),
      ...(inFile !== path && exportsFile(inFile) === file && { otherPath: inFile }),
      ...(elsewhere.length > 0 && { elsewhere }),
    })
  },
})

/** An RPC NULL call to port 2049 (`8.1`). The unit stays active even if the server hangs or has no threads. */
const pingScript = 'timeout 5 rpcinfo -a 127.0.0.1.8.1 -T tcp 100003 >/dev/null 2>&1; echo $?'

function exportHealth(path: string, to: NfsExportOptions['to']): Health<ExportState & { readonly responds: boolean }> {
  const probe = exportProbe(path, exportsFile(path))
  return {
    probe: {
      ...probe,
      merge: 'nfs-export-health',
      script: paths => [heading('ping'), pingScript, probe.script(paths)].join('\n'),
      // 127: the host has no rpcinfo.
      parse: output =>
        present({ ...probe.parse(output).state, responds: ['0', '127'].includes(section(output, 'ping').trim()) }),
    },
    findOutage(current, host) {
      const about = { part: `${path} on ${host}`, within: `nfs-server on ${host}` }
      const refused = (known(to) ?? []).filter(client => !exportStateOf(current).exported[client])
      if (refused.length > 0) return { ...about, state: `is not exported to ${refused.join(', ')}` }
      if (current.is === 'absent' || current.state.responds) return undefined
      const next = ['exec', host, '--', 'systemctl', 'restart', 'nfs-server'] as const
      return { ...about, state: 'is exported, but the NFS server does not answer', next }
    },
  }
}
