/** Reads which images a project says that it builds: in Compose files, skaffold.yaml, CI workflows, scripts and READMEs. */
import { readFileSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { fieldAt } from '../../kube/manifest/read/reading.ts'
import { listProject } from './project.ts'

/** Targets and arguments are not taken: they are usually for development, or come from variables. */
export interface DeclaredBuild {
  readonly dockerfile: string
  readonly context: string
  readonly image: string | undefined
  readonly service?: string
  /** From a command, whose working directory is assumed to be the project's. */
  readonly isGuess?: true
}

/** `files` are those of the project, without hidden folders. */
export function findDeclaredBuilds(root: string, files: readonly string[]): readonly DeclaredBuild[] {
  const workflows = listProject(join(root, '.github/workflows'))
  const scripts = files.filter(file => /(\.sh|\/(readme[^/]*|makefile|jenkinsfile|\.gitlab-ci\.yml))$/i.test(file))
  return [
    ...files.filter(file => /(compose|skaffold)[^/]*\.ya?ml$/.test(file)).flatMap(readCompose),
    ...workflows.flatMap(file => readBuildActions(file, root)),
    ...[...workflows, ...scripts].flatMap(file => readBuildCommands(file, root)),
  ]
}

function textAt(value: unknown, ...path: string[]): string | undefined {
  const text = fieldAt(value, path)
  return typeof text === 'string' ? text : undefined
}

const itemsAt = (value: unknown, ...path: string[]): readonly unknown[] => Object.values(fieldAt(value, path) ?? {})

/** A Compose file or a skaffold.yaml. */
function readCompose(file: string): readonly DeclaredBuild[] {
  const locate = (folder = '.', dockerfile = 'Dockerfile') => {
    const context = resolve(dirname(file), folder)
    return { context, dockerfile: resolve(context, dockerfile) }
  }
  return readDocuments(file).flatMap(document => [
    ...Object.entries(fieldAt(document, ['services']) ?? {})
      .filter(([, entry]) => fieldAt(entry, ['build']))
      .map(([service, entry]) => ({
        service,
        image: textAt(entry, 'image'),
        ...locate(textAt(entry, 'build') ?? textAt(entry, 'build', 'context'), textAt(entry, 'build', 'dockerfile')),
      })),
    ...itemsAt(document, 'build', 'artifacts').map(artifact => ({
      image: textAt(artifact, 'image'),
      ...locate(textAt(artifact, 'context'), textAt(artifact, 'docker', 'dockerfile')),
    })),
  ])
}

/** As for `docker build`, the Dockerfile is relative to the working directory. */
const locateFrom = (root: string, context = '.', file = join(context, 'Dockerfile')) => ({
  context: resolve(root, context),
  dockerfile: resolve(root, file),
})

function readBuildActions(workflow: string, root: string): readonly DeclaredBuild[] {
  return readDocuments(workflow)
    .flatMap(document => itemsAt(document, 'jobs'))
    .flatMap(job => itemsAt(job, 'steps'))
    .filter(step => textAt(step, 'uses')?.startsWith('docker/build-push-action'))
    .flatMap(step =>
      (textAt(step, 'with', 'tags') ?? '').split(/[,\n]/).map(image => ({
        image: image.trim(),
        ...locateFrom(root, textAt(step, 'with', 'context'), textAt(step, 'with', 'file')),
      })),
    )
}

const valued = { type: 'string', multiple: true } as const
const buildOptions = {
  ...{ tag: { ...valued, short: 't' }, file: { ...valued, short: 'f' } },
  ...{ 'build-arg': valued, target: valued, platform: valued, label: valued, network: valued, 'cache-from': valued },
} as const

function readBuildCommands(file: string, root: string): readonly DeclaredBuild[] {
  const text = readHint(file)
    .replace(/\\\r?\n/g, ' ')
    .replace(/\$\{\{.*?\}\}/g, 'variable')
  return [...text.matchAll(/\b(?:docker|podman)(?: buildx| image)? build ([^\n;&|>`#]+)/g)].flatMap(
    ([, words = '']) => {
      const args = words.replace(/["']/g, '').trim().split(/\s+/)
      const { values, positionals } = parseArgs({ args, options: buildOptions, strict: false })
      const place = locateFrom(root, positionals[0], values.file?.map(String)[0])
      // `docker build .` usually follows a `cd`.
      if (dirname(place.dockerfile) === root) return []
      return (values.tag ?? []).map(image => ({ image: String(image), ...place, isGuess: true as const }))
    },
  )
}

const mostHintBytes = 2 ** 20

/** A file of another tool that cannot be read is no mistake of the app. */
function readHint(file: string): string {
  try {
    const stats = statSync(file)
    return stats.isFile() && stats.size <= mostHintBytes ? readFileSync(file, 'utf8') : ''
  } catch {
    return ''
  }
}

function readDocuments(file: string): readonly unknown[] {
  try {
    return parseAllDocuments(readHint(file), { merge: true, logLevel: 'silent' }).map(each => each.toJS())
  } catch {
    return []
  }
}
