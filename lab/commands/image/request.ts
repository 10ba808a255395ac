// Checks the command line of `image`, before the lab is contacted.

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { usageError } from '../../../engine/errors.ts'
import { assertNotMisnamed } from '../../../engine/inventory/near-names.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { type ImageBuild, isFolder, repositoryName } from '../../../kube/images/context.ts'
import { parseName, shortenName, stripTag } from '../../../kube/images/loaded.ts'

/** Names are qualified. */
export type ImageRequest =
  | { readonly action: 'list' }
  | {
      readonly action: 'build'
      readonly names: readonly string[]
      readonly build: ImageBuild
      readonly noCache: boolean
    }
  | { readonly action: 'load'; readonly names: readonly string[]; readonly sources: readonly string[] }
  | { readonly action: 'remove'; readonly names: readonly string[] }

export type CommandLine = Pick<Options, 'args' | 'rest' | 'values' | 'lists' | 'extra'>

const actions = new Map([
  ['build', { usage: 'build -t NAME FOLDER', flags: ['tag', 'file', 'buildArg', 'target', 'noCache'] }],
  ['load', { usage: 'load IMAGE_OR_ARCHIVE', flags: ['tag'] }],
  ['list', { usage: 'list', flags: [] }],
  ['remove', { usage: 'remove NAME', flags: [] }],
])

/** As in Docker and minikube. */
const aliases = new Map(Object.entries({ ls: 'list', rm: 'remove' }))

export function parseRequest(line: CommandLine): ImageRequest {
  const { args, rest, values, lists = {} } = line
  const noCache = line.extra.cache === false
  const verb = args.action || 'list'
  const action = aliases.get(verb) ?? verb
  const syntax = actions.get(action)
  if (!syntax)
    throw usageError({
      message: `image has no action ${JSON.stringify(verb)}`,
      next: didYouMean(verb, [...actions.keys()], 'there are'),
    })
  const invalid = (why: string) =>
    usageError({ message: `image ${action} ${why}`, next: `Write: image ${syntax.usage}` })
  const foreign = Object.keys({ ...values, ...lists, ...(noCache && { noCache }) }).find(
    flag => !syntax.flags.includes(flag),
  )
  if (foreign) throw invalid(`has no flag --${foreign.replace(/[A-Z]/, '-$&').toLowerCase()}`)
  const names = parseNames(lists.tag ?? [])
  if (action === 'list') {
    if (rest.length > 0) throw invalid('takes no name')
    return { action }
  }
  if (action === 'build') {
    if (!names[0]) throw invalid('needs a name for the image')
    if (!rest[0] || rest.length > 1) throw invalid('needs one folder, such as . for the current one')
    return { action, names, build: parseBuild(names[0], resolve(rest[0]), line), noCache }
  }
  if (rest.length === 0) throw invalid('needs an image')
  return action === 'load' ? { action, names, sources: rest } : { action: 'remove', names: parseNames(rest) }
}

const parseNames = (written: readonly string[]): readonly string[] => [...new Set(written.map(parseName))]

/** As in Docker, `--file` is relative to the current folder, and not to the context. */
function parseBuild(name: string, folder: string, { values: { file, target }, lists }: CommandLine): ImageBuild {
  if (!isFolder(folder))
    throw usageError({
      code: 'image-folder',
      message: 'The build context is not a folder',
      place: folder,
      next: 'Name the folder with the sources. A Dockerfile with another name or place goes after -f.',
    })
  const dockerfileNames = ['Dockerfile', 'dockerfile', 'Containerfile']
  if (!file) assertNotMisnamed(folder, dockerfileNames)
  const usual = dockerfileNames.find(name => existsSync(join(folder, name)))
  return {
    name: repositoryName(shortenName(stripTag(name))),
    folder,
    dockerfile: file ? resolve(file) : join(folder, usual ?? 'Dockerfile'),
    args: Object.fromEntries((lists?.buildArg ?? []).flatMap(parseBuildArg)),
    ...(target && { target }),
  }
}

/** As in Docker, a name alone takes the value of its environment variable, or else keeps its default. */
function parseBuildArg(text: string): readonly (readonly [string, string])[] {
  const [, name = '', value = process.env[name]] = /^([^=\s]+)(?:=(.*))?$/s.exec(text) ?? []
  if (!name) throw usageError({ message: 'A --build-arg has no valid name', next: 'Write: --build-arg NAME=VALUE' })
  return value === undefined ? [] : [[name, value]]
}
