import { chmod, cp, mkdir, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { hashOfFile } from '../../engine/archive/hash-of-file.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { hashOf } from '../../engine/state/hash.ts'
import type { StepWork } from '../step.ts'

/** A container image as data: its layers and its entry point. */
export interface Image {
  /** `registry.k8s.io/pause:3.10.2`. */
  readonly reference: string
  readonly layers: readonly LayerContent[]
  readonly entrypoint: readonly string[]
  /** Arguments of the entry point, or the program if there is none. */
  readonly command?: readonly string[]
}

/** A folder as the root of the file system, or single programs by their paths in the image. */
export type LayerContent = { readonly root: string } | { readonly files: Readonly<Record<string, string>> }

interface Blob {
  readonly digest: string
  readonly size: number
}

/** A packed layer: the digest of the compressed file, and of the tar archive inside. */
export interface Layer extends Blob {
  readonly file: string
  readonly diffId: string
}

export const mediaType = {
  manifest: 'application/vnd.oci.image.manifest.v1+json',
  config: 'application/vnd.oci.image.config.v1+json',
  layer: 'application/vnd.oci.image.layer.v1.tar+gzip',
} as const

const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

/** The image's configuration in OCI format; without dates, so that equal content has equal digests. */
export function configOf(image: Image, layers: readonly Layer[]): Buffer {
  return json({
    architecture: 'amd64',
    os: 'linux',
    config: {
      Env: [`PATH=${path}`],
      ...(image.entrypoint.length > 0 && { Entrypoint: image.entrypoint }),
      ...(image.command && { Cmd: image.command }),
    },
    rootfs: { type: 'layers', diff_ids: layers.map(layer => layer.diffId) },
    history: layers.map(() => ({ created_by: 'andamio mirror' })),
  })
}

export function manifestOf(config: Buffer, layers: readonly Layer[]): Buffer {
  const { digest, size } = blobOf(config)
  return json({
    schemaVersion: 2,
    mediaType: mediaType.manifest,
    config: { mediaType: mediaType.config, digest, size },
    layers: layers.map(layer => ({ mediaType: mediaType.layer, digest: layer.digest, size: layer.size })),
  })
}

const blobOf = (content: Buffer): Blob => ({ digest: sha256(content), size: content.length })

/** `registry.k8s.io/coredns/coredns:v1` -> registry.k8s.io, coredns/coredns, v1. Throws on anything else. */
export function parseImageReference(reference: string): {
  readonly host: string
  readonly name: string
  readonly tag: string
} {
  const match = /^([a-z0-9.-]+\.[a-z]+)\/([a-z0-9._/-]+):([\w.-]+)$/.exec(reference)
  if (!match) throw new TypeError(`${reference} is not HOST/NAME:TAG`)
  const [, host = '', name = '', tag = ''] = match
  return { host, name, tag }
}

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))

/** Packs a layer; equal content always gives equal bytes. */
export async function packLayer(work: StepWork, content: LayerContent): Promise<Layer> {
  const root = 'root' in content ? content.root : await stageFiles(work, content.files)
  const tar = join(work.scratch, `${hashOf([JSON.stringify(content)])}.tar`)
  const reproducibleFlags = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner', '--format=gnu']
  await work.run('tar', [...reproducibleFlags, '-C', root, '-cf', tar, '.'])
  return compressLayer(work, tar)
}

/** Compresses a tar archive in place, and returns it as a layer. */
export async function compressLayer(work: StepWork, tar: string): Promise<Layer> {
  const diffId = `sha256:${await hashOfFile(tar, 'sha256', 'hex')}`
  await work.run('gzip', ['--fast', '--no-name', '--force', tar])
  const file = `${tar}.gz`
  return { file, diffId, digest: `sha256:${await hashOfFile(file, 'sha256', 'hex')}`, size: (await stat(file)).size }
}

/** Copies programs to their paths in an otherwise empty root. */
async function stageFiles(work: StepWork, files: Readonly<Record<string, string>>): Promise<string> {
  const root = join(work.scratch, 'root')
  await rm(root, { recursive: true, force: true })
  for (const [path, source] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true })
    await cp(source, join(root, path))
    await chmod(join(root, path), 0o755)
  }
  return root
}
