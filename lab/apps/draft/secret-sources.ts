/** Finds the files from which a project's authors create the Secrets and ConfigMaps that its manifests lack. */
import { existsSync } from 'node:fs'
import { basename, dirname, resolve } from 'node:path'
import { isEnvFile, isExample } from '../../../engine/archive/secret-files.ts'
import type { AppEntry, DataEntry } from '../../../engine/inventory/app-entry.ts'
import type { AnyObject, ObjectRef } from '../../../kube/api/objects.ts'
import { listReferences, stringsAt } from '../../../kube/manifest/references.ts'
import { findCommands } from '../read/declared-builds.ts'
import { readEnvFile } from '../read/env-file.ts'
import { isInside, listProjectFiles } from '../read/project.ts'

type DataSources = Pick<AppEntry, 'secrets' | 'configMaps'>

/**
 * The Secrets and ConfigMaps that `parts[index]` is the first to refer to, with absolute paths. The source is a
 * `kubectl create` command in the project, or else the only env file with all keys.
 */
export function findDataSources(root: string, parts: readonly (readonly AnyObject[])[], index: number): DataSources {
  const files = listProjectFiles(root)
  const objects = parts.flat()
  const references = parts.flatMap((own, part) => own.flatMap(listReferences).map(each => ({ ...each, part })))
  const findSourcesFor = (kind: string): Record<string, DataEntry> => {
    // A SealedSecret or an ExternalSecret stands for the Secret of its name.
    const defined = objects.filter(object => object.kind.endsWith(kind)).map(({ metadata }) => metadata.name)
    const unmet = references.filter(({ ref }) => ref.kind === kind && !defined.includes(ref.name))
    return Object.fromEntries(
      [...new Map(unmet.map(({ ref }) => [ref.name, ref]))].flatMap(([name, ref]) => {
        if (unmet.find(other => other.ref.name === name)?.part !== index) return []
        const keys = unmet.flatMap(other => (other.ref.name === name ? stringsAt(other.holder.value, 'key') : []))
        const entry = findCreateCommand(root, files, ref) ?? findEnvFile(files, keys)
        return entry ? [[name, entry]] : []
      }),
    )
  }
  return { secrets: findSourcesFor('Secret'), configMaps: findSourcesFor('ConfigMap') }
}

function findCreateCommand(root: string, files: readonly string[], { kind, name }: ObjectRef): DataEntry | undefined {
  const create = kind === 'Secret' ? /\bcreate secret generic/ : /\bcreate (?:configmap|cm)/
  for (const { file, args } of findCommands(root, files, create)) {
    const text = args.join(' ')
    if (!args.includes(name) || text.includes('--from-literal')) continue
    const sources = [...text.matchAll(/--from-(env-)?file[= ](?:([\w.-]+)=)?(\S+)/g)].map(
      ([, isEnv, key, path = '']) => {
        const places = [dirname(file), root].map(folder => resolve(folder, path))
        return { isEnv, key, path: places.find(place => isInside(place, root) && existsSync(place)) ?? '' }
      },
    )
    const paths = sources.map(({ path }) => path)
    if (paths.length === 0 || paths.includes('')) continue
    if (sources.some(({ isEnv }) => isEnv)) return { envFile: paths }
    if (sources.every(({ key }) => !key)) return { files: paths }
    return { files: Object.fromEntries(sources.map(({ key, path }) => [key ?? basename(path), path])) }
  }
  return undefined
}

function findEnvFile(files: readonly string[], keys: readonly string[]): DataEntry | undefined {
  const envFile = files
    .filter(file => isEnvFile(file) && !isExample(file) && !/test/i.test(basename(file)))
    .filter(file => keys.length > 0 && hasKeys(file, keys))
  return envFile.length === 1 ? { envFile } : undefined
}

function hasKeys(file: string, keys: readonly string[]): boolean {
  try {
    const values = readEnvFile(file)
    return keys.every(key => key in values)
  } catch {
    // Not an error: the app may not even use this file.
    return false
  }
}
