import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Emit } from '../../engine/report/events.ts'
import { absent, onOperator, present, type Resource } from '../../engine/resource/resource.ts'
import type { DockerClient } from './client.ts'

/** Folder with the Dockerfile of the hosts. */
const folder = fileURLToPath(new URL('./host/', import.meta.url))

const repository = 'andamio-host'

/** Name of the hosts' image; another Dockerfile makes another name. */
export function hostImage(): string {
  const hash = createHash('sha256')
  for (const name of readdirSync(folder).sort()) hash.update(`${name}\0`).update(readFileSync(join(folder, name)))
  return `${repository}:${hash.digest('hex').slice(0, 12)}`
}

type ImageState = { readonly image: string }

/** The image of the hosts: built from the Dockerfile, or one that the inventory names, which is pulled if it is missing. */
export function dockerImage(
  client: DockerClient,
  own: string | undefined,
  emit: Emit,
  /** False if all hosts exist: they keep the image that they were made from. */
  isNeeded: () => Promise<boolean>,
): Resource<ImageState, undefined> {
  const image = own ?? hostImage()
  return {
    kind: 'docker-image',
    id: image,
    probe: onOperator(async () =>
      !(await isNeeded()) || (await client.images(image)).length > 0 ? present({ image }) : absent,
    ),
    diff: is => (is.is === 'present' ? [] : [{ attribute: 'image', before: null, after: own ? 'pulled' : 'built' }]),
    async apply() {
      const what = own ? `image ${image} to be pulled` : 'image of the hosts to be built'
      emit({ type: 'wait', host: 'lab', what, limitSeconds: 1800, seconds: 0 })
      await (own ? client.pull(image) : client.build(image, folder))
    },
  }
}

/** Removes the images that we built, also by earlier releases, unless another lab has hosts of them. */
export function noDockerImage(client: DockerClient, lab: string): Resource<readonly string[], undefined> {
  const unused = async () => {
    const images = await client.images(repository)
    const labs = await Promise.all(images.map(image => client.labsOf(image)))
    return images.filter((_, index) => !labs[index]?.some(other => other !== lab))
  }
  return {
    kind: 'docker-image',
    id: repository,
    probe: onOperator(async () => {
      const images = await unused()
      return images.length > 0 ? present(images) : absent
    }),
    diff: is => (is.is === 'absent' ? [] : is.state.map(before => ({ attribute: 'image', before, after: null }))),
    apply: async () => {
      await client.act(['image', 'rm', ...(await unused())])
    },
  }
}
