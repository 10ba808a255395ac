/**
 * Stand-ins for Docker Hub's base images, made from the mirror's. They also trust the CAs of this machine, in case it
 * reaches package registries through a proxy.
 */
import { cp, mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sha256 } from '../../../engine/resources/content.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { blobFile, type Image, readImage } from '../../../kube/registry/oci-layout.ts'
import { stepsForBase } from '../../../mirror/base-images.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { registryProgram } from '../../../mirror/image-programs.ts'
import { type Layer, manifestOf, mediaType, packLayer, parseImageReference } from '../../../mirror/images/image.ts'
import { withRegistry } from '../../../mirror/images/temporary-registry.ts'
import type { MirrorStep, StepWork } from '../../../mirror/step.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { say } from '../log.ts'

/** The name of an image that the mirror makes, or another name for one. */
export type StandIn = string | { readonly name: string; readonly like: string }

export const goImage = 'golang:1.27-alpine'
export const nodeImage = 'node:26-trixie-slim'

/** Adds the base images of the default lab, and these, to the store of a docker-registry. Each is built once. */
export async function addBaseImages(store: string, cacheFolder: string, more: readonly StandIn[] = []): Promise<void> {
  await addStores(store, cacheFolder, [{ name: goImage, like: 'debian:13' }, nodeImage, ...more].map(stepFor))
}

/** Builds steps whose folders are stores of a docker-registry, and links their files into `store`. */
export async function addStores(store: string, cacheFolder: string, steps: readonly MirrorStep[]): Promise<void> {
  await buildMirror(
    {
      cacheFolder,
      signal: new AbortController().signal,
      emit: event => event.type === 'progress' && event.ended && say(`${event.task}: ${event.ended}`),
    },
    steps,
  )
  await mkdir(store, { recursive: true })
  for (const step of steps)
    await runLocalScript(
      `linking ${step.name}`,
      sh`cp -Rs --remove-destination ${await folderOf(cacheFolder, step)}/docker ${store}`,
    )
}

const onHub = (name: string): string => `docker.io/${name.includes('/') ? '' : 'library/'}${name}`
const machineCas = '/etc/ssl/certs/ca-certificates.crt'
const caVariables = ['SSL_CERT_FILE', 'CURL_CA_BUNDLE', 'PIP_CERT', 'NODE_EXTRA_CA_CERTS', 'MAMBA_SSL_VERIFY']

function stepFor(standIn: StandIn): MirrorStep {
  const { name, like } = typeof standIn === 'string' ? { name: standIn, like: standIn } : standIn
  const base = stepsForBase(onHub(like)).at(-1)
  if (!base) throw new Error(`The mirror does not make ${like}`)
  return {
    name: `stand-in-${name.replace(/[^a-z0-9]+/g, '-')}`,
    summary: `Stand-in for ${name}`,
    needs: [base, registryProgram],
    debianPackages: [],
    coldSeconds: 15,
    inputs: async () => ['revision 2', await readFile(machineCas, 'utf8')],
    async build(work) {
      const root = join(work.scratch, 'root')
      await cp(machineCas, join(root, 'etc/stand-in-ca.crt'))
      if (name === goImage) await copyGo(work, root)
      const layer = await packLayer(work, { root })
      const below = await readImage(work.outputOf(base), 'linux/amd64')
      const manifest = JSON.parse(below.manifest.content.toString())
      const config = JSON.parse(await readFile(blobFile(work.outputOf(base), manifest.config.digest), 'utf8'))
      config.config.Env.push(...caVariables.map(variable => `${variable}=/etc/stand-in-ca.crt`))
      config.rootfs.diff_ids.push(layer.diffId)
      config.history.push({ created_by: 'stand-in' })
      // Official images have dates. Without them, buildah finds no cached layer of an image in Docker's format.
      for (const entry of config.history) entry.created ??= '2026-01-01T00:00:00Z'
      const layers = manifest.layers.map((one: Layer) => ({ ...one, file: blobFile(work.outputOf(base), one.digest) }))
      await storeImage(work, name, config, [...layers, layer])
    },
  }
}

/** Copies this machine's Go, without its tests. */
export async function copyGo(work: StepWork, root: string): Promise<void> {
  const script = sh`
cd ${root}
mkdir -p usr/local/go usr/local/bin
tar -C "$(go env GOROOT)" -ch --exclude=testdata --exclude='*_test.go' --exclude=src/cmd \
  VERSION go.env bin/go pkg src | tar -C usr/local/go -x
ln -sf ../go/bin/go usr/local/bin/go`
  await work.run('sh', ['-ec', script])
}

/** Pushes an image to a registry whose store is the step's folder. */
export async function storeImage(
  work: StepWork,
  name: string,
  config: object,
  layers: readonly Layer[],
): Promise<void> {
  const content = Buffer.from(JSON.stringify(config))
  const manifest = manifestOf(content, layers)
  const image: Image = {
    manifest: { mediaType: mediaType.manifest, content: manifest, digest: sha256(manifest) },
    blobs: [
      { digest: sha256(content), bytes: content.length, content },
      ...layers.map(({ digest, size, file }) => ({ digest, bytes: size, file })),
    ],
  }
  const { name: repository, tag } = parseImageReference(onHub(name))
  const program = join(work.outputOf(registryProgram), 'docker-registry')
  await withRegistry(work, program, work.out, client => client.push(repository, tag, image))
}
