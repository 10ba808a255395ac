/** The folders that the volumes of apps need on a worker. One that exists is never changed. */
import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path/posix'
import { type CreateStats, create, type ReadEntry } from 'tar'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { type AnyResource, absent, present, type Resource } from '../../engine/resource/resource.ts'
import { compare } from '../../engine/resources/content.ts'
import { sh } from '../../engine/shell/sh.ts'
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { fieldAt, showPath } from '../../kube/manifest/read/parsed.ts'
import { containerFields, fieldsAt, podSpecOf, stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { isDataFolder } from '../../kube/nodes/data.ts'
import type { AppSystem, FilledFolder } from '../../kube/systems/app-ports.ts'
import { systemsOf } from '../../kube/systems/system.ts'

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

function listWrittenFolders(object: AnyObject): readonly string[] {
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

/** Only the absence of the path is a difference: its owner, mode and content are the app's. */
const newFolder = (path: string, attributes: Readonly<Record<string, string>>): Omit<Resource<true>, 'apply'> => ({
  kind: 'directory',
  id: path,
  probe: {
    of: 'host',
    keys: [],
    script: () => sh`if [ -e ${path} ] || [ -L ${path} ]; then echo exists; fi`,
    parse: output => (output.trim() === '' ? absent : present(true)),
  },
  diff: current => (current.is === 'absent' ? compare({ type: 'directory', mode: '0777', ...attributes }, {}) : []),
})

/** A pod may run as any user. */
const openFolder = (path: string): Resource<true> => ({
  ...newFolder(path, {}),
  async apply(on) {
    await on.run(sh`umask 022; mkdir -p -m 0777 -- ${path}`, { what: `create ${path}` })
  },
})

const uploadSeconds = 3600

/** It gets its name only when it is complete, so an interrupted upload starts again. */
const filledFolder = ({ path, from }: FilledFolder): Resource<true> => ({
  ...newFolder(path, existsSync(from) ? { from: showPath(from) } : {}),
  async apply(on) {
    const partial = `${dirname(path)}/.partial`
    const what = `fill ${path}`
    // The parent keeps the host's other users away from the volumes.
    await on.run(sh`install -d -m 0700 ${dirname(path)}; rm -rf ${partial}; mkdir ${partial}`, { what })
    if (existsSync(from)) {
      on.waiting(what, uploadSeconds)
      // A database leaves its socket in its folder.
      const filter = (_: string, stat: CreateStats | ReadEntry): boolean =>
        'isFile' in stat && (stat.isFile() || stat.isDirectory() || stat.isSymbolicLink())
      const stdin = () => create({ cwd: realpathSync(from), strict: true, filter }, ['.'])
      await on.run(sh`tar -x --no-same-owner -C ${partial}`, { what, stdin, timeoutSeconds: uploadSeconds })
    }
    const finish = sh`chmod -R a+rwX,u-s,g-s ${partial}; sync -f ${partial}; mv -T ${partial} ${path}`
    await on.run(finish, { what, timeoutSeconds: uploadSeconds })
  },
})
