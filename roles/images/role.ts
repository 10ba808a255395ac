import { relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import pLimit from 'p-limit'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { buildEnvironmentFact } from '../../kube/images/build.ts'
import { hasCode } from '../../kube/images/build-failures.ts'
import { type ImageContext, imageContext } from '../../kube/images/context.ts'
import { image, imageReference, labImageRegistry, selectImageRegistry } from '../../kube/images/image.ts'
import { isLabImage, loadedImagesFact } from '../../kube/images/loaded.ts'
import { avoidMixedTag, isMixed, mixedBuildsFact } from '../../kube/images/mixed-builds.ts'
import { platformFact } from '../../kube/images/platform.ts'
import { releasedBuildOf } from '../../kube/images/released.ts'
import { noSecretRules, secretRulesFact } from '../../kube/images/secret-files.ts'
import { areBuildsUntrusted } from '../../kube/images/store.ts'
import { imageId, type LabSoftware, softwareOf } from '../../kube/lab-versions.ts'
import { uploadRemovalFact } from '../../kube/registry/builds.ts'
import { labRegistry } from '../../kube/registry/identity.ts'
import { assignBuiltNames, type BuiltNames, systemImages } from '../../kube/systems/images.ts'
import { selectedApp, systemsOf } from '../../kube/systems/system.ts'
import { officialImages } from '../../kube/versions.ts'
import { builderFact } from './builder.ts'

export const images = defineRole({
  name: 'images',
  summary: "Builds the images under images/ whose sources have changed, and pushes them to the lab's registry.",
  vars: {
    /** Folders of images/, in addition to those of the lab's systems. */
    names: ['probe'],
    /** If the inventory sets it, it replaces the platform of the nodes. */
    platform: 'linux/amd64',
    /** With `source: upstream`: builds on this machine, as with the mirror, and not on a host. */
    buildLocally: false,
    /** Registry to push to: `docker.io` or another that nodes can pull from; empty means the lab's own. */
    registry: '',
    /** Prefix of the image names there: a user, an organisation, `project/repository`. */
    account: '',
    /** User for the login, if it is not the account: `AWS`, `org+robot`, `_json_key`. */
    user: '',
    /** File on this machine with the password, absolute or in `~/`, readable only by its owner. */
    passwordFile: '',
    /** File on this machine with the registry's certificate authority, if it is not a public one. */
    caFile: '',
  },
  resources: (vars, view) => {
    const imageRegistry = selectImageRegistry(vars, () => view.lab.fact(secretRulesFact).value ?? noSecretRules)
    const environment = view.lab.fact(buildEnvironmentFact)
    const buildInLab = view.lab.fact(builderFact)
    // This machine builds side by side. The builder host has memory for one build, and the registry takes one push.
    const inTurn = pLimit(1)
    const throwIfInterrupted = () => environment.value?.signal?.throwIfAborted()
    async function buildOnHost(context: ImageContext): Promise<boolean> {
      const build = buildInLab.value
      if (!build) return false
      return inTurn(() => {
        throwIfInterrupted()
        return build(context, vars, view.host)
      })
    }
    return allImages(view).map((context): ReturnType<typeof image> => {
      const resource = image(context, imageRegistry, environment, () => buildOnHost(context), inTurn)
      return {
        ...resource,
        batch: 'images',
        async apply(on, ...rest) {
          if (context.currentTag && !(await environment.value?.cache?.find(context)))
            throw lostImageError(view, context)
          try {
            await resource.apply(on, ...rest)
          } catch (error) {
            // An interrupt ends all builds, and none of them has failed.
            throwIfInterrupted()
            if (imageRegistry === labImageRegistry && hasCode(error, 'push-failed', 'builder-disk-full'))
              await inTurn(() => view.lab.fact(uploadRemovalFact).value?.())
            throw error
          }
          await on.record?.({ ...context, isMixed: isMixed(context) })
        },
      }
    })
  },
})

/** A build would give new content an old tag. */
const lostImageError = ({ asked }: RoleView, { name, tag }: ImageContext): AndamioError =>
  new AndamioError({
    code: 'image-build-failed',
    message: `The lab's image ${name}:${tag} is of an earlier release, and neither the registry nor the cache has it`,
    next: `Build the current one: ${commandFor({ asked: { inventory: asked.inventory } }, 'up', '--update')}`,
  })

/** Platform of all images: `linux/amd64`. */
export const platformOf = (view: RoleView): string => view.lab.fact(platformFact).value ?? view.varsOf(images).platform

/** Whether a host builds the lab's images, and not this machine. */
export const buildsInLab = (view: RoleView): boolean =>
  view.lab.source === 'upstream' && !view.varsOf(images).buildLocally

const shippedImages = fileURLToPath(new URL('../../images', import.meta.url))

/** The official image that nodes pull, if there is one, so that this image need not be built. */
function officialImage(view: RoleView, context: ImageContext): string | undefined {
  const path = pathOf(context)
  return buildsInLab(view) ? (softwareOf(view).officialImages[path] ?? officialImages[path]) : undefined
}

const pathOf = ({ folder }: ImageContext): string => relative(shippedImages, folder)

/** Only the lab's own registry is known to keep an earlier build. The user's images always follow their sources. */
const isRecordable = (view: RoleView, context: ImageContext): boolean =>
  context.folder.startsWith(shippedImages + sep) && view.varsOf(images).registry === ''

/** The image with the tag of a record, unless the user has edited its sources since. */
export function withRecordedTag(recorded: LabSoftware['images'], context: ImageContext): ImageContext {
  const { tag = context.tag, sources = context.tag } = recorded[imageId(context)] ?? {}
  if (tag === context.tag) return context
  const released = releasedBuildOf(context)
  if (tag === released?.tag) return released
  return sources === context.tag ? { ...context, tag, currentTag: context.tag } : context
}

/** Returns the tag that the lab has for the sources of a user's image. It has no value in an update. */
export const keptTagFact = defineFact<(image: ImageContext) => string>('kept tag')

export function asInLab(view: RoleView, context: ImageContext): ImageContext {
  if (isRecordable(view, context)) return withRecordedTag(softwareOf(view).images, context)
  if (!context.tagWith) return context
  const build = { ...context, tag: view.lab.fact(keptTagFact).value?.(context) ?? context.tag }
  return { ...context, tag: avoidMixedTag(view.lab.fact(mixedBuildsFact).value ?? [], build) }
}

/** Name by which the lab's pods pull an image. */
export const referenceOf = (view: RoleView, context: ImageContext): string =>
  officialImage(view, context) ?? imageReference(asInLab(view, context), selectImageRegistry(view.varsOf(images)))

/** Only the lab's own registry can serve a build under another name. A submission gets none: it could take any name. */
export function planBuiltNames(view: RoleView): BuiltNames {
  const hasRegistry = view.lab.hostsOf(labRegistry.group).length > 0 && view.varsOf(images).registry === ''
  const systems = hasRegistry && !areBuildsUntrusted() ? systemsOf(view) : []
  const { names, conflicts } = assignBuiltNames(systems, view.lab.fact(loadedImagesFact).value ?? [])
  return { names: names.filter(({ name }) => !isLabImage(name, listAddonImages(view))), conflicts }
}

/** The public images of the lab's add-ons, in this release and as the lab has recorded them. */
export const listAddonImages = (view: RoleView): readonly string[] =>
  [officialImages, softwareOf(view).officialImages].flatMap(Object.values)

/** Images to build for the lab's own registry; empty if images go to another one. */
export const imagesForLab = (view: RoleView): readonly ImageContext[] =>
  selectImageRegistry(view.varsOf(images)) === labImageRegistry ? allImages(view) : []

/** Images to build, for any registry. */
export const allImages = (view: RoleView): readonly ImageContext[] =>
  readImages(view).flatMap(context => (officialImage(view, context) ? [] : asInLab(view, context)))

/** The current tags and references of the images that a lab records. */
export function listBundledImages(view: RoleView): {
  readonly built: readonly ImageContext[]
  readonly official: readonly (readonly [path: string, reference: string])[]
} {
  const all = readImages(view)
  return {
    built: all.filter(context => isRecordable(view, context) && !officialImage(view, context)),
    official: Object.entries(officialImages).filter(([path]) => buildsInLab(view) && all.map(pathOf).includes(path)),
  }
}

function readImages(view: RoleView): readonly ImageContext[] {
  const platform = platformOf(view)
  const app = selectedApp(view)
  const contexts = [
    ...(app === undefined ? view.varsOf(images).names : []).map(name => imageContext(name, platform)),
    ...systemImages(systemsOf(view), platform, app).map(({ context }) => context),
  ]
  return [...new Map(contexts.map(context => [context.name, context])).values()]
}

/** Name by which the lab's pods pull the image of a folder in images/. */
export function imageOf(run: Run, folder: string): string {
  const view = run.view(sharedTarget)
  return referenceOf(view, imageContext(folder, platformOf(view)))
}
