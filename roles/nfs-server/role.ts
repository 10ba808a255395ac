import { defineFact } from '../../engine/play/roles/fact.ts'
import { addressesOf, defineRole, type RoleView } from '../../engine/play/roles/role.ts'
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
import type { AppSystem } from '../../kube/systems/app-ports.ts'
import { systemsOf } from '../../kube/systems/system.ts'
import { claimsExport, claimsExportAbsent, claimsFolderIn, claimsMount } from './claims-export.ts'
import { dataFolder } from './data-folder.ts'

/** Set while nodes leave the lab: they keep the export until they are drained. */
export const leavingNodesFact = defineFact<OtherClients>('nodes that leave')

export const nfsServer = defineRole({
  name: 'nfs-server',
  summary: 'Exports one directory over NFS to the nodes of the cluster.',
  vars: {
    path: '/mnt/nfs-share',
    /** Folders in it, in addition to those of the lab's systems. */
    folders: ['FileManagerDir'],
    /** Owner of all files: pods run as this user, and root is squashed. */
    uid: 10001,
    /** A fixed port for firewalls: by default mountd takes a random one at each start. */
    mountdPort: 20048,
    nodes: addressesOf('cluster'),
  },
  resources: ({ path, folders, uid, mountdPort, nodes }, view) => {
    const { lab } = view
    // Manifests and scripts of the lab contain the path as it is.
    checkName('export path', checkPath(path), /^[A-Za-z0-9_.:/@+-]+$/)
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
      // Pods on leaving nodes use the export until they are drained; `nfsServerNarrowed` removes these nodes
      // afterwards.
      nfsExport({ path, to: nodes, options: exportOptions(uid), others: lab.fact(leavingNodesFact) }),
      ...listClaimsFolders(view, path).map(folder => claimsExport(folder, nodes, lab.fact(leavingNodesFact))),
      systemdUnit({ name: 'rpcbind', enabled: true, running: true }),
      systemdUnit({ name: 'nfs-server', enabled: true, running: true }),
      systemdUnit({ name: 'nfs-mountd', running: true, freshAfter: [settings] }),
    ]
  },
})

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
  resources: (_, view) => {
    const { path, uid, nodes } = view.varsOf(nfsServer)
    return [
      nfsExport({ path, to: nodes, options: exportOptions(uid), others: 'kept until now' }),
      ...listClaimsFolders(view, path).map(folder => claimsExport(folder, nodes, 'kept until now')),
    ]
  },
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

const exportOptions = (uid: number): readonly string[] => [
  'rw',
  'sync',
  'no_subtree_check',
  'all_squash',
  `anonuid=${uid}`,
  `anongid=${uid}`,
]
