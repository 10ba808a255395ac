// Opens the images that `image load` takes: of Docker or Podman, in an archive, or in an OCI layout.

import { existsSync, statSync } from 'node:fs'
import { mkdtemp, readFile } from 'node:fs/promises'
import { join, normalize, resolve } from 'node:path'
import { extract } from 'tar'
import { fromTarFile } from '../../engine/archive/read-tar.ts'
import { lastLines } from '../../engine/connection/failures.ts'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { sh } from '../../engine/shell/sh.ts'
import { blobFile, type Image, readImage, readIndex } from '../registry/oci-layout.ts'
import {
  type ArchivedImage,
  assertImagePlatform,
  hasDigest,
  imageConfig,
  invalidArchive,
  listImages,
  loadImage,
  readMembers,
} from './archive.ts'
import { qualifyName, shortenName } from './loaded.ts'
import { type ToolResult, tryTool } from './tool.ts'

export interface LocalImage {
  /** As written; none if it was saved without a name. */
  readonly names: readonly string[]
  readonly image: Image
}

interface OpenOptions {
  readonly platform: string
  /** Holds the images' files; the caller removes it. */
  readonly scratch: string
  readonly signal: AbortSignal
}

/** Throws `image-not-found`, `image-archive` and `image-platform`. */
export async function openLocalImages(source: string, options: OpenOptions): Promise<readonly LocalImage[]> {
  const path = resolve(source)
  if (existsSync(join(path, 'oci-layout'))) return openLayout(path, path, options)
  // An image often has the name of a program in the current folder, so the engines are asked first.
  const name = /\.(tar|t?gz)$/.test(source) ? undefined : qualifyName(source)
  const reasons: string[] = []
  if (name) {
    // Without a tag, `save` writes all tags.
    const reference = shortenName(name)
    for (const engine of ['docker', 'podman']) {
      const args = ['image', 'inspect', '--format', '{{.Id}}', reference]
      const { code, stderr } = await tryTool(engine, args, { timeoutSeconds: 30, signal: options.signal })
      if (code === 0) return openInEngine(engine, reference, options)
      reasons.push(`${engine}: ${stderr.includes('ENOENT') ? 'not installed' : lastLines(stderr).at(-1)}`)
    }
  }
  if (existsSync(path) && statSync(path).isFile()) return openArchive(path, path, options)
  throw usageError({
    code: 'image-not-found',
    message: `There is no ${name ? 'local image or ' : ''}archive ${source}`,
    cause: [
      ...reasons,
      `${path} ${existsSync(path) ? 'is neither a regular file nor an OCI layout' : 'does not exist'}`,
    ].join('; '),
    next: 'Name an image of `docker images`, or a file of `docker save`. For a folder with a Dockerfile, use `image build`.',
  })
}

/** In milliseconds. Undefined if it is missing, or a constant of reproducible builds: 1970 for Jib, 1980 for buildpacks. */
export async function readCreationTime({ blobs: [config] }: Pick<Image, 'blobs'>): Promise<number | undefined> {
  if (!config) return undefined
  const content = 'file' in config ? await readFile(config.file) : config.content
  const time = Date.parse(JSON.parse(content.toString()).created)
  return time > Date.UTC(2000) ? time : undefined
}

async function openInEngine(engine: string, reference: string, options: OpenOptions): Promise<readonly LocalImage[]> {
  const { platform, scratch, signal } = options
  const archive = join(await mkdtemp(join(scratch, engine)), 'image.tar')
  async function save(...flags: string[]): Promise<ToolResult> {
    // Through a pipe, because Docker's snap may not write in hidden folders.
    const script = sh`set -o pipefail; ${engine} save ${[...flags, reference]} | cat >${archive}`
    const result = await tryTool('bash', ['--norc', '-c', script], { timeoutSeconds: 1800, signal })
    signal.throwIfAborted()
    return result
  }
  // The flag came with Docker 28. It also fails for an image of another platform, which the archive then names.
  const chosen = engine === 'docker' ? await save('--platform', platform) : undefined
  const { code, stderr } = chosen?.code === 0 ? chosen : await save()
  if (code !== 0)
    throw new AndamioError({
      code: /no space left/i.test(stderr) ? 'disk-full' : 'command-failed',
      message: `${engine} could not save the image ${reference}`,
      place: archive,
      stderr: lastLines(stderr),
      next: stderr.includes('unable to create manifests file')
        ? `Before version 28, Docker saves an image only if it has it for this machine's platform too. Update Docker, or run: docker pull ${reference}`
        : 'Fix the error above and run the command again.',
    })
  // Podman has put `localhost/` before the name.
  const images = await openArchive(archive, `${reference} of ${engine}`, options)
  return images.map(({ image }) => ({ names: [reference], image }))
}

async function openArchive(archive: string, place: string, options: OpenOptions): Promise<readonly LocalImage[]> {
  const members = await readMembers(archive, options.signal)
  let saved: readonly ArchivedImage[] = []
  try {
    saved = listImages(archive, members)
    for (const { platform } of saved) assertImagePlatform({ archive: place, platform }, options.platform)
  } catch (error) {
    if (!members.has('index.json')) throw error
    // Docker's manifest.json has only the daemon's own platform, and its index has all.
    return openLayout(await unpackLayout(archive, options), place, options).catch((ofLayout: unknown) => {
      throw saved.length > 0 && ofLayout instanceof AndamioError ? error : ofLayout
    })
  }
  const images: LocalImage[] = []
  for (const one of saved) {
    options.signal.throwIfAborted()
    const folder = await mkdtemp(join(options.scratch, 'saved-'))
    images.push({ names: one.tags, image: await loadImage({ ...one, archive }, folder, options.signal) })
  }
  return images
}

async function unpackLayout(file: string, { scratch, signal }: OpenOptions): Promise<string> {
  const cwd = await mkdtemp(join(scratch, 'layout-'))
  const member = /^(index\.json|blobs\/sha256\/[0-9a-f]{64})$/
  await extract({
    ...fromTarFile(file, signal),
    strict: true,
    cwd,
    filter: (path, entry) => /File$/.test(entry.type) && member.test(normalize(path)),
  })
  return cwd
}

async function openLayout(
  folder: string,
  place: string,
  { platform, signal }: OpenOptions,
): Promise<readonly LocalImage[]> {
  async function open(name: string): Promise<LocalImage> {
    const image = await readImage(folder, platform, name)
    for (const { digest, bytes } of image.blobs) {
      const file = blobFile(folder, digest)
      if (!(await hasDigest(file, digest, signal)) || statSync(file).size !== bytes)
        throw invalidArchive(place, `its blob ${digest} is missing or damaged`)
    }
    const config = await readFile(blobFile(folder, image.blobs[0]?.digest ?? ''), 'utf8')
    const { os, architecture } = imageConfig.parse(JSON.parse(config))
    assertImagePlatform({ archive: place, platform: `${os}/${architecture}` }, platform)
    // A single word, such as `latest`, is only a tag.
    return { names: /[:/]/.test(name) ? [name] : [], image }
  }
  try {
    return await Promise.all([...new Set((await readIndex(folder)).map(({ name }) => name))].map(open))
  } catch (error) {
    if (error instanceof AndamioError || signal.aborted) throw error
    const { name, message } = error as Error
    throw invalidArchive(place, name === 'ZodError' ? 'it does not describe an image' : message)
  }
}
