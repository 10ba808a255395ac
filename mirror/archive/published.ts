// An archive that an inventory names. `<cache>/mirror/.published` holds its download as `SHA256.partial`, then as
// `SHA256.tar`; after the import only `SHA256.json` remains, which lists its contents.

import { existsSync } from 'node:fs'
import { mkdir, readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { type Download, type DownloadLimits, downloadFile, printableUrl } from '../../engine/connection/download.ts'
import { AndamioError } from '../../engine/errors.ts'
import type { MirrorArchive } from '../../engine/inventory/lab.ts'
import { readJson, writeFileAtomically } from '../../engine/state/atomic.ts'
import type { BuildOptions } from '../build-step.ts'
import { type PartSet, setsOfArchive } from '../earlier-parts.ts'
import type { MirrorStep } from '../step.ts'
import { keyOf, pathOfPart } from '../step-key.ts'
import { lockStep } from '../step-lock.ts'
import type { Contents, Manifest } from './format.ts'
import { manifestName } from './format.ts'
import { type Destination, importArchive } from './import.ts'

/** What a lab needs, and the cache lacks. */
export interface Missing {
  readonly steps: readonly MirrorStep[]
  readonly images: Readonly<Manifest['images']>
  /** Names of images that pods pull. */
  readonly pulled?: readonly string[]
}

export const isUrl = (archive: string): boolean => /^https?:\/\//.test(archive)

export const describeArchiveLocation = ({ archive }: MirrorArchive): string =>
  isUrl(archive) ? printableUrl(archive) : archive

const downloadFolder = (cacheFolder: string): string => join(cacheFolder, 'mirror', '.published')
const contentsFile = (cacheFolder: string, { sha256 }: MirrorArchive): string =>
  join(downloadFolder(cacheFolder), `${sha256.toLowerCase()}.json`)

export const readPublishedContents = (published: MirrorArchive, cacheFolder: string): Contents | undefined =>
  readJson(contentsFile(cacheFolder, published))

/** None until the archive has been imported. */
export function readPublishedSets(published: MirrorArchive, cacheFolder: string): readonly PartSet[] {
  const contents = readPublishedContents(published, cacheFolder)
  return contents ? setsOfArchive(contents) : []
}

/** False if an earlier import has shown that the archive has none of the missing parts: this saves a download. */
export async function mayContainMissing(
  published: MirrorArchive,
  missing: Missing,
  cacheFolder: string,
): Promise<boolean> {
  const contents = readPublishedContents(published, cacheFolder)
  const { pulled = [] } = missing
  if (!contents) return missing.steps.length + missing.images.length + pulled.length > 0
  if (contents.publicImages?.some(({ name }) => pulled.includes(name))) return true
  for (const step of missing.steps) if (contents.steps[step.name] === (await keyOf(step, cacheFolder))) return true
  const fallbacks = setsOfArchive(contents).flatMap(({ parts }) =>
    missing.steps.flatMap(({ name }) => parts[name] ?? []),
  )
  if (fallbacks.some(part => !existsSync(pathOfPart(cacheFolder, part)))) return true
  return missing.images.some(({ name, tag }) => contents.images.some(one => one.name === name && one.tag === tag))
}

/**
 * Downloads the archive if it has a URL, verifies its SHA-256, and imports the parts that fit this release. Does nothing
 * if another process has done so in the meantime, and `isNeeded` has become false.
 */
export async function importPublished(
  published: MirrorArchive,
  { isNeeded, ...destination }: Destination & { isNeeded(): Promise<boolean> },
  options: BuildOptions,
  limits?: DownloadLimits,
): Promise<void> {
  const { cacheFolder, emit, signal } = options
  const folder = downloadFolder(cacheFolder)
  await mkdir(folder, { recursive: true })
  const limitSeconds = 6 * 3600
  const waiting = () => emit({ type: 'wait', host: 'lab', what: 'another download', limitSeconds, seconds: 0 })
  const lock = await lockStep(`${folder}.lock`, { limitSeconds, signal, waiting })
  try {
    if (!(await isNeeded())) return
    const download = isUrl(published.archive) ? await fetchVerified(published, options, limits) : undefined
    if (download === undefined) await verifyFile(published)
    const contents = await importIfCompatible(download ?? published.archive, destination, options)
    writeFileAtomically(contentsFile(cacheFolder, published), JSON.stringify(contents))
    if (download !== undefined) await rm(download)
  } finally {
    await lock.release()
  }
}

/** Returns the path of the download. */
async function fetchVerified(
  published: MirrorArchive,
  options: BuildOptions,
  limits?: DownloadLimits,
): Promise<string> {
  const { archive, sha256 } = published
  const folder = downloadFolder(options.cacheFolder)
  const [partial, complete] = [join(folder, `${sha256}.partial`), join(folder, `${sha256}.tar`)]
  if (existsSync(complete)) return complete
  const abandoned = (await readdir(folder)).filter(name => !name.startsWith(sha256) && !name.endsWith('.json'))
  for (const name of abandoned) await rm(join(folder, name))
  await downloadFile(describeDownload(archive, partial), options, limits)
  const found = await hashOfFile(partial, 'sha256', 'hex')
  if (found !== sha256) {
    await rm(partial)
    throw wrongChecksum(published, found)
  }
  await rename(partial, complete)
  return complete
}

async function verifyFile(published: MirrorArchive): Promise<void> {
  const found = await hashOfFile(published.archive, 'sha256', 'hex').catch((error: Error) => {
    throw new AndamioError({
      code: 'mirror-archive-unreadable',
      message: 'Cannot read the mirror archive',
      place: published.archive,
      cause: error.message,
      next: `Put the file there, or correct mirror.archive in the inventory. ${buildAdvice}`,
    })
  })
  if (found !== published.sha256) throw wrongChecksum(published, found)
}

/** An archive of another release only causes a warning, because the mirror can still be compiled. */
async function importIfCompatible(file: string, destination: Destination, options: BuildOptions): Promise<Contents> {
  try {
    return (await importArchive(file, destination, options)).manifest
  } catch (error) {
    if (!(error instanceof AndamioError) || error.failure.code !== 'mirror-archive-other-release') throw error
    options.emit({ type: 'notice', level: 'warning', text: `${error.message}: ${error.failure.cause}.` })
    return { steps: {}, images: [] }
  }
}

const wrongChecksum = (published: MirrorArchive, found: string): AndamioError =>
  new AndamioError({
    code: 'mirror-archive-damaged',
    message: 'The mirror archive does not have the SHA-256 that the inventory names; nothing was imported',
    place: describeArchiveLocation(published),
    cause: `its SHA-256 is ${found}, so it is incomplete or a different file`,
    next: `${isUrl(published.archive) ? 'Run the same command again' : 'Copy the file again'}. If that fails too, ask its publisher for the current file and its SHA-256. ${buildAdvice}`,
  })

const buildAdvice = 'To build the mirror instead, remove `mirror` from the inventory.'

const describeDownload = (url: string, file: string): Download => ({
  url,
  file,
  what: 'mirror archive',
  task: 'Downloading the mirror',
  // A tar file begins with the name of its first member.
  magic: manifestName,
  code: 'mirror-archive-unreadable',
  advice: {
    network: `Check the network and its login page, if it has one, and run the same command again: the download resumes. ${buildAdvice}`,
    login:
      'If this network has a login page, log in with a browser and run the same command again. ' +
      'Otherwise, set mirror.archive in the inventory to the direct URL of the file, not of a download page.',
    refused: `Correct mirror.archive in the inventory: it must not need a login. ${buildAdvice}`,
  },
})
