import { access, constants, mkdir, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { type AndamioError, usageError } from '../../engine/errors.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { ImageCache } from '../../kube/images/image-cache.ts'
import { PublicImageCache } from '../../kube/images/public-cache.ts'
import { stepsToBuild } from '../build-mirror.ts'
import type { BuildOptions } from '../build-step.ts'
import { setsOfArchive } from '../earlier-parts.ts'
import { kernel } from '../kernel.ts'
import { kernelChoiceFile } from '../kernel-source.ts'
import { existingPart, type MirrorStep } from '../step.ts'
import { folderOf, isBuilt, keyOf, partPattern } from '../step-key.ts'
import {
  fileOf,
  forEachMember,
  imagesMember,
  type Manifest,
  manifestName,
  manifestSchema,
  runTar,
  tryTar,
} from './format.ts'
import { withStagingFolder } from './staging.ts'

export interface Destination {
  /** All steps of this release. */
  readonly steps: readonly MirrorStep[]
  readonly images: ImageCache
}

/**
 * Adds the steps and images of an archive that the cache lacks, and returns how many. Nothing is added until all of them
 * are unpacked and checked. Warns of steps of a later release, and leaves them out. Throws `mirror-archive-damaged`,
 * `-unsafe`, and `-other-release` if no step is compatible.
 */
export async function importArchive(
  file: string,
  destination: Destination,
  options: BuildOptions,
): Promise<{ readonly steps: number; readonly images: number; readonly manifest: Manifest }> {
  const { cacheFolder, signal } = options
  const manifest = await readManifest(file, signal)
  return withStagingFolder(options, async staging => {
    recordKernelChoice(manifest, staging)
    const { compatible, differing } = await matchSteps(manifest, destination.steps, staging)
    const difference = `these parts were built from different sources: ${differing.join(', ')}`
    if (differing.length > 0 && compatible.length === 0) throw releaseMismatchError(file, difference)
    const steps = await stepsToBuild(cacheFolder, compatible)
    const members = [...steps.map(({ name }) => name), imagesMember]
    await forEachMember('Unpacking the mirror', members, options, async member => {
      const packed = join(staging, fileOf(member))
      await runTar(['-xf', file, '-C', staging, fileOf(member)], signal)
      if ((await hashOfFile(packed, 'sha256', 'hex')) !== manifest.checksums[member])
        throw damagedArchiveError(file, `${fileOf(member)} has the wrong checksum`)
      checkPaths(file, await listEntries(file, packed, signal))
      await mkdir(join(staging, member))
      await runTar(['--no-same-owner', '-xf', packed, '-C', join(staging, member)], signal)
      await rm(packed)
    })

    const unpacked = join(staging, imagesMember)
    const images =
      (await copyImages(file, manifest, new ImageCache(unpacked), destination.images)) +
      (await copyPublicImages(file, manifest, unpacked, options))
    if (steps.includes(kernel)) recordKernelChoice(manifest, cacheFolder)
    for (const step of steps) {
      const folder = await folderOf(cacheFolder, step)
      await mkdir(dirname(folder), { recursive: true })
      if (!(await isBuilt(cacheFolder, step))) await rename(join(staging, step.name), folder)
    }
    if (differing.length > 0) {
      const text =
        `The mirror archive is from another release of andamio, and ${difference}. ` +
        'They were left out; up builds those that it needs.'
      options.emit({ type: 'notice', level: 'warning', text })
    }
    return { steps: steps.length, images, manifest }
  })
}

async function readManifest(file: string, signal: AbortSignal): Promise<Manifest> {
  await access(file, constants.R_OK).catch((error: Error) => {
    throw usageError({
      message: 'Cannot read the mirror archive',
      place: file,
      cause: error.message,
      next: 'Give --import the file that --export has written.',
    })
  })
  const entries = await listEntries(file, file, signal)
  const unsafe = entries.find(({ type, path }) => type !== '-' || path.includes('/'))
  if (entries[0]?.path !== manifestName) throw damagedArchiveError(file, `it does not begin with ${manifestName}`)
  if (unsafe) throw unsafeEntry(file, unsafe)
  const json = parseJson((await tryTar(['-xOf', file, manifestName], signal)).stdout)
  if (typeof json?.format === 'number' && json.format > 1)
    throw releaseMismatchError(file, `it has format ${json.format}`)
  const { data: manifest } = manifestSchema.safeParse(json)
  if (!manifest) throw damagedArchiveError(file, `${manifestName} is not valid`)
  // tar does not notice an archive that was truncated between two members.
  const members = [...Object.keys(manifest.steps), imagesMember].map(fileOf)
  const missing = members.filter(member => entries.every(({ path }) => path !== member))
  if (missing.length > 0) throw damagedArchiveError(file, `it is truncated, and lacks ${missing.join(', ')}`)
  return manifest
}

function parseJson(text: string): { readonly format?: unknown } | undefined {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

function recordKernelChoice({ kernelChoice }: Manifest, cacheFolder: string): void {
  if (kernelChoice) writeFileAtomically(kernelChoiceFile(cacheFolder), JSON.stringify(kernelChoice))
}

/** A step of the archive is compatible if this release would build it from the same inputs, or can fall back on it. */
async function matchSteps(
  manifest: Manifest,
  known: readonly MirrorStep[],
  cacheFolder: string,
): Promise<{ readonly compatible: readonly MirrorStep[]; readonly differing: readonly string[] }> {
  const compatible: MirrorStep[] = []
  const differing: string[] = []
  const isFallback = setsOfArchive(manifest).length > 0
  for (const [name, key] of Object.entries(manifest.steps)) {
    const part = `${name}/${key}`
    const step = known.find(one => one.name === name)
    if (step && (await keyOf(step, cacheFolder)) === key)
      compatible.push(step === kernel ? step : existingPart(name, part))
    else if (isFallback && partPattern.test(part)) compatible.push(existingPart(name, part))
    else differing.push(name)
  }
  return { compatible, differing }
}

async function copyImages(file: string, { images }: Manifest, from: ImageCache, to: ImageCache): Promise<number> {
  let copied = 0
  for (const named of images) {
    if (await to.find(named)) continue
    const image = await from.find(named)
    if (!image) throw damagedArchiveError(file, `it lacks the image ${named.name}`)
    await to.save(named, image)
    copied++
  }
  return copied
}

async function copyPublicImages(
  file: string,
  { publicImages = [] }: Manifest,
  unpacked: string,
  { cacheFolder, signal }: BuildOptions,
): Promise<number> {
  const [from, to] = [
    new PublicImageCache(unpacked, signal),
    new PublicImageCache(cacheFolder, signal, { freeBytes: 0 }),
  ]
  const lacking = publicImages.filter(({ name, platform }) => !to.find(name, platform))
  for (const { name, platform } of lacking) {
    const image = from.find(name, platform)
    if (!image) throw damagedArchiveError(file, `it lacks the image ${name}`)
    await to.add(image, from)
  }
  return lacking.length
}

interface Entry {
  /** As in `ls -l`: `-`, `d`, `l`; `h` is a hard link. */
  readonly type: string
  readonly path: string
}

async function listEntries(file: string, archive: string, signal: AbortSignal): Promise<readonly Entry[]> {
  const { code, stdout, stderr } = await tryTar(['--numeric-owner', '--quoting-style=c', '-tvf', archive], signal)
  if (code !== 0)
    throw damagedArchiveError(
      file,
      /Unexpected EOF/.test(stderr) ? 'it is truncated' : (stderr.trim().split('\n')[0] ?? ''),
    )
  return stdout
    .split('\n')
    .filter(Boolean)
    .map(line => ({ type: line.charAt(0), path: /"((?:[^"\\]|\\.)*)"/.exec(line)?.[1] ?? line }))
}

/** Every entry must be new, and lie directly in a folder that an earlier entry has made: never behind a link. */
function checkPaths(file: string, entries: readonly Entry[]): void {
  const types = new Map([['.', 'd']])
  for (const entry of entries) {
    if (entry.path === './' && entry.type === 'd') continue
    const [, parent = '', name = ''] = /^(.*)\/([^/]+)\/?$/.exec(entry.path) ?? []
    const path = `${parent}/${name}`
    const isInside = types.get(parent) === 'd' && name !== '.' && name !== '..'
    if (!isInside || types.has(path) || !'-dl'.includes(entry.type)) throw unsafeEntry(file, entry)
    types.set(path, entry.type)
  }
}

const damagedArchiveError = (file: string, cause: string): AndamioError =>
  usageError({
    code: 'mirror-archive-damaged',
    message: 'This is not a complete mirror archive; nothing was imported',
    place: file,
    cause,
    next: 'Copy or download it again, and compare its sha256sum with the one in SHA256SUMS, or that --export has printed.',
  })

const releaseMismatchError = (file: string, cause: string): AndamioError =>
  usageError({
    code: 'mirror-archive-other-release',
    message: 'The mirror archive is from another release of andamio; nothing was imported',
    place: file,
    cause,
    next: 'Use the release that has exported it, or export it again with this one.',
  })

const unsafeEntry = (file: string, { path }: Entry): AndamioError =>
  usageError({
    code: 'mirror-archive-unsafe',
    message: 'The mirror archive has an entry that --export never writes; nothing was imported',
    place: file,
    cause: `${path} is outside its folder, or is a special file`,
    next: 'Do not use this file. Get the archive again from someone you trust.',
  })
