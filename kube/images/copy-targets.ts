// Where a file of the build context ends up in the image, if nothing but a `COPY` stands between the two.
import { lstatSync } from 'node:fs'
import { basename, join, relative, resolve } from 'node:path/posix'
import { peekText } from '../../engine/state/text-file.ts'
import { type ImageContext, readBuild } from './context.ts'
import { isPattern, selectCopied, withParents } from './context-files.ts'
import { contextSources, expandKnown, type Instruction, isWithin, splitCopy, withoutPattern } from './dockerfile.ts'
import { listFinalInstructions } from './secret-files.ts'

/** The place that one `COPY` gives to a file. */
export interface CopyTarget {
  readonly line: number
  /** Absolute, in the image. */
  readonly path: string
  /** The end of both the file's path and `path`, below the folder that is copied. Empty if a source names the file. */
  readonly inside: string
  /** Set if `path` may be a folder of the image, which then gets the file under this name. */
  readonly name?: string | undefined
  /** The build fails without the file. */
  readonly isRequired: boolean
  /** Of `--chown`. */
  readonly owner: string
  /** Of `--chmod`. */
  readonly mode: number | undefined
  /** A later `RUN` may change its owner or mode. */
  readonly isAdjusted: boolean
}

/** Why only a build shows what becomes of a file. */
export interface Obstacle {
  readonly line: number
  /** Has the instruction as its subject: `may read it`. */
  readonly reason: string
}

interface Copy {
  readonly instruction: Instruction
  /** Empty if it takes nothing from the build context. */
  readonly sources: readonly string[]
  /** Absolute; undefined if it depends on the base image. */
  readonly target: string | undefined
  readonly isIntoFolder: boolean
  readonly owner: string | undefined
  readonly mode: string | undefined
  /** It has no variable of the base image, and no option that changes which files go where. */
  readonly isPlain: boolean
}

const archiveName = /\.(tar|t?gz|t?bz2?|t?xz|zst)$/

/** Reads the Dockerfile once, for any number of files. */
export class CopyTargets {
  readonly #image: ImageContext
  readonly #final: readonly Instruction[]
  /** Those of the stages that the image is not built on. */
  readonly #others: readonly Instruction[]
  readonly #copies: readonly Copy[]
  readonly #lastStageLine: number
  /** It gets a file under another name than the file's own. */
  readonly #linkReader: Instruction | undefined
  #hasInstallScripts: boolean | undefined

  constructor(image: ImageContext) {
    const { stages, valuesOf } = readBuild(image, image.platform)
    this.#image = image
    this.#final = listFinalInstructions(image)
    const lines = new Set(this.#final.map(({ line }) => line))
    this.#others = stages.flatMap(({ instructions }) => instructions).filter(({ line }) => !lines.has(line))
    this.#lastStageLine = stages.at(-1)?.instructions[0]?.line ?? 0
    this.#copies = readCopies(this.#final, valuesOf)
    const hasLink = (sources: readonly string[]) => sources.some(source => followsLink(image, source))
    this.#linkReader =
      [...this.#others, ...this.#final].find(instruction => hasLink(listSources(instruction))) ??
      this.#copies.find(({ sources }) => hasLink(sources))?.instruction
  }

  /** `file` is relative to the context, and need not exist. `files` are those that the context has. */
  locate(file: string, files: readonly string[] = this.#image.files): readonly CopyTarget[] | Obstacle {
    const onbuild = this.#image.bases.find(({ written }) => written.includes('onbuild'))
    if (onbuild) return { line: onbuild.line, reason: 'has instructions of its own' }
    if (this.#linkReader) return { line: this.#linkReader.line, reason: 'may read it through a link' }
    const reader =
      this.#others.find(instruction => selects(contextSources(instruction), file) && !isRun(instruction)) ??
      [...this.#others, ...this.#final].find(instruction => selects(listMounted(instruction), file))
    if (reader) return { line: reader.line, reason: 'gives it to the build' }
    const targets: CopyTarget[] = []
    for (const copy of this.#copies.filter(({ sources }) => selects(sources, file))) {
      const { line } = copy.instruction
      const target = placeIn(copy, file)
      if (!target) return { line, reason: 'leaves its place to the base image or the builder' }
      const obstacle = this.#findReader(line, file) ?? this.#findRival(copy, target, file, files)
      if (obstacle) return obstacle
      const isAdjusted = this.#runsAfter(line).some(({ text }) => /\bch(own|mod|grp) /.test(text))
      targets.push({ ...target, isAdjusted })
    }
    return targets
  }

  /**
   * If the last layer comes from a `COPY` of the context: the files that no other instruction sees, by their paths in
   * the image. A target that may be a folder counts as the file's new name.
   */
  listOfLastCopy(): ReadonlyMap<string, string> {
    const { files, bases } = this.#image
    const last = this.#copies.at(-1)
    const isInherited = ({ written }: (typeof bases)[number]) => written.includes('onbuild')
    if (!last || last.instruction.line < this.#lastStageLine || bases.some(isInherited)) return new Map()
    if (this.#linkReader || this.#runsAfter(last.instruction.line).length > 0) return new Map()
    const others = [...this.#others, ...this.#final].filter(({ line }) => line !== last.instruction.line)
    const seen = new Set(selectCopied(files, others.flatMap(listSources)))
    const placed = selectCopied(files, last.sources).map(file => [placeIn(last, file)?.path ?? '', file] as const)
    const places = new Map(placed)
    // Of two files with one place, the order of the sources decides.
    if (places.has('') || places.size < placed.length) return new Map()
    return new Map(placed.filter(([, file]) => !seen.has(file)))
  }

  #runsAfter(line: number): readonly Instruction[] {
    return this.#final.filter(instruction => instruction.line > line && isRun(instruction))
  }

  #findReader(line: number, file: string): Obstacle | undefined {
    const takesStage = (later: Instruction) => line < this.#lastStageLine && /^(--\S+ )*--\S*from=/.test(later.text)
    const reader =
      this.#runsAfter(line).find(run => this.#mayRead(run, file)) ??
      this.#final.find(later => later.line > line && takesStage(later))
    return reader && { line: reader.line, reason: 'may read it' }
  }

  #mayRead({ text, heredocs }: Instruction, file: string): boolean {
    if (heredocs.length > 0 || /[`<>]|\$\(/.test(text)) return true
    const commands = text.replace(/^(--\S+\s+)*/, '').split(/&&|[;|]+/)
    return commands.some(written => {
      const command = written.trim().replace(/\s+/g, ' ')
      if (pipInstall.test(command)) return /\.(txt|in)$/.test(file) || installsProject(command)
      if (npmInstall.test(command)) return npmFile.test(file) || this.#runsInstallScripts()
      return !readsNoFile.test(command)
    })
  }

  #runsInstallScripts(): boolean {
    const { folder, files } = this.#image
    this.#hasInstallScripts ??= files
      .filter(file => basename(file) === 'package.json' && !file.includes('node_modules/'))
      .some(file => /"((pre|post)?(install|prepare)|prepublish)"\s*:/.test(peekText(join(folder, file))))
    return this.#hasInstallScripts
  }

  /** Another file at the same place hides this one, or shows when this one is deleted. */
  #findRival(own: Copy, { path, name }: Placed, file: string, files: readonly string[]): Obstacle | undefined {
    const namesOf = (target: Placed | undefined) => (target ? [target.path, join(target.path, target.name ?? '')] : [])
    const places = [path, join(path, name ?? '')]
    const rival = this.#copies.find(copy => {
      const { sources, target, instruction } = copy
      if (target !== undefined && !places.some(place => isWithin(place, target))) return false
      if (sources.length === 0 || !copy.isPlain || !target) return instruction.line > own.instruction.line
      if (copy === own && sources.length === 1 && !isPattern(sources[0] ?? '')) return false
      const ending = `/${name ?? basename(path)}`
      const namesakes =
        target === path ? files : files.filter(other => other.endsWith(ending) || `/${other}` === ending)
      return selectCopied(namesakes, sources).some(
        other => other !== file && namesOf(placeIn(copy, other)).includes(places.at(-1) ?? path),
      )
    })
    return rival && { line: rival.instruction.line, reason: 'may put another file in its place' }
  }
}

const isRun = ({ name }: Instruction): boolean => name === 'RUN'

const selects = (sources: readonly string[], file: string): boolean => selectCopied([file], sources).length > 0

const listSources = (instruction: Instruction): readonly string[] =>
  (isRun(instruction) ? listMounted : contextSources)(instruction)

/** A builder follows the links that a source names or passes through, but not those in a folder that it copies. */
function followsLink({ folder, files }: ImageContext, source: string): boolean {
  const inContext = (path: string) => relative('/', resolve('/', path))
  const [fixed, depth] = [inContext(withoutPattern(source)), inContext(source).split('/').length]
  const matched = isPattern(source)
    ? files.filter(file => isWithin(`/${file}`, `/${fixed}`) && file.split('/').length <= depth)
    : []
  const named = matched.filter(file => file.split('/').length < depth || selects([source], file))
  return [...(fixed === '' ? [] : withParents([fixed])), ...named].some(path => isLink(join(folder, path)))
}

function isLink(path: string): boolean {
  try {
    return lstatSync(path).isSymbolicLink()
  } catch {
    return false
  }
}

/** What the bind mounts of a `RUN` show of the build context. */
function listMounted(instruction: Instruction): readonly string[] {
  if (!isRun(instruction) || contextSources(instruction).length === 0) return []
  const mounts = instruction.text.match(/--mount=(?!\S*(type=(cache|tmpfs|secret|ssh)|from=))\S+/g) ?? []
  return mounts.map(mount => /[=,](?:source|src)=([^,$"']+)(?:,|$)/.exec(mount)?.[1] ?? '.')
}

// A `RUN` after a `COPY` counts as a reader of its files, unless all its commands are of these kinds.
const readsNoFile =
  /^((apt(-get)?|apk|dnf|yum) (?!.*\.(deb|apk|rpm)\b)|(add)?(user|group)(add|mod)? |ch(own|mod|grp) |mkdir |a2enmod |docker-php-ext-\w+ |set -\w+$|rm -\w+( \/(var\/(lib|cache)|tmp|root\/\.cache)\/?\S*)+$)/
const pipInstall = /^(python3? -m )?pip3? install /
const npmInstall = /^((npm|pnpm) (ci|i|install)|yarn( install)?|npm cache clean)( -[\w=-]+)*$|^npm (i|install) -g \w/
const npmFile = /(^|\/)(package(-lock)?\.json|npm-shrinkwrap\.json|yarn\.lock|pnpm-\w+\.yaml|\.(npm|yarn)rc.*|.*\.tgz)$/

/** `pip install .` copies the project to another place. */
const installsProject = (command: string): boolean =>
  /\s["']?[./]|\.whl\b|\s[\w.-]+\/|\$/.test(command.replace(/ (-[rc]|--requirement)[ =]\S+\.txt/g, ''))

function readCopies(
  instructions: readonly Instruction[],
  valuesOf: ReturnType<typeof readBuild>['valuesOf'],
): readonly Copy[] {
  let workdir: string | undefined
  return instructions.flatMap((instruction, index) => {
    if (!/^(WORKDIR|COPY|ADD)$/.test(instruction.name)) return []
    const variables = new Map([...valuesOf(instructions.slice(0, index))].map(([name, { value }]) => [name, value]))
    const expand = (word: string) => expandKnown(word, variables)
    const toAbsolute = (path: string | undefined) =>
      path !== undefined && (workdir ?? path).startsWith('/') ? resolve(workdir ?? '/', path) : undefined
    if (instruction.name === 'WORKDIR') {
      workdir = toAbsolute(expand(instruction.text))
      return []
    }
    const { flags, sources: written, target: writtenTarget } = splitCopy(instruction.text)
    const option = (name: string) => flags.find(flag => flag.startsWith(`--${name}=`))?.replace(/^[^=]*=/, '')
    const [target, owner, mode] = [writtenTarget, option('chown') ?? '0', option('chmod') ?? ''].map(expand)
    const sources = contextSources(instruction).length > 0 ? written.map(expand) : []
    return {
      instruction,
      sources: sources.map(source => source ?? '.'),
      target: toAbsolute(target),
      isIntoFolder: written.length > 1 || /(^|\/)\.{0,2}$/.test(target ?? ''),
      owner,
      mode,
      isPlain: !sources.includes(undefined) && flags.every(flag => /^--(chown|chmod|link)\b/.test(flag)),
    }
  })
}

type Placed = Omit<CopyTarget, 'isAdjusted'>

/** For a file that the copy takes. Undefined if its place, owner or mode is not known. */
function placeIn(copy: Copy, file: string): Placed | undefined {
  const { instruction, sources, target, isIntoFolder, owner, mode, isPlain } = copy
  if (!isPlain || !target || !owner || mode === undefined || !/^[0-7]*$/.test(mode)) return undefined
  const common = { line: instruction.line, owner, mode: mode === '' ? undefined : Number.parseInt(mode, 8) }
  const isWholeContext = sources.some(source => resolve('/', source) === '/')
  const matched = isWholeContext ? undefined : withParents([file]).find(path => selects(sources, path))
  if (matched !== file) {
    const inside = matched ? file.slice(matched.length + 1) : file
    return { ...common, path: join(target, inside), inside, isRequired: false }
  }
  if (instruction.name === 'ADD' && archiveName.test(file)) return undefined
  const isRequired = selects(
    sources.filter(source => !isPattern(source)),
    file,
  )
  const name = basename(file)
  return {
    ...common,
    inside: '',
    isRequired,
    ...(isIntoFolder ? { path: join(target, name) } : { path: target, name }),
  }
}
