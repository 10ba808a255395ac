import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { AndamioError } from '../../engine/errors.ts'
import type { Emit } from '../../engine/report/events.ts'
import { absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import type { DockerClient } from './client.ts'

/** Folder with the Dockerfile of the hosts. */
const folder = fileURLToPath(new URL('./host/', import.meta.url))

const repository = 'andamio-host'

/** Name of the hosts' image. The tag is a hash of its sources. */
export function hostImage(): string {
  const hash = createHash('sha256')
  for (const name of readdirSync(folder).sort()) hash.update(`${name}\0`).update(readFileSync(join(folder, name)))
  return `${repository}:${hash.digest('hex').slice(0, 12)}`
}

function noneWithoutDocker(error: unknown): readonly string[] {
  if (error instanceof AndamioError && error.failure.code === 'tool-missing') return []
  throw error
}

type ImageState = { readonly image: string }

/** The hosts' image: built from the Dockerfile or, if the inventory names one, pulled when missing. */
export function dockerImage(
  client: DockerClient,
  custom: string | undefined,
  emit: Emit,
  /** False if all hosts exist: they keep the image that they were made from. */
  isNeeded: () => Promise<boolean>,
): Resource<ImageState, undefined> {
  const image = custom ?? hostImage()
  return {
    kind: 'docker-image',
    id: image,
    probe: onOperator(async () =>
      !(await isNeeded()) || (await client.images(image).catch(noneWithoutDocker)).length > 0
        ? present({ image })
        : absent,
    ),
    diff: current =>
      current.is === 'present' ? [] : [{ attribute: 'image', before: null, after: custom ? 'pulled' : 'built' }],
    async apply() {
      const what = custom ? `image ${image} to be pulled` : 'the host image to be built'
      emit({ type: 'wait', host: 'lab', what, limitSeconds: 1800, seconds: 0 })
      await (custom ? client.pull(image) : client.build(image, folder))
    },
  }
}

/** Removes the images that this or an earlier release built, unless another lab uses them. */
export function noDockerImage(client: DockerClient, lab: string): Resource<readonly string[], undefined> {
  const listUnused = async () => {
    const images = await client.images(repository)
    const labs = await Promise.all(images.map(image => client.listLabsUsing(image)))
    return images.filter((_, index) => !labs[index]?.some(other => other !== lab))
  }
  return {
    kind: 'docker-image',
    id: repository,
    probe: onOperator(async () => {
      const images = await listUnused().catch(noneWithoutDocker)
      return images.length > 0 ? present(images) : absent
    }),
    diff: current =>
      current.is === 'absent' ? [] : current.state.map(before => ({ attribute: 'image', before, after: null })),
    apply: async () => {
      await client.execute(['image', 'rm', ...(await listUnused())])
    },
  }
}
