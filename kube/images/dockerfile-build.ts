import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { firstLine } from '../../engine/connection/failures.ts'
import { AndamioError } from '../../engine/errors.ts'
import { madeImage } from './base-images.ts'
import { finish, layersOf, leaveOut, refuseSecrets } from './built-layout.ts'
import { type BaseImage, baseImages, type Instruction, invalidDockerfile, readDockerfile } from './dockerfile.ts'
import { type PackageSources, packageSources, sourcesFolder } from './package-sources.ts'

/** A build of a Dockerfile with base images. */
export interface DockerfileOrder {
  /** The Dockerfile's path, for errors. */
  readonly file: string
  readonly text: string
  /** Prepared build context. */
  readonly context: string
  readonly platform: string
  /** Empty folder for temporary files. */
  readonly scratch: string
  /** Folder to create: an OCI image layout. */
  readonly into: string
  /** Values for `ARG`. */
  readonly args?: Readonly<Record<string, string>>
  /**
   * Folders of the base images (OCI image layouts) by their complete names. Without it, they are pulled from their
   * registries.
   */
  readonly bases?: ReadonlyMap<string, string>
}

/** The instruction that a build is at. */
export interface Step {
  readonly done: number
  readonly total: number
  /** `RUN apt-get update`. */
  readonly detail: string
}

/** Runs a program to its end, and throws if it fails. `onLine` is called with each line of its output. */
export type RunBuilder = (
  program: string,
  args: readonly string[],
  options: {
    readonly env: Readonly<Record<string, string>>
    readonly cwd?: string
    readonly onLine?: (line: string) => void
  },
) => Promise<string>

/**
 * Builds an image with buildah, which needs neither a daemon nor its own network here. `RUN` uses the package sources of
 * this machine (package-sources.ts). Throws `image-build-failed` with the line of the instruction that failed.
 */
export async function buildDockerfile(
  order: DockerfileOrder,
  run: RunBuilder,
  onStep: (step: Step) => void = () => undefined,
): Promise<void> {
  const { file, scratch, into, bases = new Map() } = order
  const sources = await packageSources()
  const settings = join(scratch, 'settings')
  try {
    for (const [name, content] of Object.entries(sources.files)) await put(join(settings, name), content)
    const buildah = await buildahIn(scratch, run)
    const instructions = readDockerfile(order.text, file)
    const images = baseImages(instructions, file, order.platform, order.args)
    await takeBases(buildah, images, order)
    await build(buildah, order, { instructions, images, sources }, onStep)
    const shared = await layersOf(bases)
    await leaveOut(into, shared)
    await buildah(['push', '--quiet', image, `oci:${into}`])
    await finish(into, [...Object.keys(sources.variables), ...Object.keys(order.args ?? {})], shared)
    await refuseSecrets(into, sources.secrets, file)
  } finally {
    await rm(settings, { recursive: true, force: true })
  }
  await rm(join(scratch, 'store'), { recursive: true, force: true })
}

/** Name of the image in buildah's store. */
const image = 'localhost/andamio-build/image'

/**
 * Brings the base images into buildah's store, under their complete names. The build then never pulls: it would complete
 * a short name in another way than Docker does.
 */
async function takeBases(
  buildah: Buildah,
  images: readonly BaseImage[],
  { bases, scratch, platform, file }: DockerfileOrder,
): Promise<void> {
  for (const { reference, written, line } of new Map(images.map(image => [image.reference, image])).values()) {
    const folder = bases?.get(reference)
    if (folder === undefined) {
      await buildah(['pull', '--quiet', '--platform', platform, reference]).catch(error => {
        throw notPulled(written, `${file}:${line}`, error)
      })
      continue
    }
    // buildah makes a name from the path, and refuses a path with capitals or `/.`.
    await rm(join(scratch, 'base'), { force: true })
    await symlink(folder, join(scratch, 'base'))
    const id = await buildah(['pull', '--quiet', 'oci:base'], { cwd: scratch })
    await buildah(['tag', id.trim(), reference])
  }
}

const notPulled = (written: string, place: string, error: unknown): AndamioError =>
  new AndamioError(
    {
      code: 'image-build-failed',
      message: `The base image ${written} could not be pulled`,
      place,
      stderr: error instanceof AndamioError ? (error.failure.stderr ?? []) : [],
      next: 'Check its name, and that this machine reaches the registry. Local hosts need no registry: with `source: mirror`, this machine makes common base images itself (docs/guides/images.md).',
    },
    undefined,
    { cause: error },
  )

async function build(
  buildah: Buildah,
  order: DockerfileOrder,
  parts: {
    readonly instructions: readonly Instruction[]
    readonly images: readonly BaseImage[]
    readonly sources: PackageSources
  },
  onStep: (step: Step) => void,
): Promise<void> {
  const { file, context, platform, scratch, args } = order
  const { instructions, images, sources } = parts
  const { text, stages } = await withVariables(order, instructions, Object.keys(sources.variables))
  const dockerfile = join(scratch, 'Dockerfile')
  await put(dockerfile, text)
  const mounts = [`${join(scratch, 'settings')}:${sourcesFolder}:ro`, ...(await aptMount(sources, images, scratch))]
  const given = Object.entries({ ...sources.variables, ...args })
  const options = [
    // One layer for all instructions: the others are shared with the base image, and nothing is built twice.
    ...['--layers=false', '--pull=never', '--platform', platform, '--tag', image, '--file', dockerfile],
    ...given.flatMap(([name, value]) => ['--build-arg', `${name}=${value}`]),
    ...mounts.flatMap(mount => ['--volume', mount]),
  ]
  const lines: string[] = []
  let current: (Step & { readonly instruction: Instruction }) | undefined
  const onLine = (line: string) => {
    const [, stage = '1', step = '', total = ''] = /^(?:\[(\d+)\/\d+\] )?STEP (\d+)\/(\d+): /.exec(line) ?? []
    const instruction = step === '' ? undefined : stages[Number(stage) - 1]?.[Number(step) - 1]
    if (instruction) {
      current = { instruction, done: Number(step) - 1, total: Number(total), detail: shortOf(instruction) }
      lines.length = 0
    } else if (step === '' && line.trim() !== '') lines.push(hidden(line, sources))
    lines.splice(0, lines.length - lastLines)
    if (current) onStep(current)
  }
  try {
    await buildah(['bud', ...options, context], { onLine })
  } catch (error) {
    throw current ? failed(file, current.instruction, lines, error) : error
  }
}

const lastLines = 15

type Buildah = (args: readonly string[], options?: Omit<Parameters<RunBuilder>[2], 'env'>) => Promise<string>

/**
 * buildah with its store in `scratch`. As root it gets a mount namespace and a process namespace of its own, so that
 * nothing stays mounted or running if it is killed. The driver `vfs` copies the whole image for each container, and
 * works everywhere.
 */
async function buildahIn(scratch: string, run: RunBuilder): Promise<Buildah> {
  const isRoot = process.getuid?.() === 0
  const apart = isRoot ? ['unshare', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'] : []
  const store = ['--root', join(scratch, 'store'), '--runroot', join(scratch, 'run')]
  const withDriver =
    (driver: string): Buildah =>
    (args, options) => {
      const [program = '', ...rest] = [...apart, 'buildah', ...store, '--storage-driver', driver, ...args]
      return run(program, rest, { ...options, env: { BUILDAH_ISOLATION: 'chroot' } })
    }
  const overlay = withDriver('overlay')
  const works = await overlay(['images']).then(
    () => isRoot,
    () => false,
  )
  if (works) return overlay
  await rm(join(scratch, 'store'), { recursive: true, force: true })
  return withDriver('vfs')
}

/** Replaces the archives of the official images by those of this machine, if the build has one release of Debian. */
async function aptMount(
  { aptSources }: PackageSources,
  images: readonly BaseImage[],
  scratch: string,
): Promise<readonly string[]> {
  const made = images.map(({ reference }) => madeImage(reference)?.release)
  const [release, ...others] = [...new Set(made)]
  const text = release && others.length === 0 ? aptSources(release) : undefined
  if (text === undefined) return []
  await put(join(scratch, 'debian.sources'), text)
  return [`${join(scratch, 'debian.sources')}:/etc/apt/sources.list.d/debian.sources:ro`]
}

/**
 * The Dockerfile with variables for `RUN`: `ARG` gives them to the commands without putting them into the image.
 * Returns its instructions by stage, too, as buildah counts them; ours are undefined.
 */
async function withVariables(
  order: DockerfileOrder,
  instructions: readonly Instruction[],
  names: readonly string[],
): Promise<{ readonly text: string; readonly stages: readonly (Instruction | undefined)[][] }> {
  const lines = order.text.split('\n')
  const stages: (Instruction | undefined)[][] = []
  const written: string[] = []
  let shell: readonly string[] = ['/bin/sh', '-c']
  let from = 0
  for (const instruction of instructions) {
    const { name, last } = instruction
    const own = lines.slice(from, last).join('\n')
    from = last
    if (name === 'FROM') {
      shell = ['/bin/sh', '-c']
      stages.push([instruction, undefined])
      written.push(own, `ARG ${names.join(' ')}`)
      continue
    }
    if (name === 'SHELL') shell = JSON.parse(instruction.text) as string[]
    stages.at(-1)?.push(instruction)
    written.push(instruction.heredocs.length > 0 ? await withoutHeredocs(instruction, shell, order) : own)
  }
  return { text: `${written.join('\n')}\n`, stages }
}

/**
 * The same instruction without heredocs, which buildah only knows since 1.33 (Debian 12 has 1.28): a script becomes the
 * argument of the shell, and the text of a `COPY` a file of the context.
 */
async function withoutHeredocs(
  { name, text, heredocs, line }: Instruction,
  shell: readonly string[],
  { context, file }: DockerfileOrder,
): Promise<string> {
  if (name === 'RUN') {
    const [, flags = '', command = ''] = /^((?:--\S+\s+)*)([\s\S]*)$/.exec(text) ?? []
    const [first] = heredocs
    const isScript = /^<<-?["']?[\w.]+["']?$/.test(command)
    const interpreter = isScript ? /^#!(.+)\n/.exec(first?.text ?? '')?.[1] : undefined
    const bodies = heredocs.map(heredoc => `${heredoc.text}${heredoc.name}\n`).join('')
    const script = interpreter
      ? `${interpreter} /dev/stdin <<'${first?.name}'\n${bodies}`
      : isScript
        ? first?.text
        : `${command.replaceAll('<<-', '<<')}\n${bodies}`
    return `RUN ${flags}${JSON.stringify([...shell, script])}`
  }
  let copied = text
  for (const heredoc of heredocs) {
    if (!heredoc.quoted && /\$[\w{]/.test(heredoc.text)) throw unfilled(file, line, heredoc.name)
    const path = join(`.heredocs-${line}`, heredoc.name)
    await put(join(context, path), heredoc.text)
    copied = copied.replace(/<<-?["']?[\w.]+["']?/, path)
  }
  return `${name} ${copied}`
}

const unfilled = (file: string, line: number, name: string): AndamioError =>
  invalidDockerfile(
    file,
    line,
    `the text after <<${name} has variables, which this builder does not replace; write <<'${name}' to copy it as it is`,
  )

async function put(path: string, content: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true })
  await writeFile(path, content)
}

const hidden = (line: string, { secrets }: PackageSources): string =>
  secrets.reduce((text, secret) => text.replaceAll(secret, '***'), line)

/** `RUN apt-get update && apt-get install...` */
const shortOf = ({ name, text }: Instruction): string => firstLine(`${name} ${text.replace(/\s+/g, ' ')}`, 80)

function failed(file: string, instruction: Instruction, lines: readonly string[], error: unknown): Error {
  const { name, text, line } = instruction
  const advice =
    name === 'RUN' && /\b(?:apt|apt-get|pip|pip3|npm|npx|yarn|go|curl|wget|git)\b/.test(text)
      ? ' If it could not load packages: it uses the same sources as this machine, so check that the same command loads them here.'
      : ''
  return new AndamioError(
    {
      code: 'image-build-failed',
      message: `${shortOf(instruction)} failed`,
      place: `${file}:${line}`,
      stderr: lines,
      next: `Correct this instruction and run up again.${advice}`,
    },
    undefined,
    { cause: error },
  )
}
