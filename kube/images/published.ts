// An app's image in a registry outside the lab, under the name that its manifests give it. Such a tag does not show
// what it was built from, or who has pushed it, so the lab records its own pushes.
import { join } from 'node:path'
import * as z from 'zod'
import { AndamioError } from '../../engine/errors.ts'
import { readPrivateJson, writePrivateFile } from '../../engine/pki/authority.ts'
import type { Loss } from '../../engine/report/events.ts'
import type { ApiTarget } from '../../engine/resource/probe.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import type { RegistryReader, RegistryWriter } from '../registry/target.ts'
import type { ImageContext } from './context.ts'

/** `docker.io/ana/web:v1`, and its parts. */
export interface PublicName {
  readonly reference: string
  readonly registry: string
  readonly repository: string
  readonly tag: string
}

/** By reference: the tag of the build that was pushed, and the digest that the registry gave it. */
const pushes = z.record(z.string(), z.object({ build: z.string(), digest: z.string() }))

const fileIn = (stateFolder: string): string => join(stateFolder, 'published-images.json')

/** A corrupt record counts as empty, so the next overwrite is asked for. */
export const readPushes = async (stateFolder: string): Promise<z.infer<typeof pushes>> =>
  (await readPrivateJson(fileIn(stateFolder), pushes).catch(() => undefined)) ?? {}

interface Publication {
  readonly name: PublicName
  readonly context: ImageContext
  readonly target: ApiTarget<RegistryReader, RegistryWriter>
  readonly stateFolder: string
  /** The digest of the build, if this machine has it already. */
  findDigest(): Promise<string | undefined>
  push(on: RegistryWriter): Promise<void>
}

/** `build` is null for an image that this lab has not pushed. */
type Published = { readonly digest: string; readonly build: string | null }

export function publishedImage(publication: Publication): Resource<Published, RegistryWriter> {
  const { name, context, target, stateFolder } = publication
  let wasPushed = false

  async function record(digest: string): Promise<void> {
    const all = await readPushes(stateFolder)
    const entry = { build: context.tag, digest }
    if (JSON.stringify(all[name.reference]) === JSON.stringify(entry)) return
    await writePrivateFile(
      fileIn(stateFolder),
      `${JSON.stringify({ ...all, [name.reference]: entry }, undefined, 2)}\n`,
    )
  }

  async function read(reader: RegistryReader) {
    const found = await reader.digestOf(name.repository, name.tag)
    const pushed = (await readPushes(stateFolder))[name.reference]
    // A lab starts without the internet, unless there is something to push.
    if (found.is === 'unknown' && pushed?.build === context.tag) return present(pushed)
    if (found.is !== 'present') return found
    const digest = found.state
    if (wasPushed) {
      wasPushed = false
      await record(digest)
      return present({ digest, build: context.tag })
    }
    const build = pushed?.digest === digest ? pushed.build : null
    const isCurrent = build === context.tag || (await publication.findDigest()) === digest
    return present({ digest, build: isCurrent ? context.tag : build })
  }

  return {
    kind: 'published-image',
    id: name.reference,
    asksEarly: true,
    probe: { of: 'api', target, read },
    diff(current) {
      const change = { attribute: 'build', after: context.tag }
      if (current.is === 'absent') return [{ ...change, before: null }]
      const { build, digest } = current.state
      if (build === context.tag) return []
      if (build !== null) return [{ ...change, before: build }]
      const loss: Loss = {
        what: `the image ${name.reference}`,
        detail: 'which this lab has not pushed',
        consent: 'yes',
      }
      return [{ ...change, before: digest, loses: [loss] }]
    },
    async apply(on) {
      await publication.push(on).catch((error: Error) => {
        if (error instanceof AndamioError) throw error
        const message = `The image ${name.reference} could not be published`
        throw new AndamioError({ code: 'push-failed', message, cause: error.message, next: adviseOnPush(name) })
      })
      wasPushed = true
    },
    adopt: async (_, current) => (current.is === 'present' ? record(current.state.digest) : undefined),
  }
}

export const adviseOnPush = ({ registry, repository }: PublicName): string =>
  `Check that your login for ${registry} has not expired, and may push to ${repository}. To go on without publishing, remove \`publish\` from the app's entry.`
