import pLimit from 'p-limit'
import { AndamioError } from '../../engine/errors.ts'
import type { Late } from '../../engine/resource/late.ts'
import type { ApiTarget } from '../../engine/resource/probe.ts'
import { present, type Resource } from '../../engine/resource/resource.ts'
import { checkAccount, type ExternalRegistry, externalRegistry } from '../registry/external.ts'
import { labRegistry } from '../registry/identity.ts'
import type { Image } from '../registry/oci-layout.ts'
import { type RegistryReader, type RegistryWriter, registry } from '../registry/target.ts'
import { type BuildEnvironment, withBuiltImage } from './build.ts'
import type { ImageContext } from './context.ts'
import { assertNotMixed } from './mixed-builds.ts'
import { assertNoSecretInImage, noSecretRules, type SecretRules } from './secret-files.ts'

/** The desired tag, which exists in the registry. */
interface ImageState {
  readonly [attribute: string]: string
  readonly tag: string
}

/**
 * An image in its registry. The tag is a hash of the sources, so an existing tag needs no check. The image is built
 * on this machine, unless `buildInLab` has built and pushed it. Images that share `inTurn` are pushed one at a time,
 * so that each can mount the layers of those before it.
 */
export function image(
  context: ImageContext,
  imageRegistry = labImageRegistry,
  environment?: Late<BuildEnvironment>,
  buildInLab?: () => Promise<boolean> | undefined,
  inTurn = pLimit(1),
): Resource<ImageState, RegistryWriter> {
  const { name, tag } = context
  return {
    kind: 'image',
    id: `${imageRegistry.prefix}/${name}`,
    probe: {
      of: 'api',
      target: imageRegistry.target,
      read: async (reader: RegistryReader) => {
        const found = await reader.digestOf(imageRegistry.repositoryOf(name), tag)
        return found.is === 'present' ? present({ tag }) : found
      },
    },
    diff: current => (current.is === 'present' ? [] : [{ attribute: 'tag', before: null, after: tag }]),
    async apply(on) {
      if (!context.saved && (await buildInLab?.())) return
      async function inspectAndPush(built: Image): Promise<void> {
        await imageRegistry.inspect?.(context, built)
        await inTurn(() => push(on, context, built, imageRegistry))
      }
      await withBuiltImage(context, inspectAndPush, environment?.value)
    },
  }
}

/** Throws `push-failed`, or rethrows an `AndamioError`, such as the loss of the lab lock. */
export async function push(
  on: RegistryWriter,
  { name, tag }: Pick<ImageContext, 'name' | 'tag'>,
  built: Image,
  { prefix, repositoryOf, hint }: ImageRegistry = labImageRegistry,
): Promise<void> {
  try {
    await on.push(repositoryOf(name), tag, built)
  } catch (error) {
    if (error instanceof AndamioError) throw error
    throw new AndamioError(
      {
        code: 'push-failed',
        message: `The image ${prefix}/${name}:${tag} could not be pushed.`,
        cause: (error as Error).message,
        next: hint,
      },
      undefined,
      { cause: error },
    )
  }
}

/** Throws `source-changed` or `image-holds-secret`. */
export async function assertMayLeaveLab(
  context: ImageContext,
  built: Image,
  registry: string,
  rules: SecretRules,
): Promise<void> {
  assertNotMixed(context, registry)
  await assertNoSecretInImage(context, built, registry, rules)
}

/** Registry that our images are pushed to, and their names there. */
interface ImageRegistry {
  /** Prefix of every name: `registry.lab.internal`, `docker.io/somebody`. */
  readonly prefix: string
  /** Repository within the registry for an image name. */
  repositoryOf(name: string): string
  readonly target: ApiTarget<RegistryReader, RegistryWriter>
  /** Advice for a failed push. */
  readonly hint: string
  /** Throws if the image must not go there. */
  inspect?(context: ImageContext, built: Image): Promise<void>
}

export const labImageRegistry: ImageRegistry = {
  prefix: labRegistry.name,
  repositoryOf: name => name,
  target: registry,
  hint: 'Check the log on the storage host (journalctl -u docker-registry) and run again.',
}

/**
 * Defaults to the lab's own registry. Throws `registry-access` if an external registry has no account that may push.
 */
export function selectImageRegistry(
  external: ExternalRegistry,
  readRules = (): SecretRules => noSecretRules,
): ImageRegistry {
  if (external.registry === '') return labImageRegistry
  checkAccount(external)
  const { registry, account, user } = external
  const accountPrefix = account === '' ? '' : `${account}/`
  return {
    prefix: `${registry}/${accountPrefix}`.slice(0, -1),
    repositoryOf: name => accountPrefix + name,
    target: externalRegistry(external),
    inspect: (context, built) => assertMayLeaveLab(context, built, registry, readRules()),
    hint: `Check that ${user || account} may push to ${registry}, that the password is correct and has not expired, and whether the repository must be created first.`,
  }
}

/** Full name of an image that we build, for manifests: `registry.lab.internal/probe:0123456789abcdef`. */
export const imageReference = (
  { name, tag }: Pick<ImageContext, 'name' | 'tag'>,
  { prefix }: Pick<ImageRegistry, 'prefix'> = labImageRegistry,
): string => `${prefix}/${name}:${tag}`
