// Publishes the images of apps. That comes before the manifests, so a refused push leaves the running pods alone.
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { hasHosts } from '../../../engine/play/context.ts'
import { stopIfFailed } from '../../../engine/play/ending/stop.ts'
import { playList } from '../../../engine/play/plays/play-roles.ts'
import { defineStep, type Step, withPlay } from '../../../engine/play/plays/step.ts'
import { inventoryVarsOf } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { type AnyResource, onOperator, present } from '../../../engine/resource/resource.ts'
import { buildEnvironmentFact, withBuiltImage } from '../../../kube/images/build.ts'
import { assertMayLeaveLab } from '../../../kube/images/image.ts'
import { adviseOnPush, type PublicName, publishedImage, readPushes } from '../../../kube/images/published.ts'
import { assertNoSecretCopied } from '../../../kube/images/secret-files.ts'
import { indexBy } from '../../../kube/manifest/catalog.ts'
import { LoginRefused } from '../../../kube/registry/authorization.ts'
import { RegistryError } from '../../../kube/registry/client.ts'
import { findLogin } from '../../../kube/registry/docker-login.ts'
import {
  type Credentials,
  openClient,
  readRegistryCa,
  readRegistryCredentials,
  registryTarget,
} from '../../../kube/registry/external.ts'
import { isTransient } from '../../../kube/registry/target.ts'
import type { AppSystem } from '../../../kube/systems/app-ports.ts'
import { type SystemImage, systemImages } from '../../../kube/systems/images.ts'
import { selectedApp, systemsOf } from '../../../kube/systems/system.ts'
import { builderFact } from '../../../roles/images/builder.ts'
import { images, platformOf } from '../../../roles/images/role.ts'
import { chosenSystems } from '../../inventory/lab-systems.ts'
import { findPlatform } from '../../inventory/platform.ts'
import { readSecretRules } from '../../steps/sources/secret-rules.ts'
import { isRestore } from '../../steps/storage/export-move.ts'

interface Publication {
  readonly app: string
  readonly key: string
  readonly name: PublicName
}

/** None in a partial run or a restore. */
function listPublications(run: Run): readonly Publication[] {
  if (!run.lab.apps || run.hosts.isPartial || isRestore(run)) return []
  const apps: readonly AppSystem[] = chosenSystems(run, selectedApp(run.view(sharedTarget))).map(({ system }) => system)
  return apps.flatMap(({ name: app, publications = [] }) => publications.map(([key, name]) => ({ app, key, name })))
}

/** The inventory's login if it is for this registry, and otherwise that of `docker login`. */
async function findCredentials(run: Run, { app, name: { registry, repository } }: Publication): Promise<Credentials> {
  const vars = run.view(sharedTarget).varsOf(images)
  const settings = { ...vars, registry, account: vars.account || repository.replace(/\/.*/, '') }
  if (vars.passwordFile !== '' && (vars.registry || 'docker.io') === registry) return readRegistryCredentials(settings)
  const login = await findLogin(`${registry}/${repository}`)
  if (login) return { login, ca: [registry, ''].includes(vars.registry) ? readRegistryCa(settings) : undefined }
  const withoutDocker =
    registry === 'docker.io'
      ? '\nWithout Docker, put an access token into a file with mode 0600, and set `vars: { images: { passwordFile: ~/FILE } }`.'
      : ''
  throw usageError({
    code: 'registry-access',
    message: `The images of ${app} cannot be published: this machine has no login for ${registry}`,
    place: `${run.lab.file}: apps.${app}.publish`,
    next: `Run: docker login${registry === 'docker.io' ? '' : ` ${registry}`}${withoutDocker}`,
  })
}

function listBuilds(run: Run, publications: readonly Publication[]): readonly (SystemImage & Publication)[] {
  return publications.flatMap(publication => {
    const view = run.view(sharedTarget)
    const built = systemImages(systemsOf(view), platformOf(view), publication.app)
    return built.flatMap(image => (image.key === publication.key ? { ...image, ...publication } : []))
  })
}

/** Why registries did not answer the check of a run, by their names. */
const silentRegistries = new WeakMap<Run, ReadonlyMap<string, string>>()

/**
 * Throws before the first change if an image cannot or must not be published. One that is up to date needs no login.
 * A lab that exists starts without its registry, and the run fails at its end.
 */
export const checkPublications = (): Step =>
  defineStep({
    title: 'Check the images to publish',
    async perform(run: Run): Promise<void> {
      const publications = listPublications(run)
      if (publications.length === 0) return
      await findPlatform(run)
      const builds = listBuilds(run, publications)
      assertNoSecretCopied(
        builds.map(({ context, name }) => [context, name.registry]),
        readSecretRules(run.lab),
      )
      const pushes = await readPushes(run.stateFolder)
      const silent = new Map<string, string>()
      silentRegistries.set(run, silent)
      for (const build of builds.filter(({ name, context }) => pushes[name.reference]?.build !== context.tag)) {
        assertUsualPlatform(run, build)
        const cause = silent.get(build.name.registry) ?? (await checkPush(run, build))
        if (cause === undefined || run.options.check) continue
        if (!hasHosts(run.hosts)) throw usageError(describeSilence(run, build, cause))
        silent.set(build.name.registry, cause)
      }
    },
  })

/** Whoever pulls a published image, such as a teacher, is likely to have x86-64. */
function assertUsualPlatform({ lab }: Run, { app, name, context: { platform } }: SystemImage & Publication): void {
  if (platform.startsWith('linux/amd64') || inventoryVarsOf(lab, sharedTarget, images.name).platform) return
  throw usageError({
    code: 'image-platform',
    message: `${name.reference} would be published for ${platform} only, and no x86-64 cluster could run it`,
    place: `${lab.file}: apps.${app}.publish`,
    next: `Use x86-64 hosts, such as those of the inventory academy. With Docker Desktop, you can write \`FROM --platform=linux/amd64\` instead. If ${platform} is all you need, set vars: { images: { platform: ${platform} } }.`,
  })
}

/** Throws if the login is refused. Returns the cause if the registry does not answer. The push waits for a busy one. */
async function checkPush(run: Run, publication: Publication): Promise<string | undefined> {
  const { app, name } = publication
  const credentials = await findCredentials(run, publication)
  const client = await openClient(name.registry, credentials)
  try {
    await client.assertMayPush(name.repository)
    return undefined
  } catch (error) {
    if (error instanceof RegistryError && isTransient(error)) return undefined
    if (!(error instanceof LoginRefused || error instanceof RegistryError)) return (error as Error).message
    throw usageError({
      code: 'registry-access',
      message: `The login ${credentials.login.user} may not push ${name.reference}`,
      place: `${run.lab.file}: apps.${app}.publish`,
      cause: error.message,
      next: adviseOnPush(name),
    })
  } finally {
    client.close()
  }
}

const describeSilence = ({ lab }: Run, { app, name }: Publication, cause: string): Failure => ({
  code: 'registry-access',
  message: `${name.reference} is not published: ${name.registry} does not answer`,
  place: `${lab.file}: apps.${app}.publish`,
  cause,
  next: "Run up again when you are online. To go on without publishing, remove `publish` from the app's entry.",
})

/** Fails without keeping the new build from the lab's own pods. */
const unpublishedImage = ({ name, context }: SystemImage & Publication, failure: Failure): AnyResource => ({
  kind: 'published-image',
  id: name.reference,
  probe: onOperator(async () => present({})),
  diff: () => [{ attribute: 'build', before: 'unknown', after: context.tag }],
  apply: (): Promise<void> => Promise.reject(new AndamioError(failure)),
  failsAlone: () => true,
})

async function listResources(
  run: Run,
  publications: readonly [Publication, ...Publication[]],
): Promise<readonly AnyResource[]> {
  const view = run.view(sharedTarget)
  const { registry } = publications[0].name
  const builds = listBuilds(run, publications)
  const secretRules = readSecretRules(run.lab)
  const pushes = await readPushes(run.stateFolder)
  const unpushed = builds.filter(({ name, context }) => pushes[name.reference]?.build !== context.tag)
  const silence = silentRegistries.get(run)?.get(registry)
  if (silence !== undefined) return unpushed.map(build => unpublishedImage(build, describeSilence(run, build, silence)))
  const credentials = await findCredentials(run, publications[0]).catch(error =>
    unpushed.length === 0 ? undefined : Promise.reject(error),
  )
  if (!credentials) return []
  const target = registryTarget(registry, () => credentials)
  const environment = view.lab.fact(buildEnvironmentFact).value
  return builds.map(({ name, context }) => {
    return publishedImage({
      name,
      context,
      target,
      stateFolder: run.stateFolder,
      findDigest: async () => (await environment?.cache?.find(context))?.manifest.digest,
      async push(on) {
        const buildInLab = view.lab.fact(builderFact).value
        const destination = { reference: name.reference, hint: adviseOnPush(name), secretRules, ...credentials }
        if (!context.saved && (await buildInLab?.(context, view.varsOf(images), registry, destination))) return
        await withBuiltImage(
          context,
          async image => {
            await assertMayLeaveLab(context, image, registry, secretRules)
            await on.push(name.repository, name.tag, image)
          },
          environment,
        )
      },
    })
  })
}

const title = 'Publish images'

export const publishImages = (): Step =>
  defineStep({
    title,
    plays: [title],
    async perform(run: Run): Promise<void> {
      const byRegistry = indexBy(listPublications(run), ({ name }) => [name.registry])
      if (byRegistry.size === 0) return
      await withPlay(run, title, [...byRegistry.keys()], async () => {
        for (const [registry, publications] of byRegistry) {
          const resources = await listResources(run, publications as [Publication])
          await playList(run, title, registry, false, async () =>
            resources.map(resource => ({ resource, role: images.name })),
          )
        }
      })
      stopIfFailed(run)
    },
  })
