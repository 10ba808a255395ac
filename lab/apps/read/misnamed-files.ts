/** Finds the files of a project that its tools would read under a slightly different name. */
import { basename, dirname } from 'node:path'
import { findMisnamed, isNearly, type Misnamed } from '../../../engine/inventory/near-names.ts'
import { findMisnamedManifest, findMisnamedSource } from '../../../kube/manifest/read/files.ts'
import { listProjectFiles } from './project.ts'

/** In the order in which Compose prefers them. */
export const composeNames: readonly string[] = [
  'compose.yaml',
  'compose.yml',
  'docker-compose.yml',
  'docker-compose.yaml',
]

export const composeOverrideNames: readonly string[] = composeNames.map(name => name.replace('.', '.override.'))

const optionalFiles = [composeNames, composeOverrideNames, ['.dockerignore'], ['skaffold.yaml', 'skaffold.yml']]

export function listMisnamedFiles(root: string): readonly Misnamed[] {
  const files = listProjectFiles(root)
  const found = [
    ...[...new Set(files.map(dirname))].map(findMisnamedSource),
    ...files.map(file => {
      const names = optionalFiles.find(each => each.some(name => isNearly(basename(file), name)))
      return names ? findMisnamed(dirname(file), names) : findMisnamedManifest(file)
    }),
  ].filter(misnamed => misnamed !== undefined)
  return found.filter(({ path }, index) => found.findIndex(other => other.path === path) === index)
}
