/**
 * Reads the image builds that a project declares in Compose files, skaffold.yaml, CI workflows, scripts and READMEs.
 */
import { readFileSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { fieldAt } from '../../kube/manifest/read/parsed.ts'
import { listProjectFiles } from './project.ts'

export interface DeclaredBuild {
  readonly dockerfile: string
  readonly context: string
  readonly image: string | undefined
  readonly service?: string
  /** The file that declares the build. */
  readonly file: string
  readonly target: string | undefined
  /** Build arguments, except those whose values come from the environment. */
  readonly args: Readonly<Record<string, string>>
  /** Parsed from a `docker build` command, which is assumed to run in the project root. */
  readonly isGuess?: true
}

/** `files` are those of the project, without hidden folders. */
export function findDeclaredBuilds(root: string, files: readonly string[]): readonly DeclaredBuild[] {
  return [
    ...files.filter(file => /(compose|skaffold)[^/]*\.ya?ml$/.test(file)).flatMap(readCompose),
    ...listWorkflows(root).flatMap(file => readBuildActions(file, root)),
    ...findCommands(root, files, /\b(?:docker|podman)(?: buildx| image)? build/).flatMap(command =>
      readBuildCommand(command, root),
    ),
  ]
}

const listWorkflows = (root: string): readonly string[] => listProjectFiles(join(root, '.github/workflows'))

interface Command {
  readonly file: string
  readonly args: readonly string[]
}

/** Finds commands that begin with `start` in workflows, scripts and READMEs, and returns their arguments. */
export function findCommands(root: string, files: readonly string[], start: RegExp): readonly Command[] {
  const scripts = files.filter(file => /(\.sh|\/(readme[^/]*|makefile|jenkinsfile|\.gitlab-ci\.yml))$/i.test(file))
  return [...listWorkflows(root), ...scripts].flatMap(file => {
    const text = readOrEmpty(file)
      .replace(/\\\r?\n/g, ' ')
      .replace(/\$\{\{.*?\}\}/g, '$variable')
    const commands = text.matchAll(new RegExp(`${start.source} ([^\n;&|>\`#]+)`, 'g'))
    return [...commands].map(([, words = '']) => ({ file, args: words.replace(/["']/g, '').trim().split(/\s+/) }))
  })
}

function textAt(value: unknown, ...path: string[]): string | undefined {
  const text = fieldAt(value, path)
  return typeof text === 'string' ? text : undefined
}

const itemsAt = (value: unknown, ...path: string[]): readonly unknown[] => Object.values(fieldAt(value, path) ?? {})

/** Replaces `${NAME:-default}` by its default. Undefined if the value needs a variable. */
function constantOf(value: unknown): string | undefined {
  if (value === undefined || typeof value === 'object') return undefined
  const text = String(value).replace(/\$\{\w+:?-([^${}]*)\}/g, '$1')
  return /\$|\{\{|</.test(text) ? undefined : text
}

/** `args` is a mapping, or a list of `NAME=value`. */
function readOptions(file: string, target: unknown, args: unknown): Pick<DeclaredBuild, 'file' | 'target' | 'args'> {
  const pairs = Array.isArray(args) ? args.map(arg => String(arg).trim().split(/=(.*)/s)) : Object.entries(args ?? {})
  const constants = pairs.map(([name, value]) => [name, constantOf(value)]).filter(([, value]) => value !== undefined)
  return { file, target: constantOf(target) || undefined, args: Object.fromEntries(constants) }
}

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
        ...readOptions(file, textAt(entry, 'build', 'target'), fieldAt(entry, ['build', 'args'])),
        ...locate(textAt(entry, 'build') ?? textAt(entry, 'build', 'context'), textAt(entry, 'build', 'dockerfile')),
      })),
    ...itemsAt(document, 'build', 'artifacts').map(artifact => ({
      image: textAt(artifact, 'image'),
      ...readOptions(file, textAt(artifact, 'docker', 'target'), fieldAt(artifact, ['docker', 'buildArgs'])),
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
        ...readOptions(workflow, textAt(step, 'with', 'target'), textAt(step, 'with', 'build-args')?.split('\n')),
        ...locateFrom(root, textAt(step, 'with', 'context'), textAt(step, 'with', 'file')),
      })),
    )
}

const stringOption = { type: 'string', multiple: true } as const
const buildOptions = {
  tag: { ...stringOption, short: 't' },
  file: { ...stringOption, short: 'f' },
  'build-arg': stringOption,
  target: stringOption,
  platform: stringOption,
  label: stringOption,
  network: stringOption,
  'cache-from': stringOption,
} as const

function readBuildCommand({ file, args }: Command, root: string): readonly DeclaredBuild[] {
  const { values, positionals } = parseArgs({ args: [...args], options: buildOptions, strict: false })
  const buildPaths = locateFrom(root, positionals[0], values.file?.map(String)[0])
  // `docker build .` usually follows a `cd`.
  if (dirname(buildPaths.dockerfile) === root) return []
  const options = readOptions(file, values.target?.[0], values['build-arg'])
  return (values.tag ?? []).map(image => ({ image: String(image), ...buildPaths, ...options, isGuess: true as const }))
}

const maxHintBytes = 2 ** 20

/** Returns '' for an unreadable or large file: it belongs to another tool, so that is not an error in the app. */
export function readOrEmpty(file: string): string {
  try {
    const stats = statSync(file)
    return stats.isFile() && stats.size <= maxHintBytes ? readFileSync(file, 'utf8') : ''
  } catch {
    return ''
  }
}

export function readDocuments(file: string): readonly unknown[] {
  try {
    return parseAllDocuments(readOrEmpty(file), { merge: true, logLevel: 'silent' }).map(each => each.toJS())
  } catch {
    return []
  }
}
