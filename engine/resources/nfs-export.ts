import type { Failure } from '../report/events.ts'
import type { Health } from '../resource/health.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import { type Absent, type Present, present, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare, removal, sha256 } from './content.ts'
import { partBlocker, partChanges, partText, partWarnings, removalBlocker, rootFile, withFile } from './file-part.ts'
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
  /** Addresses or networks; no other client may mount it. */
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
}

type Found = Present<ExportState> | Absent
const exportStateOf = (current: Found): ExportState =>
  current.is === 'present' ? current.state : { exported: {}, file: null }

const checkExport = (path: string) => checkName('export path', checkPath(path), /^[A-Za-z0-9_.:/@+-]+$/)
const exportsFile = (path: string): string => `/etc/exports.d/${path.slice(1).replaceAll('/', '-')}.exports`

function findNameClash(path: string, { otherPath }: ExportState): Failure | undefined {
  if (otherPath === undefined) return undefined
  return {
    code: 'path-occupied',
    message: `${exportsFile(path)} must export ${path}, but exports ${otherPath}`,
    next: 'Rename one of the two directories, or remove the other export first.',
  }
}

/**
 * A directory served over NFS, with its own file in /etc/exports.d and `exportfs -ra`, which does not disturb clients
 * that stay. A client that is removed from the list is refused at once, even if it has the directory mounted.
 */
export function nfsExport({ path, to, options, others = 'removed' }: NfsExportOptions): Resource<ExportState> {
  checkExport(path)
  for (const option of options) checkName('export option', option, /^[a-z0-9_]+(=[A-Za-z0-9_:./@-]+)?$/)
  // A space before the parenthesis would export to everyone, so clients are checked for such characters.
  const line = (clients: readonly string[]): string =>
    `${[path, ...clients.map(client => `${checkName('NFS client', client, /^[A-Za-z0-9.:/_-]+$/)}(${options.join(',')})`)].join(' ')}\n`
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
      const outdated = served.find(client => !options.every(option => exported[client]?.includes(option)))
      const optionChanges =
        outdated === undefined ? [] : [{ attribute: 'options', before: exported[outdated] ?? null, after: options }]
      return [...changes, ...optionChanges, ...partChanges('file', fileFor(desiredClients(current)), file)]
    },
    refuse: (current, will) => findNameClash(path, exportStateOf(current)) ?? partBlocker(file)(current, will),
    warnings: current => partWarnings(fileFor(desiredClients(current)))(current),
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

/** Stops exporting; the directory stays. */
export function nfsExportAbsent(path: string): Resource<ExportState> {
  const file = exportsFile(checkExport(path))
  return {
    kind: 'nfs-export',
    id: path,
    probe: exportProbe(path, file),
    diff: current => {
      const { file, exported, otherPath } = exportStateOf(current)
      return otherPath === undefined && (file || Object.keys(exported).length > 0) ? removal() : []
    },
    refuse: removalBlocker(file),
    apply: async on => {
      const script = sh`rm -f -- ${file}; if command -v exportfs >/dev/null; then exportfs -ra; fi`
      await on.run(script, { what: `stop exporting ${path}` })
    },
  }
}

const sorted = (names: readonly string[]): readonly string[] => [...names].sort()

/** exportd uses /var/lib/nfs/etab: `PATH<tab>CLIENT(OPTION,...)`. Without an NFS server it does not exist. */
const exportProbe = (path: string, file: string) => ({
  of: 'host' as const,
  merge: 'nfs-export',
  keys: [file],
  script: (paths: readonly string[]) =>
    [
      heading('etab'),
      'if [ -e /var/lib/nfs/etab ]; then cat /var/lib/nfs/etab || exit; fi',
      sh`for file in ${paths}; do if [ -f "$file" ] && read -r path _ <"$file"; then echo "$file $path"; fi; done`,
      heading('files'),
      pathScript(paths),
    ].join('\n'),
  parse: (output: string) => {
    const lines = section(output, 'etab').split('\n')
    const clients = lines.flatMap(line => {
      const [, exported, client, options] = line.match(/^(\S+)\t([^()\s]+)\(([^)]*)\)$/) ?? []
      return exported === path && client && options !== undefined ? [[client, options.split(',')] as const] : []
    })
    const inFile = lines.find(line => line.startsWith(`${file} /`))?.slice(file.length + 1) ?? path
    return present({
      exported: Object.fromEntries(clients),
      file: readPath(section(output, 'files'), file),
      ...(inFile !== path && exportsFile(inFile) === file && { otherPath: inFile }),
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
