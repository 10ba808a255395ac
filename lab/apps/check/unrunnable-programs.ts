/** Programs that a build or a container starts, and that cannot run. What the Dockerfile does not show has no finding. */

import { lstatSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path'
import { errorIf, type Problem, type Severity } from '../../../engine/errors.ts'
import { quote } from '../../../engine/shell/quote.ts'
import { listContext } from '../../../kube/images/context-files.ts'
import { type Instruction, isWithin, readAssignments, type Stage, splitCopy } from '../../../kube/images/dockerfile.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, type Field, stringsAt } from '../../../kube/manifest/references.ts'
import { parseExecForm, readContainerStart, type StartCommand } from '../read/container-start.ts'
import { type BuildOf, type Dockerfile, imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import type { Finding } from './finding.ts'
import { mustStart } from './scheduling.ts'
import { findMissingPrograms } from './uncopied-programs.ts'

export function findProgramProblems(objects: readonly Declared[], buildOf: BuildOf): readonly Finding[] {
  const inspected = new Set<string>()
  return objects.flatMap(declared => {
    const known = findMissingPrograms([declared], buildOf)
    const others = containerFields(declared.object).flatMap(container => {
      const dockerfile = readDockerfileOf(buildOf(declared, imageOf(container)))
      if (!dockerfile) return []
      const isNew = !inspected.has(dockerfile.build.name)
      inspected.add(dockerfile.build.name)
      const isKnown = known.some(({ path }) => path.join() === container.path.join())
      return [
        ...(isNew ? checkRuns(dockerfile).map(found => ({ ...found, declared, path: container.path })) : []),
        ...(isKnown ? [] : checkContainer(declared, container, dockerfile)),
      ]
    })
    return [...known, ...others]
  })
}

/** What a check reads of a copied file, and what later instructions must therefore leave as it is. */
type Aspect = 'mode' | 'content'

/** A stage up to one of its instructions. */
interface Image {
  readonly dockerfile: Dockerfile
  readonly aspect: Aspect
  /** `scratch`, a full image name, or undefined for another stage. */
  readonly base: string | undefined
  readonly layers: readonly Layer[]
  readonly workdir: string
}

interface Layer {
  readonly instruction: Instruction
  readonly workdir: string
}

/** Official images without an application: they start in `/`, and any entrypoint of theirs only runs its arguments. */
const plainBase =
  /^(scratch$|docker\.io\/library\/(alpine|busybox|debian|ubuntu|fedora|gcc|python|ruby|openjdk|eclipse-temurin|amazoncorretto):(?!.*onbuild))/
/** Node's entrypoint hands a file that is not executable to node. */
const nodeBase = /^docker\.io\/library\/node:(?!.*onbuild)/

/** Stands for the working directory of any other base. Paths below it may be the same as any absolute path. */
const unknownFolder = '/<workdir>'

function imageBefore(dockerfile: Dockerfile, stage: Stage, aspect: Aspect, end = stage.instructions.length): Image {
  const [from] = stage.instructions
  const pulled = stage.images.find(({ line }) => line === from?.line)?.reference
  const base = /^(--\S+\s+)*scratch(\s|$)/.test(from?.text ?? '') ? 'scratch' : pulled
  let workdir = base && (plainBase.test(base) || nodeBase.test(base)) ? '/' : unknownFolder
  const layers = stage.instructions.slice(0, end).map((instruction, index) => {
    if (instruction.name === 'WORKDIR')
      workdir = isLiteral(instruction.text) ? resolve(workdir, instruction.text) : `${unknownFolder}/${index}`
    return { instruction, workdir }
  })
  return { dockerfile, aspect, base, layers, workdir }
}

const isLiteral = (word: string): boolean => !/[$*?[\\"'<`~]|:\/\//.test(word)

interface Copy {
  /** Undefined unless they are plain paths of the build context. */
  readonly sources: readonly string[] | undefined
  /** Undefined if it has a variable. */
  readonly target: string | undefined
  readonly setsMode: boolean
}

function readCopy({ instruction: { name, text }, workdir }: Layer): Copy {
  const { flags, sources, target } = splitCopy(text)
  const mayUnpack = name === 'ADD' && sources.some(source => /\.(tar|t?gz|t?bz2?|t?xz|zst)$|^git@/.test(source))
  const isPlain = flags.every(flag => /^--(chown|chmod|link)/.test(flag)) && !mayUnpack && sources.every(isLiteral)
  return {
    sources: isPlain ? sources : undefined,
    target: isLiteral(target) ? resolve(workdir, target) : undefined,
    setsMode: flags.some(flag => flag.startsWith('--chmod')),
  }
}

const isCopy = ({ instruction: { name } }: Layer): boolean => name === 'COPY' || name === 'ADD'

/** Commands that leave the programs of the project alone. */
const keepsPrograms =
  /^(apt(-get)?|apk|dnf|yum|(python3? -m )?pip3? install|(add)?(user|group)(add)?|chown|mkdir|go mod download|rm -rf \/var\/\S+$)( |$)/
/** Commands that change a program, but not in this aspect. */
const keepsAspect: Readonly<Record<Aspect, RegExp>> = { mode: /^(dos2unix|sed -i)( |$)/, content: /^chmod / }

/** The commands of a script that fails if any of them does. Undefined for any other script. */
function splitCommands(script: string): readonly string[] | undefined {
  const commands = script.split('&&').map(command => command.trim().replace(/\s+/g, ' '))
  return commands.some(command => /[;|&`\n]|\$\(|<</.test(command)) ? undefined : commands
}

const isHarmless = (command: string, aspect: Aspect): boolean =>
  (keepsPrograms.test(command) || keepsAspect[aspect].test(command)) && !command.includes('>')

/** The first program that a script starts, apart from harmless commands. */
function findFirstProgram(script: string, aspect: Aspect): string | undefined {
  const command = splitCommands(script)?.find(each => !isHarmless(each, aspect))
  const program = /^(?:\w+=[\w./:-]* )*(?:exec )?([\w./+-]+)(?: |$)/.exec(command ?? '')?.[1]
  // The shell itself reads that file, which may change the folder or the PATH.
  return program === '.' || program === 'source' ? undefined : program
}

/** A file or folder that a `COPY` puts into the image. For the aspect `mode`, only a file that is not executable. */
interface Copied {
  readonly is: 'folder' | 'file'
  readonly source: string
  readonly line: number
}

/** `absent` means that the stage does not add the path; its base may have it. `possible` means that it may run. */
function lookUp({ dockerfile, aspect, layers }: Image, path: string): Copied | 'absent' | 'possible' {
  for (const layer of layers.toReversed()) {
    const { name, text, line } = layer.instruction
    if (name === 'RUN' && !splitCommands(text)?.every(command => isHarmless(command, aspect))) return 'possible'
    if (!isCopy(layer)) continue
    const { sources, target, setsMode } = readCopy(layer)
    if (!target || target.startsWith(unknownFolder) !== path.startsWith(unknownFolder)) return 'possible'
    if (!isWithin(path, target)) continue
    if (!sources) return 'possible'
    for (const source of sources.toReversed()) {
      const found = lookUpSource(dockerfile, source, relative(target, path))
      if (found === 'absent') continue
      if (found === 'possible') return found
      const mayRun = aspect === 'mode' && found.is === 'file' && (setsMode || lstatSync(found.source).mode & 0o111)
      return mayRun ? 'possible' : { ...found, line }
    }
  }
  return 'absent'
}

/** What a source of a `COPY` has for a path that is `inside` its target. */
function lookUpSource(
  { build }: Dockerfile,
  written: string,
  inside: string,
): Omit<Copied, 'line'> | 'absent' | 'possible' {
  const { folder, generated } = build
  const source = resolve(join(folder, join('/', written)))
  try {
    const stats = lstatSync(source, { throwIfNoEntry: false })
    if (!stats || stats.isSymbolicLink()) return 'possible'
    // The target of a file is its new name, or a folder of the base image.
    if (stats.isFile() && inside !== '' && inside !== basename(source)) return 'absent'
    const file = stats.isFile() ? source : join(source, inside)
    if (generated?.some(output => isWithin(file, output))) return 'possible'
    const found = lstatSync(file, { throwIfNoEntry: false })
    if (!found) return generated || hasLink(dirname(file), source) ? 'possible' : 'absent'
    if (found.isSymbolicLink()) return 'possible'
    const name = relative(folder, file)
    // A file that .dockerignore leaves out hides nothing of an earlier layer.
    if (name !== '' && !listContext(build, [name]).some(listed => isWithin(listed, name))) return 'possible'
    return { is: found.isFile() ? 'file' : 'folder', source: file }
  } catch {
    // A file that cannot be read is reported when the context is hashed.
    return 'possible'
  }
}

/** A link to an absolute path leads elsewhere in the image than here. */
const hasLink = (path: string, top: string): boolean =>
  path.length > top.length &&
  (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() || hasLink(dirname(path), top))

type Verdict = Problem & { readonly severity: Severity }

/** `start` is the first clause of the message, such as `The build runs ./mvnw`. */
function describeCopied(start: string, { is, source, line }: Copied, { build, placeOf }: Dockerfile): Verdict {
  const shown = showPath(source)
  if (is === 'file')
    return {
      message: `${start}, but ${shown} is not executable`,
      next: `Run \`chmod +x ${quote(shown)}\`, or write \`COPY --chmod=755\` at ${placeOf(line)}.`,
      // A command of `prebuild` may change the mode.
      severity: errorIf(!build.generated),
    }
  const holdsDockerfile = source === dirname(build.dockerfile) && source !== build.folder
  return {
    message: `${start}, which is a folder: ${placeOf(line)} copies ${shown}`,
    next: holdsDockerfile
      ? `Make ${shown} the image's \`context\` under \`images:\`, and build the program into that folder.`
      : 'Copy the program in place of the folder, or start the program in it.',
    severity: 'error',
  }
}

const hasOwnShell = ({ layers }: Image): boolean => layers.some(({ instruction }) => instruction.name === 'SHELL')

/** A copied file or folder that a `RUN` or a container starts. */
interface Started extends Copied {
  readonly program: string
  /** Undefined for the container's own command. */
  readonly place: string | undefined
  /** That of its stage. */
  readonly platform: string
}

const listRun = (dockerfile: Dockerfile, aspect: Aspect): readonly Started[] =>
  dockerfile.stages.flatMap(stage =>
    stage.instructions.flatMap(({ name, text, line }, index) => {
      if (name !== 'RUN') return []
      const script = text.replace(/^(--mount=type=cache\S*\s+)*/, '')
      const program = parseExecForm(script)?.[0] ?? findFirstProgram(script, aspect)
      if (!program?.includes('/')) return []
      const image = imageBefore(dockerfile, stage, aspect, index)
      const found = hasOwnShell(image) ? 'possible' : lookUp(image, resolve(image.workdir, program))
      if (typeof found === 'string') return []
      return { ...found, program, place: dockerfile.placeOf(line), platform: stage.platform }
    }),
  )

/** `RUN ./mvnw package`, after a commit from Windows. */
const checkRuns = (dockerfile: Dockerfile): readonly Verdict[] =>
  listRun(dockerfile, 'mode').map(({ program, place = '', ...copied }) => ({
    ...describeCopied(`The build runs ${program}`, copied, dockerfile),
    place,
  }))

/** The project's files that the build or this container starts, with the content that they have on this machine. */
export function listStartedFiles(container: Field, dockerfile: Dockerfile): readonly Started[] {
  const found = lookUpStart(container, dockerfile, 'content')
  const own = found?.copied && {
    ...found.copied,
    program: found.program,
    place: found.place,
    platform: dockerfile.platform,
  }
  return [...listRun(dockerfile, 'content'), ...(own ? [own] : [])].filter(({ is }) => is === 'file')
}

/** Undefined if that depends on the base image. */
function findStart(container: Field, image: Image): StartCommand | undefined {
  const { entrypoint, cmd } = readContainerStart(container, image.dockerfile)
  if (entrypoint && !entrypoint.instruction) return { words: [...entrypoint.words, ...(cmd?.words ?? [])] }
  if (hasOwnShell(image)) return undefined
  if (entrypoint?.words.length) return entrypoint
  const { base = '' } = image
  return entrypoint || plainBase.test(base) || (nodeBase.test(base) && cmd?.words[0] === '/bin/sh') ? cmd : undefined
}

const defaultPath = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin']

/** What a container starts. `copied` is undefined if the Dockerfile does not add it; the result, if that is unknown. */
function lookUpStart(container: Field, dockerfile: Dockerfile, aspect: Aspect) {
  const stage = dockerfile.stages.at(-1)
  const image = stage && imageBefore(dockerfile, stage, aspect)
  const start = image && findStart(container, image)
  if (!image || !start) return undefined
  const [first = '', option, script = ''] = start.words
  const isScript = image.base !== 'scratch' && /^(\/bin\/)?(ba)?sh$/.test(first) && option === '-c'
  const program = isScript ? findFirstProgram(script, aspect) : first
  const paths = program && isLiteral(program) ? listCandidates(program, container, image) : []
  const results = paths.map(path => lookUp(image, path))
  if (!program || results.length === 0 || results.includes('possible')) return undefined
  const line = start.instruction?.line
  const copied = results.find(result => typeof result !== 'string')
  return { image, program, copied, place: line ? dockerfile.placeOf(line) : undefined }
}

function checkContainer(declared: Declared, container: Field, dockerfile: Dockerfile): readonly Finding[] {
  const found = lookUpStart(container, dockerfile, 'mode')
  if (!found) return []
  const { image, program, copied, place } = found
  const start = `${place ? `The image ${imageOf(container)}` : declared.id} starts ${program}`
  // A folder does not hide a program of its name that the base image has later in its PATH.
  const mayBeInBase = copied?.is === 'folder' && !program.includes('/') && image.base !== 'scratch'
  const verdict = copied ? describeCopied(start, copied, dockerfile) : describeAbsent(start, program, image)
  if (!verdict) return []
  const field = stringsAt(container.value, 'command').length > 0 ? 'command' : 'args'
  return [
    {
      ...verdict,
      declared,
      path: [...container.path, field],
      ...(place && { place }),
      severity: errorIf(verdict.severity === 'error' && !mayBeInBase && mustStart(declared.object)),
    },
  ]
}

/** The paths at which a container looks for its program; none if it may find it elsewhere, or in a volume. */
function listCandidates(program: string, { value }: Field, image: Image): readonly string[] {
  const variables = [
    ...stringsAt(value, 'env.name'),
    ...image.layers.flatMap(({ instruction }) => readAssignments(instruction).map(([name]) => name)),
  ]
  const isSearched = !program.includes('/')
  if (isSearched && (variables.includes('PATH') || image.base === undefined)) return []
  const [workdir = image.workdir] = stringsAt(value, 'workingDir')
  if (!isAbsolute(workdir)) return []
  const paths = isSearched ? defaultPath.map(folder => join(folder, program)) : [resolve(workdir, program)]
  const mounts = stringsAt(value, 'volumeMounts.mountPath')
  const mayBeMounted = (path: string) =>
    mounts.some(mount => path.startsWith(unknownFolder) || isWithin(path, resolve('/', mount)))
  return paths.some(mayBeMounted) ? [] : paths
}

/** Only an image `FROM scratch` is certain to lack a program. Another gets advice if it has that file elsewhere. */
function describeAbsent(start: string, program: string, { dockerfile, base = '', layers }: Image): Verdict | undefined {
  const isEmpty = base === 'scratch'
  // A package of that name may have installed the program.
  const isNamed = ({ instruction: { name, text } }: Layer) => name === 'RUN' && text.includes(` ${basename(program)}`)
  if (layers.some(isNamed)) return undefined
  for (const layer of plainBase.test(base) ? layers.filter(isCopy) : []) {
    const { sources = [], target } = readCopy(layer)
    const source = sources.find(each => basename(each) === basename(program))
    if (
      !source ||
      !target ||
      lstatSync(join(dockerfile.build.folder, source), { throwIfNoEntry: false })?.isDirectory()
    )
      continue
    const isFolder =
      /[/.]"?\]?$/.test(layer.instruction.text) || defaultPath.includes(target) || target === layer.workdir
    const actual = isFolder ? join(target, basename(source)) : target
    const copiedAt = dockerfile.placeOf(layer.instruction.line)
    const verb = basename(actual) === basename(source) ? 'copies' : 'renames'
    return {
      message: `${start}, but ${copiedAt} ${verb} ${source} to ${actual}`,
      next: `Start ${actual}, or copy it to ${program.includes('/') ? program : `/usr/local/bin/${program}`}.`,
      severity: errorIf(isEmpty),
    }
  }
  if (!isEmpty) return undefined
  return {
    message: `${start}, which is not in the image: ${showPath(dockerfile.build.dockerfile)} begins \`FROM scratch\`, and does not copy it`,
    next: /(^|\/)(ba)?sh$/.test(program)
      ? 'Start the program without a shell, as in `CMD ["/server"]`, or use a base image such as debian:13-slim.'
      : 'Start a program that the Dockerfile copies, or copy this one.',
    severity: 'error',
  }
}
