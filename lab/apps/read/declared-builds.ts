/**
 * Reads the image builds that a project declares in Compose files, skaffold.yaml, CI workflows, scripts and READMEs.
 */

import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { decodeText } from '../../../engine/state/text-file.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { fieldAt } from '../../../kube/manifest/read/parsed.ts'
import { repositoryOf } from '../../../kube/systems/images.ts'
import { isInside, listProjectFiles } from './project.ts'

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
  /** Parsed from a `docker build` command, whose working directory is not certain. */
  readonly isGuess?: true
  /** Counts only for proposals: an entry with only `folder` must keep building the same files. */
  readonly isProposal?: true
}

/** `files` are those of the project, without hidden folders. */
export function findDeclaredBuilds(root: string, files: readonly string[]): readonly DeclaredBuild[] {
  const commands = findCommands(root, files, /\b(?:docker|podman)(?: buildx| image)? build/).flatMap(command =>
    readBuildCommand(command, root),
  )
  // A README may name the folder for `docker build .` only in its prose.
  const isVague = ({ dockerfile, context }: DeclaredBuild) => dirname(dockerfile) === root && context === root
  return [
    ...files.filter(file => /(compose|skaffold)[^/]*\.ya?ml$/.test(file)).flatMap(readCompose),
    ...listWorkflows(root).flatMap(file => readBuildActions(file, root)),
    ...commands
      .filter(build => !isVague(build) || commands.some(other => areVersions(build, other)))
      .toSorted((one, other) => Number(!one.image) - Number(!other.image)),
  ]
}

/** Whether two tags of an image come from one Dockerfile with different options, as for a canary. */
const areVersions = (one: DeclaredBuild, other: DeclaredBuild): boolean =>
  one.dockerfile === other.dockerfile &&
  one.image !== other.image &&
  repositoryOf(one.image ?? '') === repositoryOf(other.image ?? '') &&
  !isDeepStrictEqual([one.target, one.args], [other.target, other.args])

const listWorkflows = (root: string): readonly string[] => listProjectFiles(join(root, '.github/workflows'))

export interface Command {
  readonly file: string
  /** Where it may run, the likeliest first. */
  readonly folders: readonly string[]
  readonly args: readonly string[]
  /** `args`, with the values of the variables that the file sets to a constant. */
  readonly expanded: readonly string[]
}

/** Finds commands that begin with `start` in workflows, scripts and READMEs, and returns their arguments. */
export function findCommands(root: string, files: readonly string[], start: RegExp): readonly Command[] {
  const scripts = files.filter(file => /(\.sh|\/(readme[^/]*|makefile|jenkinsfile|\.gitlab-ci\.yml))$/i.test(file))
  return [...listWorkflows(root), ...scripts].flatMap(file => {
    const text = readOrEmpty(file)
      .replace(/\\\r?\n/g, ' ')
      .replace(/\$\{\{ *env\.(\w+) *\}\}/g, (_, name) => `\${${name}}`)
      .replace(/\b(docker|podman) .*/g, line => line.replace(/<\w([\w -]*\w)?>/g, '$placeholder'))
      .replace(/\$\{\{.*?\}\}/g, '$variable')
    const expand = createExpander(text)
    const defaults = [dirname(file), root]
    // make starts a shell for each line, and a workflow for each step.
    const shells = /makefile$/i.test(file) ? text.split('\n') : /\.ya?ml$/.test(file) ? text.split(/- name:/) : [text]
    const pattern = new RegExp(`${changeOfFolder.source}|${start.source} ([^\n;&|>\`#]+)`, 'g')
    return shells.flatMap(shell => {
      let folders = defaults
      return [...shell.replace(/["']/g, '').matchAll(pattern)].flatMap(([, target, words = '']) => {
        if (target === undefined) return { file, folders, args: splitWords(words), expanded: splitWords(expand(words)) }
        // After `git clone`, a path begins with the name of the project.
        const places = [...folders.map(folder => resolve(folder, target)), resolve(root, target.replace(/^[^/]*/, '.'))]
        folders = [...places.filter(place => isInside(place, root) && isFolder(place)).slice(0, 1), ...defaults]
        return []
      })
    })
  })
}

export interface Applied {
  /** The files and folders that the project's `kubectl apply -f` and `kubectl create -f` commands name. */
  readonly paths: readonly string[]
  /** False if a command names something else, such as a pattern, a variable or its standard input. */
  readonly isComplete: boolean
}

export function findApplied(root: string): Applied {
  const commands = findCommands(root, listProjectFiles(root), /\bkubectl (?:-\S+ (?:\w\S* )?){0,4}(?:apply|create)/)
  const named = commands.flatMap(({ folders, expanded }) =>
    [...expanded.join(' ').matchAll(/(?:^| )(?:-f|--filename)(?:[= ](\S+)|$)/g)]
      .filter(([, path]) => !path?.includes('://'))
      .map(([, path = '-']) =>
        folders.map(folder => resolve(folder, path)).find(place => isInside(place, root) && existsSync(place)),
      ),
  )
  return { paths: named.filter(path => path !== undefined), isComplete: !named.includes(undefined) }
}

/** Knows `NAME=value` of a script or Makefile and `NAME: value` of a workflow, unless a name has several values. */
function createExpander(text: string): (words: string) => string {
  const constants = new Map<string, string | undefined>()
  for (const [, name = '', written = ''] of text.matchAll(/^[ \t]*(?:export )?([A-Z][A-Z\d_]*)(?: *[:?]?=|: )(.*)/gm)) {
    const value = /^[\w./:-]+$/.exec(constantOf(written.replace(/ #.*|["']/g, '').trim()) ?? '')?.[0]
    constants.set(name, constants.has(name) && constants.get(name) !== value ? undefined : value)
  }
  return words =>
    words.replace(
      /\$(?:[{(](\w+)[})]|(\w+))/g,
      (variable, enclosed, bare) => constants.get(enclosed ?? bare) ?? variable,
    )
}

const changeOfFolder = /(?<![\w/-])(?:cd|pushd|working-directory:) +([^\s;&|`)\0]{1,200})/

/** Without the parenthesis that ends a subshell. */
const splitWords = (words: string): readonly string[] =>
  (words.includes('(') ? words : words.replace(/\)\s*$/, '')).trim().split(/\s+/)

export function textAt(value: unknown, ...path: string[]): string | undefined {
  const text = fieldAt(value, path)
  return typeof text === 'string' ? text : undefined
}

export const itemsAt = (value: unknown, ...path: string[]): readonly unknown[] =>
  Object.values(fieldAt(value, path) ?? {})

/** Replaces `${NAME:-default}` by its default. Undefined if the value needs a variable. */
export function constantOf(value: unknown): string | undefined {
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
  // If the context lacks the Dockerfile, Skaffold looks in its working directory.
  const locateArtifact = (folder?: string, dockerfile = 'Dockerfile') => {
    const paths = locate(folder, dockerfile)
    if (existsSync(paths.dockerfile)) return paths
    return { ...paths, dockerfile: resolve(dirname(file), dockerfile), isProposal: true as const }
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
      ...locateArtifact(textAt(artifact, 'context'), textAt(artifact, 'docker', 'dockerfile')),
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

function readBuildCommand({ file, folders, args, expanded }: Command, root: string): readonly DeclaredBuild[] {
  const parse = (words: readonly string[]) => parseArgs({ args: [...words], options: buildOptions, strict: false })
  const written = parse(args)
  // A build argument from a variable may be a password.
  const options = readOptions(file, written.values.target?.[0], written.values['build-arg'])
  const readIn = (folder: string, { values, positionals }: typeof written): readonly DeclaredBuild[] => {
    const paths = locateFrom(folder, positionals[0], values.file?.map(String)[0])
    // Without a tag, a command still says in which context its Dockerfile is built.
    const images = values.tag?.map(String) ?? (values.file && positionals.length === 1 ? [undefined] : [])
    return images.map(image => ({ image, ...paths, ...options, isGuess: true }))
  }
  const likeliest = folders
    .map(folder => readIn(folder, parse(expanded)))
    .find(([build]) => build && existsSync(build.dockerfile))
  const proposals = (likeliest ?? []).map(build => ({ ...build, isProposal: true as const }))
  return [...proposals, ...readIn(root, written).filter(({ dockerfile }) => dirname(dockerfile) !== root)]
}

const maxHintBytes = 2 ** 20

/** Returns '' for an unreadable or large file: it belongs to another tool, so that is not an error in the app. */
export function readOrEmpty(file: string): string {
  try {
    const stats = statSync(file)
    return stats.isFile() && stats.size <= maxHintBytes ? decodeText(readFileSync(file)) : ''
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
