import { defineFact } from '../../engine/play/roles/fact.ts'
import { addressesOf, defineRole, type Resolved, type RoleView } from '../../engine/play/roles/role.ts'
import { type Eventual, known } from '../../engine/resource/late.ts'
import type { AnyResource, Resource } from '../../engine/resource/resource.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { assertion } from '../../engine/resources/assertion.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { checkName, checkPath } from '../../engine/resources/names.ts'
import { nfsExport, type OtherClients } from '../../engine/resources/nfs-export.ts'
import { isWithin } from '../../engine/resources/prerequisites.ts'
import { systemdUnit } from '../../engine/resources/unit.ts'
import { sh } from '../../engine/shell/sh.ts'
import { scheduledSnapshotFolder } from '../../kube/backup/snapshot.ts'
import type { AppSystem } from '../../kube/systems/app-ports.ts'
import { systemsOf } from '../../kube/systems/system.ts'
import { claimsExport, claimsExportAbsent, claimsFolderIn, claimsMount } from './claims-export.ts'
import { dataFolder } from './data-folder.ts'
import { explained, exportOptions, warnOfObstacles, warnOfOpenings } from './export-options.ts'
import { exportRecord } from './export-record.ts'

/** Set while nodes leave the lab: they keep the export until they are drained. */
export const leavingNodesFact = defineFact<OtherClients>('nodes that leave')

type FurtherExport = {
  readonly path: string
  /** Clients as in exports(5); by default the nodes. */
  readonly to?: readonly string[]
  readonly options?: readonly string[]
}

const vars = {
  path: '/mnt/nfs-share',
  /** Folders in it, in addition to those of the lab's systems. */
  folders: ['FileManagerDir'],
  /** Owner of all files: pods run as this user, and root is squashed. */
  uid: 10001,
  /** A fixed port for firewalls: by default mountd takes a random one at each start. */
  mountdPort: 20048,
  nodes: addressesOf('cluster'),
  /** Options of exports(5), merged over `rw`, `sync`, `no_subtree_check` and `all_squash`. */
  options: [] as readonly string[],
  /** Further folders to export. */
  exports: [] as readonly FurtherExport[],
}

export const nfsServer = defineRole({
  name: 'nfs-server',
  summary: 'Exports directories over NFS to the nodes of the cluster.',
  vars,
  resources: (given, view) => {
    const { path, folders, uid, mountdPort, exports } = given
    checkExports(path, exports)
    const shared = systemsOf(view).flatMap(({ use: { storage } }) =>
      storage && 'shared' in storage ? storage.shared : [],
    )
    const settings = file({ path: '/etc/nfs.conf.d/andamio.conf', content: `[mountd]\nport=${mountdPort}\n` })
    return [
      ...(isRiskyExportPath(path) ? [safeExportPathAssertion(path)] : []),
      // Before the package, so that the server's first start already uses this port.
      directory({ path: '/etc/nfs.conf.d' }),
      settings,
      aptPackages(['nfs-kernel-server'], { starts: ['rpcbind', 'nfs-server', 'nfs-mountd'] }),
      dataFolder(path, uid),
      ...[...new Set([...folders, ...shared])].map(folder =>
        shared.includes(folder)
          ? dataFolder(`${path}/${folder}`, uid)
          : directory({ path: `${path}/${folder}`, owner: uid, mode: '0770' }),
      ),
      ...appFolders(view).filter(({ id }) => ![...folders, ...shared].some(folder => id === `${path}/${folder}`)),
      ...listClaimsFolders(view, path).flatMap(folder => claimsMount(folder, uid)),
      ...exports.map(further => directory({ path: further.path, owner: uid, preserve: true })),
      exportRecord([{ kind: 'main', path }, ...exports.map(({ path }) => ({ kind: 'further' as const, path }))]),
      // Pods on leaving nodes use the export until they are drained; `nfsServerNarrowed` removes these nodes
      // afterwards.
      ...exportsToNodes(given, view, view.lab.fact(leavingNodesFact)),
      ...exports.flatMap(further => (further.to ? furtherExport(further, further.to, uid, 'removed') : [])),
      systemdUnit({ name: 'rpcbind', enabled: true, running: true }),
      systemdUnit({ name: 'nfs-server', enabled: true, running: true }),
      systemdUnit({ name: 'nfs-mountd', running: true, freshAfter: [settings] }),
    ]
  },
})

/** Manifests and scripts of the lab contain the path as it is. */
const checkExportPath = (path: string): string => checkName('export path', checkPath(path), /^[A-Za-z0-9_.:/@+-]+$/)

function checkExports(main: string, exports: readonly FurtherExport[]): void {
  const paths = [checkExportPath(main), claimsFolderIn(main), scheduledSnapshotFolder]
  for (const further of exports) {
    const { path, to = [], options = [], ...unknown } = { ...further }
    if (typeof path !== 'string' || !Array.isArray(to) || !Array.isArray(options) || Object.keys(unknown).length > 0)
      throw new TypeError(
        `exports has ${JSON.stringify(further)}: write { path: /srv/data }, with the lists to and options`,
      )
    if (paths.includes(checkExportPath(path))) throw new TypeError(`exports has ${path}, which is exported already`)
    paths.push(path)
  }
}

/** The exports whose clients are the nodes. */
function exportsToNodes(
  { path, uid, nodes, options: given, exports }: Resolved<typeof vars>,
  view: RoleView,
  others: Eventual<OtherClients>,
): readonly AnyResource[] {
  const options = exportOptions(uid, given)
  const warnings = [
    ...warnOfOpenings(path, options),
    ...warnOfObstacles(path, options, uid),
    ...warnOfClients(path, nodes),
  ]
  return [
    {
      ...explained(nfsExport({ path, to: nodes, options, others }), options, warnings),
      variable: 'nfs-server.options',
    },
    ...listClaimsFolders(view, path).map(folder => claimsExport(folder, nodes, others)),
    ...exports.flatMap(further => (further.to ? [] : furtherExport(further, nodes, uid, others))),
  ]
}

function furtherExport(
  { path, options: given = [] }: FurtherExport,
  to: Eventual<readonly string[]>,
  uid: number,
  others: Eventual<OtherClients>,
): AnyResource {
  const options = exportOptions(uid, given)
  const warnings = [...warnOfOpenings(path, options), ...warnOfClients(path, to)]
  return { ...explained(nfsExport({ path, to, options, others }), options, warnings), variable: 'nfs-server.exports' }
}

const warnOfClients = (path: string, to: Eventual<readonly string[]>): readonly string[] =>
  (known(to) ?? [])
    .filter(client => /[*?/@]/.test(client))
    .map(client => `${path} is exported to ${client}: every such machine may mount it, without a password.`)

export const hasProvisioner = (view: RoleView): boolean =>
  systemsOf(view).some(({ system }) => system.name === 'volumes')

/** Only a lab with the provisioner has that export. */
const listClaimsFolders = (view: RoleView, path: string): readonly string[] =>
  hasProvisioner(view) ? [claimsFolderIn(path)] : []

/** Applied after the provisioner and the last claim of its volumes are gone. */
export const claimsExportWithdrawn = defineRole({
  name: nfsServer.name,
  summary: 'Stops exporting the folder for claims, and keeps its files.',
  vars: nfsServer.vars,
  resources: ({ path }) => claimsExportAbsent(claimsFolderIn(path)),
})

/** The folders that the volumes of apps, or of one app, name. Their modes stay: a database may need 0700. */
export function appFolders(view: RoleView, only?: string): readonly AnyResource[] {
  const apps: readonly AppSystem[] = systemsOf(view).map(({ system }) => system)
  const paths = apps.filter(({ name }) => (only ?? name) === name).flatMap(({ nfsFolders = [] }) => nfsFolders)
  const { uid } = view.varsOf(nfsServer)
  return [...new Set(paths)].sort().map(path => directory({ path, owner: uid, preserve: true }))
}

/** Applied after nodes that leave the cluster were drained. */
export const nfsServerNarrowed = defineRole({
  name: 'nfs-server-narrowed',
  summary: 'Removes hosts that are no longer nodes from the exported directory.',
  vars: {},
  resources: (_, view) => exportsToNodes(view.varsOf(nfsServer), view, 'kept until now'),
})

const systemFolders = ['/boot', '/dev', '/etc', '/run', '/usr/bin', '/var/lib', '/var/log']

/** Only risky paths get the assertion, because a plan cannot evaluate it on a host that does not exist yet. */
const isRiskyExportPath = (path: string): boolean =>
  /^\/(root|home(\/[^/]+)?)(\/\.ssh)?$/.test(path) || systemFolders.some(folder => isWithin(folder, path))

/** Only its owner can enter the exported folder, so sshd could no longer read an authorized_keys file inside it. */
const safeExportPathAssertion = (path: string): Resource<string> =>
  assertion({
    id: `the export ${path} contains neither the login's keys nor the system`,
    script: sh`
export=$(realpath -m -- ${path})
home=$(getent passwd "\${SUDO_USER:-$(id -un)}" | cut -d : -f 6)
for folder in "$home/.ssh" ${systemFolders}; do
  case "$(realpath -m -- "$folder")/" in "$export"/*) echo "$folder"; break ;; esac
done`,
    expect: '',
    next: "Set nfs-server's path to a folder of its own, such as /srv/nfs-share.",
  })
