/** Finds the commands with which a project's scripts compile its programs before `docker build`. It runs nothing. */

import { existsSync } from 'node:fs'
import { basename, dirname, join, relative, resolve } from 'node:path'
import type { ImageEntry } from '../../../engine/inventory/app-entry.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { withoutPattern } from '../../../kube/images/dockerfile.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { readOrEmpty } from './declared-builds.ts'
import { readDockerfileOf, toBuild } from './dockerfile.ts'
import { isInside, listProjectFiles } from './project.ts'

/** An item of `prebuild`, with absolute paths inside the project. */
export interface ScriptBuild {
  readonly run: string
  readonly cwd: string
  readonly sources: readonly string[]
  readonly creates: readonly string[]
  /** `run.sh:3`. */
  readonly place: string
  /** Where the same script builds something else into the same file. */
  readonly overwrittenAt?: string
}

type Paths = Pick<ScriptBuild, 'sources' | 'creates'>

/** Those of scripts come before those of READMEs. A command with a variable is skipped. */
export function findScriptBuilds(root: string): readonly ScriptBuild[] {
  const files = listProjectFiles(root)
  const builds = [/\.sh$/, /\/makefile$/i, /\/readme[^/]*$/i]
    .flatMap(name => files.filter(file => name.test(file)))
    .flatMap(file => readScript(file, root))
    .filter(
      ({ sources, creates }) => sources.length > 0 && [...sources, ...creates].every(path => isInside(path, root)),
    )
  const fileOf = ({ place }: ScriptBuild) => place.replace(/:\d+$/, '')
  // Commands that differ only in variables such as GOOS are alternatives.
  const workOf = ({ run, cwd }: ScriptBuild) => `${cwd} ${run.replace(/^(\w+=\S* +)*/, '')}`
  return builds.flatMap(build => {
    const same = builds.filter(other => other.creates[0] === build.creates[0])
    const rival = same.find(other => fileOf(other) === fileOf(build) && workOf(other) !== workOf(build))
    return same[0] === build ? { ...build, ...(rival && { overwrittenAt: rival.place }) } : []
  })
}

/** Whether a script writes different programs to one file, each before it builds one of these images. */
export const isSharedOutput = (build: ScriptBuild, images: readonly ImageEntry[]): boolean =>
  build.overwrittenAt !== undefined && images.filter(image => findCopiedBuilds([build], [image]).length > 0).length > 1

export const ownFileAdvice = 'Let each command write a file of its own, and copy that one in its Dockerfile'

export const warnOfSharedOutputs = (builds: readonly ScriptBuild[], images: readonly ImageEntry[]): readonly string[] =>
  builds
    .filter(build => isSharedOutput(build, images))
    .map(
      ({ place, overwrittenAt = '', creates }) =>
        `${place} and ${overwrittenAt} both write ${creates.map(showPath).join(', ')}, so the images that copy it would all get the same program. ${ownFileAdvice}`,
    )

/** The builds whose output one of these images copies, unless its Dockerfile runs a build tool itself. */
export function findCopiedBuilds(
  builds: readonly ScriptBuild[],
  images: readonly ImageEntry[],
): readonly ScriptBuild[] {
  const copied = images.flatMap(listCopiedPaths)
  return builds.filter(({ creates }) =>
    creates.some(output => copied.some(path => isInside(output, path) || isInside(path, output))),
  )
}

export function listCopiedPaths(image: ImageEntry): readonly string[] {
  const { copies = [], text = '' } = readDockerfileOf(toBuild('', image)) ?? {}
  if (/\b(go build|mvnw?|gradlew?|make|gcc|g\+\+) /.test(text.replace(/^\s*#.*/gm, ''))) return []
  return copies.flatMap(({ sources }) => sources.map(source => join(image.context, withoutPattern(source))))
}

function readScript(file: string, root: string): readonly ScriptBuild[] {
  const builds: ScriptBuild[] = []
  const exported: string[] = []
  // One folder for each open subshell. It is undefined after a `cd` whose target is unknown.
  let folders: (string | undefined)[] = [dirname(file)]
  for (const { text, line } of listLines(readOrEmpty(file))) {
    // make starts a shell for each line.
    if (/makefile$/i.test(file)) folders = [dirname(file)]
    // A README's next code block rarely goes on in a folder outside of the project.
    if (/^\s*```/.test(text) && folders.at(-1) === undefined) folders = [dirname(file)]
    for (const [token] of text.matchAll(/[()]|(?:"[^"]*"|'[^']*'|\$\([^)]*\)|[^;&|()])+/g)) {
      const command = token.trim().replace(/^(@|\$ )/, '')
      const words = splitWords(command)
      const [program, ...args] = words.slice(words.findIndex(word => !/^(\w+=|env$)/.test(word)))
      const cwd = folders.at(-1)
      if (command === '(') folders.push(cwd)
      else if (command === ')' || program === 'popd') folders.length = Math.max(1, folders.length - 1)
      else if (program === 'pushd') folders.push(changeFolder(cwd, args[0], file, root))
      else if (program === 'cd') folders.splice(-1, 1, changeFolder(cwd, args[0], file, root))
      else if (program === 'export') exported.push(...args.filter(word => /^(CGO_|GO)\w+=\w+$/.test(word)))
      else if (cwd === undefined || /[$`<>]/.test(command)) continue
      else if (program === 'mv' || program === 'cp') followCopy(builds, program, args, cwd)
      else {
        const paths = findPaths(basename(program ?? ''), args, cwd)
        if (paths)
          builds.push({ run: [...exported, command].join(' '), cwd, ...paths, place: `${showPath(file)}:${line}` })
      }
    }
  }
  return builds
}

/** Without comments, and with continuation lines joined. */
function listLines(script: string): readonly { readonly text: string; readonly line: number }[] {
  let next = 1
  return script.split(/(?<!\\\r?)\n/).map(text => {
    const line = next
    next += text.split('\n').length
    return { text: text.replace(/\s*\\\r?\n\s*/g, ' ').replace(/(^|\s)#.*/, ''), line }
  })
}

const splitWords = (command: string): readonly string[] =>
  (command.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map(word => word.replace(/["']/g, ''))

function changeFolder(cwd: string | undefined, target = '~', file: string, root: string): string | undefined {
  if (target.startsWith('$(dirname')) return resolve(dirname(file), target.replace(/^[^)]*\)/, '.'))
  // After `git clone`, a path in a README begins with the name of the project.
  const fromTop = /readme/i.test(basename(file))
    ? [resolve(root, target), resolve(root, target.replace(/^[^/]*/, '.'))]
    : []
  return [...(cwd ? [resolve(cwd, target)] : []), ...fromTop, ...mapHomePath(target, root)].find(
    place => isInside(place, root) && isFolder(place),
  )
}

/** What a path in the author's home may mean: for `~/shop/api`, `shop/api`, `api`, or a project that is named `api`. */
function mapHomePath(path: string, root: string): readonly string[] {
  const names = /^(?:~|\/(?:home|Users)\/[^/]+)\/(.+?)\/?$/.exec(path)?.[1]?.split('/') ?? []
  const folders = names.map((_, index) => resolve(root, ...names.slice(index)))
  return names.at(-1) === basename(root) ? [...folders, root] : folders
}

/** A script may compile a program, and then put it beside its Dockerfile. */
function followCopy(builds: ScriptBuild[], program: string, args: readonly string[], cwd: string): void {
  const [from, to, more] = args.filter(word => !word.startsWith('-')).map(path => resolve(cwd, path))
  const index = builds.findLastIndex(({ creates }) => creates[0] === from)
  const build = builds[index]
  if (!build || !from || !to || more || isFolder(from)) return
  const target = isFolder(to) ? join(to, basename(from)) : to
  const copy = [program, ...[from, target].map(path => quote(relative(build.cwd, path)))].join(' ')
  builds[index] = { ...build, run: `${build.run} && ${copy}`, creates: [target] }
}

/** Undefined unless the command is a build whose output is known. */
function findPaths(program: string, args: readonly string[], cwd: string): Paths | undefined {
  const existing = (...names: readonly string[]) => names.map(name => resolve(cwd, name)).filter(existsSync)
  const output = /(?:^|\n)-o[\n=](.+)/.exec(args.join('\n'))?.[1]
  if (program === 'go' && args[0] === 'build') return findGoPaths(args, output, cwd)
  if (/^(gcc|g\+\+|cc|clang(\+\+)?)$/.test(program) && output && !args.includes('-c')) {
    // The headers lie beside the sources.
    const folders = args.filter(word => /\.(c|cc|cpp)$/.test(word)).map(dirname)
    return { sources: existing(...new Set(folders)), creates: [resolve(cwd, output)] }
  }
  if (/^mvnw?$/.test(program) && args.some(word => /^(package|install|verify)$/.test(word)) && existing('pom.xml')[0])
    return { sources: existing('pom.xml', 'src'), creates: [join(cwd, 'target')] }
  if (/^gradlew?$/.test(program) && args.some(word => /^(build|assemble|bootJar|jar)$/.test(word)))
    return { sources: existing('build.gradle', 'build.gradle.kts', 'src'), creates: [join(cwd, 'build/libs')] }
  return undefined
}

function findGoPaths(args: readonly string[], output: string | undefined, cwd: string): Paths | undefined {
  const last = args.at(-1) ?? ''
  const isPackage = args.length > 1 && last !== output && !last.startsWith('-') && existsSync(resolve(cwd, last))
  const source = isPackage ? resolve(cwd, last) : cwd
  let module = isFolder(source) ? source : dirname(source)
  while (module !== dirname(module) && !existsSync(join(module, 'go.mod'))) module = dirname(module)
  const hasModule = existsSync(join(module, 'go.mod'))
  if (last.endsWith('...') || (!hasModule && !last.endsWith('.go'))) return undefined
  // Go names a program after its file, its folder or its module.
  const modulePath = source === module && /^module +(\S+)/m.exec(readOrEmpty(join(module, 'go.mod')))?.[1]
  const name = basename(modulePath || source, '.go')
  const target = resolve(cwd, output ?? name)
  const isIntoFolder = output !== undefined && (output.endsWith('/') || isFolder(target))
  return { sources: [hasModule ? module : dirname(source)], creates: [isIntoFolder ? join(target, name) : target] }
}
