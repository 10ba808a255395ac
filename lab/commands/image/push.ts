// Builds or opens images, and pushes them to the lab's registry under a tag that no pod uses.

import { mkdtemp } from 'node:fs/promises'
import { join } from 'node:path'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { type BuildEnvironment, createBuildFolder, withBuiltImage } from '../../../kube/images/build.ts'
import { hasCode } from '../../../kube/images/build-failures.ts'
import { compressLayers } from '../../../kube/images/compress.ts'
import { buildContext } from '../../../kube/images/context.ts'
import {
  isLabImage,
  type LoadedImage,
  locateInRegistry,
  parseName,
  readLoaded,
  shortenName,
} from '../../../kube/images/loaded.ts'
import { separateId, stagingTag } from '../../../kube/images/loaded-in-registry.ts'
import { type LocalImage, openLocalImages, readCreationTime } from '../../../kube/images/local-images.ts'
import { removeStore } from '../../../kube/images/store.ts'
import type { Descriptor, Image } from '../../../kube/registry/oci-layout.ts'
import { registry } from '../../../kube/registry/target.ts'
import { buildInLab } from '../../../roles/images/builder.ts'
import { images as imagesRole, listAddonImages, platformOf } from '../../../roles/images/role.ts'
import { sourceOfLab } from '../../steps/sources/loaded-images.ts'
import { buildEnvironmentOf } from '../../steps/sources/mirror.ts'
import { adviseOnNotFound, warnIfOlder } from './advice.ts'
import type { ImageRequest } from './request.ts'

type Pushing = Pick<Run, 'lab' | 'hosts' | 'stateFolder' | 'emit' | 'signal'>

export async function pushBuild(
  run: Run,
  { build, names, noCache }: Extract<ImageRequest, { action: 'build' }>,
): Promise<readonly LoadedImage[]> {
  refuseLabImages(run, names)
  const view = run.view(sharedTarget)
  const context = { ...buildContext(build, platformOf(view)), noCache }
  const vars = { ...view.varsOf(imagesRole), registry: '' }
  const buildOnHost = sourceOfLab(run) === 'upstream' && !vars.buildLocally ? buildInLab(run) : undefined
  const pushed: LoadedImage[] = []
  // A host builds once for each name. Further names come from its build cache.
  for (const name of names) {
    const pushAs = { name: locateInRegistry(name).repository, tag: stagingTag }
    if (!(await buildOnHost?.(context, vars, registry.name, pushAs))) break
    pushed.push(await finishPush(run, name, pushed))
  }
  async function pushRest(image: Image): Promise<void> {
    for (const name of names.slice(pushed.length)) {
      await push(run, name, image)
      pushed.push(await finishPush(run, name, pushed))
    }
  }
  if (pushed.length < names.length) await withBuiltImage(context, pushRest, createBuildEnvironment(run))
  return pushed
}

function createBuildEnvironment(run: Run): BuildEnvironment {
  const { emit, signal, stateFolder } = run
  return buildEnvironmentOf({
    lab: { source: sourceOfLab(run) },
    emit,
    signal,
    stateFolder,
    view: host => run.view(host),
  })
}

/** To hosts on this machine, a layer is sent faster than it is compressed. */
const remoteProviders = ['ec2', 'static']

/** Checks all sources before the first push. `names` replace those of the image. */
export async function pushLocal(
  run: Run,
  sources: readonly string[],
  names: readonly string[],
): Promise<readonly LoadedImage[]> {
  const scratch = await createBuildFolder()
  const options = { platform: platformOf(run.view(sharedTarget)), scratch, signal: run.signal }
  const { images: loaded } = readLoaded(run.stateFolder)
  const open = (source: string) =>
    openLocalImages(source, options).catch((error: unknown) => {
      throw hasCode(error, 'image-not-found') ? adviseOnNotFound(error, source, loaded) : error
    })
  try {
    const found: LocalImage[] = []
    for (const source of sources) found.push(...(await track(run, `read ${source}`, () => open(source))))
    const byName = nameImages(found, names)
    refuseLabImages(run, [...byName.keys()])
    const pushed: LoadedImage[] = []
    for (const [name, image] of byName) {
      const compress = async () => compressLayers(image, await mkdtemp(join(scratch, 'gzip-')), run.signal)
      const isRemote = remoteProviders.includes(run.lab.provider)
      await push(run, name, isRemote ? await track(run, `compress ${shortenName(name)}`, compress) : image)
      const added = await finishPush(run, name, pushed)
      warnIfOlder(run, added, await readCreationTime(image), loaded)
      pushed.push(added)
    }
    return pushed
  } finally {
    await removeStore(scratch)
  }
}

function nameImages(found: readonly LocalImage[], given: readonly string[]): ReadonlyMap<string, Image> {
  const invalid = (message: string, next: string) => usageError({ code: 'image-name', message, next })
  if (given.length > 0 && found.length > 1)
    throw invalid(
      `-t names one image, and there are ${found.length}`,
      'Leave out -t, or save and load them one by one.',
    )
  if (given.length === 0 && found.some(({ names }) => names.length === 0))
    throw invalid('An image was saved without a name', 'Give it one: add -t NAME')
  return new Map(
    found.flatMap(({ names, image }) => (given.length > 0 ? given : names).map(name => [parseName(name), image])),
  )
}

function refuseLabImages(run: Pick<Run, 'view'>, names: readonly string[]): void {
  const addons = listAddonImages(run.view(sharedTarget))
  const reserved = names.find(name => isLabImage(name, addons))
  if (!reserved) return
  throw usageError({
    code: 'image-name',
    message: `The name ${shortenName(reserved)} is reserved for the lab's own images`,
    next: 'Give your image another name with -t.',
  })
}

async function push(run: Pushing, name: string, image: Image): Promise<void> {
  const writer = await run.hosts.apiWriter(registry, registry.name)
  const totalBytes = image.blobs.reduce((sum, { bytes }) => sum + bytes, 0)
  let sentBytes = 0
  try {
    await track(run, `push ${shortenName(name)}`, report =>
      writer.push(locateInRegistry(name).repository, stagingTag, image, bytes => {
        run.signal.throwIfAborted()
        // A retry counts some bytes twice.
        sentBytes = Math.min(totalBytes, sentBytes + bytes)
        report({ done: Math.floor(sentBytes / 1e6), total: Math.ceil(totalBytes / 1e6), unit: 'MB' })
      }),
    )
  } catch (error) {
    if (error instanceof AndamioError || run.signal.aborted) throw error
    throw new AndamioError({
      code: 'push-failed',
      message: `The image ${shortenName(name)} could not be pushed to the lab's registry`,
      cause: (error as Error).message,
      next: `Look for the cause: ${commandFor(run.lab, 'status')}`,
    })
  }
}

/** `pushed` are the earlier images of this command. */
async function finishPush(run: Pushing, name: string, pushed: readonly LoadedImage[]): Promise<LoadedImage> {
  const writer = await run.hosts.apiWriter(registry, registry.name)
  await separateId(writer, name, [...readLoaded(run.stateFolder).images, ...pushed])
  const { digest, content } = await writer.manifestOf(locateInRegistry(name).repository, stagingTag)
  const { layers } = JSON.parse(content.toString()) as { readonly layers: readonly Descriptor[] }
  return { name, digest, bytes: layers.reduce((sum, { size }) => sum + size, 0), time: new Date().toISOString() }
}

type Count = Readonly<{ done: number; total: number; unit: string }>

/** Emits the progress of `work` once a second. */
async function track<T>(
  { emit }: Pick<Run, 'emit'>,
  task: string,
  work: (report: (count: Count) => void) => Promise<T>,
): Promise<T> {
  const began = performance.now()
  const send = (fields?: object) =>
    emit({ type: 'progress', task, seconds: (performance.now() - began) / 1000, ...fields })
  let latest: Count | undefined
  const timer = setInterval(() => send(latest), 1000)
  try {
    const result = await work(count => {
      latest = count
    })
    send({ ended: 'ok' })
    return result
  } catch (error) {
    send({ ended: 'failed' })
    throw error
  } finally {
    clearInterval(timer)
  }
}
