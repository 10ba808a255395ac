// Builds an image with buildah on a host of the lab, and pushes it from there.

import { createWriteStream } from 'node:fs'
import { mkdtemp, mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { finished } from 'node:stream/promises'
import { create as createTar } from 'tar'
import { AndamioError } from '../../engine/errors.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { installPackages } from '../../engine/resources/apt-packages.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { readText } from '../../engine/state/text-file.ts'
import { findLogin, type RegistryLogin } from '../registry/docker-login.ts'
import type { PullSettings } from '../registry/inspect.ts'
import { hostEnvironment } from '../upstream-access.ts'
import { copyContext, createBuildFolder } from './build.ts'
import { hasCode, needsLogin, outputOf, pullFailed, registryOf, retryPull } from './build-failures.ts'
import { adaptDockerfile, type BuildStep, buildOptions, followBuild, unshareCommand } from './buildah.ts'
import { buildContext, type ImageContext, isBundled } from './context.ts'
import type { BaseImage } from './dockerfile.ts'
import { assertNotMixed, noteIfMixed } from './mixed-builds.ts'
import { copyPublicBase } from './pulled-bases.ts'
import { assertNoSecretInLayers, type SecretRules, selectOwnLayers } from './secret-files.ts'
import { inPullOrder, spellOutPlatforms, storeNameOf } from './stage-platforms.ts'
import { removeStore } from './store.ts'

export interface BuilderHost {
  readonly on: HostWriter
  /** Memory limit of a build. */
  readonly memoryMiB: number
  readonly onStep: (step: BuildStep) => void
  /** Set for a host on this machine, which takes the user's public base images from this machine's cache. */
  readonly settingsOf?: ((registry: string) => PullSettings) | undefined
}

/** Where an image is pushed to, as the builder reaches it. */
export interface Destination {
  /** `10.0.0.5:5001/probe:0123456789abcdef`. */
  readonly reference: string
  readonly login: RegistryLogin
  /** PEM; undefined for a public CA. */
  readonly ca: string | undefined
  /** Advice for a failed push. */
  readonly hint: string
  /** Undefined for the lab's own registry, which takes any image. */
  readonly secretRules: SecretRules | undefined
}

/** Base images, layers and cache mounts. It may be deleted at any time between two builds. */
const home = '/var/lib/andamio/builder'
/** Sources of the current build. */
const work = `${home}/work`
/** In memory: buildah's locks, and the login during a pull or push. */
const runtime = '/run/andamio-builder'

const timeoutSeconds = 3600

/**
 * Throws `image-build-failed`, `builder-out-of-memory`, `builder-disk-full`, `image-holds-secret`,
 * `source-changed`, `push-failed`, or the errors of `pullFailed`.
 */
export async function buildOnHost(builder: BuilderHost, image: ImageContext, to: Destination): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-image-'))
  try {
    const builds = await prepareBuilds(image, folder, builder)
    noteIfMixed(image)
    if (to.secretRules) assertNotMixed(image, registryOf(to.reference))
    await prepareHost(builder)
    await uploadFolder(builder, folder)
    for (const build of builds) {
      for (const base of inPullOrder(build.context.bases)) await pull(builder, base, build.context, to)
      await runBuild(builder, build)
    }
    await inspectLayers(builder, image, to)
    await push(builder, image, to)
  } catch (error) {
    throw await explainExhaustion(builder, image, error)
  } finally {
    await removeStore(folder)
  }
}

/** One call of `buildah bud`. Its context is in the folder `name`, beside `name.Dockerfile`. */
interface Build {
  readonly name: string
  readonly context: ImageContext
  readonly options: readonly string[]
  readonly log: ReturnType<typeof followBuild>
}

const localName = ({ name }: ImageContext): string => `localhost/andamio/${name}`

/** The memory that a Go compiler needs for the largest packages of the Kubernetes client. */
const compilerMiB = 700

/** Writes the sources to `folder`. The last build is the image; those before it add their files to its context. */
async function prepareBuilds(image: ImageContext, folder: string, builder: BuilderHost): Promise<readonly Build[]> {
  const prepare = async (name: string, context: ImageContext, options: readonly string[]): Promise<Build> => {
    const file = context.dockerfile
    const source = {
      file,
      text: readText(file, { hasComments: true }),
      context: join(folder, name),
      cacheKey: context.tag,
    }
    await copyContext(context, source.context)
    const spelledOut = spellOutPlatforms({ ...context, ...source })
    const { text, stages } = await adaptDockerfile({ ...context, ...source, text: spelledOut })
    await writeFile(join(folder, `${name}.Dockerfile`), text)
    return { name, context, options, log: followBuild(file, stages, builder.onStep) }
  }
  const { program, platform } = image
  const output = ['--target', 'build', '--volume', `${work}/image:/out`]
  const builds = [await prepare('image', image, ['--layers'])]
  if (program?.runtime) builds.unshift(await prepare('runtime', buildContext(program.runtime, platform), output))
  if (program?.hostBuild) {
    const compilers = Math.max(1, Math.min(builder.on.facts.cpus, Math.floor(builder.memoryMiB / compilerMiB)))
    const options = [...output, '--build-arg', `GOMAXPROCS=${compilers}`]
    builds.unshift(await prepare('program', buildContext(program.hostBuild(image), platform), options))
  } else await program?.build(image, join(folder, 'image'))
  return builds
}

/** Empties the cache before the kubelet would evict pods for lack of disk space, which it does at 85 %. */
const freeDisk = sh`
rm -rf ${work}
mkdir -p ${home}
set -- $(df --output=avail,pcent -BG ${home} | tail -n 1 | tr -d 'G%')
if [ "$1" -le 10 ] && [ "$2" -ge 80 ]; then rm -rf ${home} ${runtime}; fi`

async function prepareHost({ on, onStep }: BuilderHost): Promise<void> {
  const script = sh`${raw(freeDisk)}
install -d -m 0700 ${home} ${runtime}
mkdir -p ${work} ${home}/tmp
command -v buildah || :`
  if ((await on.run(script, { what: 'prepare the builder' })) !== '') return
  onStep({ detail: 'installing buildah' })
  // Some versions do not start without a network backend, even though builds use the host's network.
  await installPackages(on, ['buildah', 'netavark', 'ca-certificates'])
}

/** Bounds the memory that a large build context takes on this machine. */
const chunkBytes = 2 * 1024 * 1024

async function uploadFolder({ on, onStep }: BuilderHost, folder: string, content = 'the build context'): Promise<void> {
  const append = sh`cd ${work}; cat >>sources.tar.gz`
  const what = `upload of ${content}`
  let parts: Uint8Array[] = []
  let [sent, pending] = [0, 0]
  for await (const part of createTar({ cwd: folder, gzip: { level: 1 }, maxReadSize: 256 * 1024 }, ['.'])) {
    parts.push(part)
    pending += part.length
    if (pending < chunkBytes) continue
    on.signal.throwIfAborted()
    await on.run(append, { what, stdin: Buffer.concat(parts), timeoutSeconds: 600 })
    sent += pending
    pending = 0
    parts = []
    onStep({ detail: `uploading ${content}, ${Math.round(sent / 1e6)} MB` })
  }
  const unpack = `${append}; tar -xzmf sources.tar.gz --no-same-owner; rm sources.tar.gz`
  await on.run(unpack, { what, stdin: Buffer.concat(parts), timeoutSeconds: 600 })
}

/** With chroot isolation, buildah needs no container runtime and leaves the node's network alone. */
const buildah = [
  ...unshareCommand,
  ...['env', `TMPDIR=${home}/tmp`, 'BUILDAH_ISOLATION=chroot'],
  ...['buildah', '--root', `${home}/store`, '--runroot', `${runtime}/store`, '--storage-driver', 'overlay'],
  '--log-level=error',
]

/** The inventory's proxy and logins. buildah passes the proxy on to `RUN`, and keeps it out of the image. */
const loadEnvironment = sh`if [ -e ${hostEnvironment} ]; then set -a; . ${hostEnvironment}; set +a; fi`

type Access = Pick<Destination, 'reference'> & Partial<Pick<Destination, 'login' | 'ca'>>

/** Runs a script with buildah's options for a registry in "$@". The login arrives by stdin, and is deleted afterwards. */
function runWithRegistryAuth(on: HostWriter, { reference, login, ca }: Access, script: string): Promise<string> {
  on.signal.throwIfAborted()
  const auth = login && Buffer.from(`${login.user}:${login.password.reveal()}`).toString('base64')
  const secrets = `${runtime}/registry`
  const logIn = sh`
trap ${sh`rm -rf ${secrets}`} EXIT
mkdir -p ${secrets}
cat > ${secrets}/auth.json
printf %s ${ca ?? ''} > ${secrets}/ca.crt
set -- --quiet ${login ? ['--authfile', `${secrets}/auth.json`] : []} ${ca ? ['--cert-dir', secrets] : []}`
  const stdin = JSON.stringify({ auths: { [registryOf(reference)]: { auth } } })
  return on.run(`${loadEnvironment}${logIn}\n${script}`, { what: `transfer of ${reference}`, stdin, timeoutSeconds })
}

const defineHas = (base: BaseImage, platform: string): string =>
  sh`has() { [ "$(${buildah} inspect --type image --format '{{.OCIv1.Architecture}}' ${storeNameOf(base)} 2>/dev/null)" = ${platform.split('/')[1] ?? ''} ]; }`

/** Returns whether the host has the image afterwards. buildah cannot give an imported image a name with a digest. */
async function importCachedBase(builder: BuilderHost, base: BaseImage, platform: string): Promise<boolean> {
  const { on, settingsOf } = builder
  if (!settingsOf || storeNameOf(base).includes('@')) return false
  const options = { what: `import of ${base.reference}`, timeoutSeconds }
  if (await on.run(`${defineHas(base, platform)}\nif has; then echo yes; fi`, options)) return true
  await using folder = await mkdtempDisposable(join(tmpdir(), 'andamio-base-'))
  const settings = settingsOf(registryOf(base.reference))
  if (!(await copyPublicBase({ ...base, platform }, settings, join(folder.path, 'base'), on.signal))) return false
  await uploadFolder(builder, folder.path, base.written)
  const script = sh`cd ${work}
id=$(${buildah} pull --quiet dir:base)
${buildah} tag "$id" ${storeNameOf(base)}
rm -r base`
  await on.run(script, options)
  return true
}

/** Pulls by the full name: buildah and Docker resolve short names differently. Sends credentials only if required. */
async function pull(builder: BuilderHost, base: BaseImage, context: ImageContext, to: Destination): Promise<void> {
  const { on, onStep } = builder
  const { reference, platform = context.platform } = base
  const registry = registryOf(reference)
  // With --platform, buildah asks the registry even for an image that it has, and accepts one of another platform.
  const script = sh`
${raw(defineHas(base, platform))}
has && exit
id=$(${buildah} pull "$@" --platform ${platform} ${reference})
[ ${storeNameOf(base)} = ${reference} ] || ${buildah} tag "$id" ${storeNameOf(base)}
has || { echo 'The image does not match the expected platform.' >&2; exit 1; }`
  const attempt = (access: Omit<Access, 'reference'>) =>
    retryPull(() => runWithRegistryAuth(on, { ...access, reference }, script))
  onStep({ detail: `pulling ${base.written}` })
  if (!isBundled(context.dockerfile) && (await importCachedBase(builder, base, platform))) return
  try {
    await attempt(registry === registryOf(to.reference) ? to : {}).catch(async error => {
      const login = needsLogin(outputOf(error)) && (await findLogin(reference))
      if (!login) throw error
      await attempt({ login })
    })
  } catch (error) {
    if (!hasCode(error, 'command-failed')) throw error
    const alternative = 'docs/guides/images.md shows how to use a registry mirror, or to build on this machine.'
    throw pullFailed({ ...context, base, platform, machine: on.host, alternative }, outputOf(error))
  }
}

const outOfMemory = 'The kernel has killed a process for lack of memory.'

/** The build yields the CPU to the cluster, and is the first to be killed if the host runs out of memory. */
async function runBuild({ on, memoryMiB }: BuilderHost, { name, context, options, log }: Build): Promise<void> {
  on.signal.throwIfAborted()
  // The OCI format has no SHELL instruction. Ignored files have not been uploaded.
  const script = sh`
${raw(loadEnvironment)}
cd ${work}
kills() { grep '^oom_kill ' /proc/vmstat || :; }
before=$(kills)
systemd-run --quiet --scope --collect -p MemoryMax=${memoryMiB}M -p CPUWeight=50 -- choom -n 1000 -- \
  ${buildah} bud --format docker --ignorefile /dev/null --pull=never --network host \
  --platform ${context.platform} ${options} ${buildOptions(context)} \
  --tag ${localName(context)} --file ${name}.Dockerfile ${name} >&2 </dev/null 9>&- && exit
[ "$(kills)" = "$before" ] || echo ${outOfMemory} >&2
${buildah} rm --all >/dev/null 2>&1
exit 1`
  await on.run(script, { what: `build of ${context.name}`, timeoutSeconds, onStderrLine: log.onLine }).catch(error => {
    if (!hasCode(error, 'command-failed')) throw error
    throw log.failure(`it ran on ${on.host}, without the package settings of this machine (docs/guides/images.md).`)
  })
}

type Manifest = {
  readonly config: { readonly digest: string }
  readonly layers: readonly { readonly digest: string }[]
}

/** Fetches the project's own layers, so that the same code inspects them as after a build on this machine. */
async function inspectLayers({ on, onStep }: BuilderHost, image: ImageContext, to: Destination): Promise<void> {
  if (!to.secretRules || isBundled(image.dockerfile)) return
  onStep({ detail: 'looking for secret files' })
  const options = { what: `inspection of ${image.name}`, timeoutSeconds }
  const saved = `${work}/saved`
  const save = sh`${buildah} push --quiet --disable-compression ${localName(image)} dir:${saved}
cat ${saved}/manifest.json`
  const { config, layers }: Manifest = JSON.parse(await on.run(save, options))
  const fileOf = ({ digest }: Manifest['config']): string => `${saved}/${digest.replace('sha256:', '')}`
  const own = selectOwnLayers(image, await on.run(sh`cat ${fileOf(config)}`, options), layers)
  const folder = await createBuildFolder()
  try {
    const files: string[] = []
    for (const layer of own) {
      const file = join(folder, `${files.length}.tar.gz`)
      const stdout = createWriteStream(file)
      const fetched = on.run(sh`gzip -1 <${fileOf(layer)}`, { ...options, stdout }).finally(() => stdout.end())
      await Promise.all([fetched, finished(stdout)])
      files.push(file)
    }
    await on.run(sh`rm -r ${saved}`, options)
    await assertNoSecretInLayers(image, files, registryOf(to.reference), to.secretRules)
  } finally {
    await removeStore(folder)
  }
}

async function push({ on, onStep }: BuilderHost, image: ImageContext, to: Destination): Promise<void> {
  onStep({ detail: 'pushing' })
  const script = sh`${buildah} push "$@" ${localName(image)} docker://${to.reference}`
  await runWithRegistryAuth(on, to, script + freeDisk).catch(error => {
    if (!hasCode(error, 'command-failed')) throw error
    throw new AndamioError({
      code: 'push-failed',
      message: `${on.host} could not push the image ${to.reference}`,
      place: on.host,
      stderr: outputOf(error),
      next: `${on.host} must reach ${registryOf(to.reference)}. ${to.hint}`,
    })
  })
}

/** Returns a more specific error if the builder ran out of memory or disk space. A full disk is freed at once. */
async function explainExhaustion(
  { on, memoryMiB }: BuilderHost,
  image: ImageContext,
  error: unknown,
): Promise<unknown> {
  if (!(error instanceof AndamioError)) return error
  const output = outputOf(error).join('\n')
  const next = (field: string) =>
    `Give ${on.host} more ${field}, or put a larger host into the group builder, and run the command again. Finished images are kept.`
  if (output.includes(outOfMemory))
    return new AndamioError({
      ...error.failure,
      code: 'builder-out-of-memory',
      message: `The build of ${image.name} ran out of memory on ${on.host}`,
      cause: `${error.failure.message}; the host can spare ${memoryMiB} MiB`,
      next: next('memory'),
    })
  if (!/no space left on device|enough free space/i.test(output)) return error
  await on.run(sh`rm -rf ${home}/* ${runtime}`, { what: 'empty the build cache', timeoutSeconds })
  return new AndamioError({
    ...error.failure,
    code: 'builder-disk-full',
    message: `The build of ${image.name} ran out of disk space on ${on.host}`,
    cause: `${error.failure.message}; the build cache in ${home} has now been emptied`,
    next: next('disk space'),
  })
}
