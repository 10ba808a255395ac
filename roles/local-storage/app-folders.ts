/** The folders that the volumes of apps need on a worker. */
import { resolve } from 'node:path/posix'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { compare } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { fieldAt } from '../../kube/manifest/read/parsed.ts'
import { containerFields, fieldsAt, podSpecOf, stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { isDataFolder } from '../../kube/nodes/data.ts'
import type { AppSystem } from '../../kube/systems/app-ports.ts'
import { systemsOf } from '../../kube/systems/system.ts'
import { filledFolder } from './filled-folder.ts'

/** For all apps, or for one. */
export function appFoldersOnNode(view: RoleView, only?: string): readonly AnyResource[] {
  const apps = systemsOf(view).filter(({ system }) => (only ?? system.name) === system.name)
  const filled = apps.flatMap(({ system }: { readonly system: AppSystem }) => system.filledFolders ?? [])
  const written = apps
    .flatMap(({ use }) => use.documents ?? [])
    .flatMap(({ object }) => listWrittenFolders(object))
    .filter(path => !filled.some(folder => folder.path === path))
  return [
    ...filled.filter(({ host }) => host === view.host).map(filledFolder),
    ...[...new Set(written)].sort().map(openFolder),
  ]
}

/** Docker Desktop and minikube share these folders of a laptop with their node, so an empty one cannot be meant. */
const laptopFolder = /^\/(Users|hosthome|host_mnt|mnt\/[c-e])\//

/** The folders that `up` creates on the nodes for an object. */
export function listWrittenFolders(object: AnyObject): readonly string[] {
  const isWritten = (volume: unknown): boolean =>
    fieldsAt(containerFields(object), 'volumeMounts').some(
      ({ value }) => fieldAt(value, ['name']) === fieldAt(volume, ['name']) && !fieldAt(value, ['readOnly']),
    )
  const volumes =
    kindOf(object) === 'PersistentVolume' ? [object.spec] : valuesAt(podSpecOf(object), 'volumes').filter(isWritten)
  return volumes.flatMap(volume => {
    const [path = ''] = stringsAt(volume, 'hostPath.path', 'local.path')
    const type = stringsAt(volume, 'hostPath.type').join()
    // Without a type, a name with an extension is that of a file. A node's agent keeps its own folders to root.
    const mayBeOwn = kindOf(object) !== 'DaemonSet' && (type === 'DirectoryOrCreate' || (!type && !/\.\w+$/.test(path)))
    const isMeant = path.startsWith('/') && isDataFolder(resolve(path)) && !laptopFolder.test(path)
    return isMeant && (type === 'Directory' || mayBeOwn) ? resolve(path) : []
  })
}

/** Only the absence of the path is a difference: its owner, mode and content are the app's. A pod may run as any user. */
const openFolder = (path: string): Resource<true> => ({
  kind: 'directory',
  id: path,
  probe: {
    of: 'host',
    keys: [],
    script: () => sh`if [ -e ${path} ] || [ -L ${path} ]; then echo exists; fi`,
    parse: output => (output.trim() === '' ? absent : present(true)),
  },
  diff: current => (current.is === 'absent' ? compare({ type: 'directory', mode: '0777' }, {}) : []),
  async apply(on) {
    await on.run(sh`umask 022; mkdir -p -m 0777 -- ${path}`, { what: `create ${path}` })
  },
})
