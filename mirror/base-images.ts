import { chmod, cp, mkdir, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { defaultDebianArchives, sourcesFor } from '../engine/provider/apt-sources.ts'
import { sha256 } from '../engine/resources/content.ts'
import { quote } from '../engine/shell/quote.ts'
import {
  findMirrorBaseImage,
  type MirrorBaseImage,
  mirrorBaseImages,
  recipeFolder,
  recipeOf,
} from '../kube/images/base-images.ts'
import { buildDockerfile } from '../kube/images/dockerfile-build.ts'
import { removeStore } from '../kube/images/store.ts'
import { minorOf } from '../kube/versions.ts'
import { bootstrapDebian } from './debian-image.ts'
import { compressLayer, configOf, type Layer, manifestOf, mediaType } from './images/image.ts'
import { findMicromamba } from './micromamba.ts'
import type { MirrorStep, StepWork } from './step.ts'

/**
 * Base images for the Dockerfiles of systems, as OCI image layouts: Debian by mmdebstrap, the others by Dockerfiles on
 * top of it. A lab only needs those that its Dockerfiles name.
 */
const steps: ReadonlyMap<MirrorBaseImage, MirrorStep> = mirrorBaseImages.reduce(
  (steps, image) => steps.set(image, stepFor(image, image.on && steps.get(image.on))),
  new Map<MirrorBaseImage, MirrorStep>(),
)

export const baseImageSteps: readonly MirrorStep[] = [...steps.values()]

/** The steps of this image's parent images, then its own. */
export function stepsFor(image: MirrorBaseImage): readonly MirrorStep[] {
  const own = steps.get(image)
  if (own === undefined) throw new Error(`no step makes ${image.name}`)
  return [...(image.on ? stepsFor(image.on) : []), own]
}

/** The steps for the image with this full reference; none if the mirror does not make it, so that it is pulled. */
export function stepsForBase(reference: string): readonly MirrorStep[] {
  const image = findMirrorBaseImage(reference)
  return image ? stepsFor(image) : []
}

function stepFor(image: MirrorBaseImage, parent: MirrorStep | undefined): MirrorStep {
  return {
    name: `base-${image.name.replaceAll('.', '-')}`,
    summary: `Base image ${image.reference.replace('docker.io/library/', '')} for Dockerfiles`,
    needs: parent ? [parent] : [],
    debianPackages: parent ? ['buildah'] : ['mmdebstrap', 'debian-archive-keyring'],
    usesGo: image.kind === 'golang',
    usesMicromamba: image.kind === 'node' || image.kind === 'micromamba' || image.recipe === 'conda-python',
    fromDebian: true,
    coldSeconds: 15,
    inputs: async () => ['revision 1', ...recipeOf(image), ...(await readPatches(image))],
    build: work =>
      image.on && parent ? buildOnParent(image, image.on, work.outputOf(parent), work) : bootstrap(image, work),
  }
}

/** Instructions that follow the recipe. Editing that would change the tags of users' images, and restart their pods. */
const readPatches = async ({ kind, recipe }: MirrorBaseImage): Promise<readonly string[]> =>
  kind === 'python' && !recipe
    ? [await readFile(new URL('./base-patches/python.Dockerfile', import.meta.url), 'utf8')]
    : []

/** Files without a date of their own get this one, so that equal packages give equal layers. */
const epoch = '1767225600'

async function bootstrap(image: MirrorBaseImage, work: StepWork): Promise<void> {
  const { release } = image
  const archive = join(work.scratch, 'layer.tar')
  const official = join(work.scratch, 'debian.sources')
  await writeFile(official, sourcesFor(defaultDebianArchives, release))
  // Outside /etc/apt/sources.list.d, mmdebstrap's own source file would remain beside ours.
  const customize = [
    'rm -f "$1"/etc/apt/sources.list "$1"/etc/apt/sources.list.d/* "$1"/etc/apt/apt.conf.d/99mmdebstrap',
    'rm -f "$1"/etc/dpkg/dpkg.cfg.d/99mmdebstrap',
    `cp -R ${quote(recipeFolder(image))}/. "$1/"`,
    'chmod 0755 "$1/usr/sbin/policy-rc.d"',
    `cp ${quote(official)} "$1/etc/apt/sources.list.d/"`,
    // Builders mount their own files over these.
    ': >"$1/etc/hosts"; : >"$1/etc/resolv.conf"; : >"$1/etc/hostname"; : >"$1/etc/machine-id"',
    'rm -rf "$1"/var/log/* "$1"/var/cache/apt/*.bin',
  ]
  const options = [
    ...['--variant=minbase', '--format=tar', '--skip=output/dev'],
    `--dpkgopt=${join(recipeFolder(image), 'etc/dpkg/dpkg.cfg.d/docker')}`,
    '--include=debian-archive-keyring,tzdata',
    ...customize.map(line => `--customize-hook=${line}`),
  ]
  await bootstrapDebian({ release, options, into: archive, env: { SOURCE_DATE_EPOCH: epoch } }, work)
  work.progress('packing the layer')
  await writeLayout(work.out, image, await compressLayer(work, archive))
}

/** An OCI image layout with one image of one layer. */
async function writeLayout(out: string, { reference }: MirrorBaseImage, layer: Layer): Promise<void> {
  const blobs = join(out, 'blobs/sha256')
  const put = async (content: Buffer) => writeFile(join(blobs, sha256(content).slice(7)), content)
  await mkdir(blobs, { recursive: true })
  const config = configOf({ reference, layers: [], entrypoint: [], command: ['bash'] }, [layer])
  const manifest = manifestOf(config, [layer])
  await put(config)
  await put(manifest)
  await cp(layer.file, join(blobs, layer.digest.slice(7)))
  const entry = { mediaType: mediaType.manifest, digest: sha256(manifest), size: manifest.length }
  await writeFile(join(out, 'oci-layout'), JSON.stringify({ imageLayoutVersion: '1.0.0' }))
  await writeFile(join(out, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests: [entry] }))
}

async function buildOnParent(
  image: MirrorBaseImage,
  parent: MirrorBaseImage,
  folder: string,
  work: StepWork,
): Promise<void> {
  const [context, scratch] = ['context', 'build'].map(name => join(work.scratch, name)) as [string, string]
  const clear = () => Promise.all([context, scratch].map(removeStore))
  await clear()
  for (const path of [context, scratch]) await mkdir(path)
  if (image.kind === 'node') await stageNode(image, context, work)
  if (image.recipe === 'conda-python') await stagePython(image, context, work)
  if (image.kind === 'golang') await stageGo(image, context, work)
  if (image.kind === 'micromamba')
    await cp(await findMicromamba(work), join(context, 'micromamba'), { dereference: true })
  const file = join(recipeFolder(image), 'Dockerfile')
  await buildDockerfile(
    {
      file,
      text: [await readFile(file, 'utf8'), ...(await readPatches(image))].join(''),
      context,
      scratch,
      platform: 'linux/amd64',
      into: join(scratch, 'image'),
      args: { ...image.args, BASE: parent.reference },
      bases: new Map([[parent.reference, folder]]),
      warn: text => work.notify(text, 'warning'),
    },
    work.run,
    ({ detail, count }) => work.progress(detail, count),
  ).catch(error => clear().then(() => Promise.reject(error)))
  await cp(join(scratch, 'image'), work.out, { recursive: true })
}

const condaPackages = (work: StepWork): string => join(work.scratch, 'packages')

/** Installs packages of conda-forge into `folder`, for use at `prefix`. */
async function createEnvironment(
  work: StepWork,
  folder: string,
  prefix: string,
  packages: readonly string[],
): Promise<void> {
  await mkdir(dirname(folder), { recursive: true })
  const create = ['create', '--yes', '--prefix', folder, '--relocate-prefix', prefix]
  await work.run(
    await findMicromamba(work),
    [...create, '--override-channels', '--channel', 'conda-forge', ...packages],
    {
      env: { CONDA_PKGS_DIRS: condaPackages(work), MAMBA_ROOT_PREFIX: join(work.scratch, 'mamba') },
    },
  )
}

/**
 * Creates `local`, the image's /usr/local, with Python alone. The libraries that come with it would hide Debian's, so
 * they stay in lib/conda, beside the extension modules that find them by a relative path.
 */
async function stagePython({ args }: MirrorBaseImage, context: string, work: StepWork): Promise<void> {
  const { PYTHON_VERSION: version = '' } = args
  const [environment, local] = [join(context, 'environment'), join(context, 'local')]
  work.progress(`fetching Python ${version}`)
  await createEnvironment(work, environment, '/usr/local', [`python==${version}`, 'pip'])
  for (const folder of ['bin', 'include', 'lib']) {
    await mkdir(join(local, folder), { recursive: true })
    for (const name of await readdir(join(environment, folder)))
      if (/^(python|libpython|pip|pydoc)/.test(name))
        await rename(join(environment, folder, name), join(local, folder, name))
  }
  const python = `python${minorOf(version)}`
  await rename(join(environment, 'lib'), join(local, 'lib/conda'))
  await mkdir(join(local, 'lib/conda', python))
  await rename(join(local, 'lib', python, 'lib-dynload'), join(local, 'lib/conda', python, 'lib-dynload'))
  await symlink(`../conda/${python}/lib-dynload`, join(local, 'lib', python, 'lib-dynload'))
}

/**
 * Creates `local`, the image's /usr/local. Node's libraries stay in a folder of their own, where they hide none of
 * Debian's.
 */
async function stageNode(image: MirrorBaseImage, context: string, work: StepWork): Promise<void> {
  const version = image.args.NODE_VERSION
  const local = join(context, 'local')
  const prefix = join(local, 'lib/nodejs')
  const packages = condaPackages(work)
  work.progress(`fetching Node.js ${version}`)
  await createEnvironment(work, prefix, '/usr/local/lib/nodejs', [`nodejs==${version}`])
  for (const unused of ['conda-meta', 'share']) await rm(join(prefix, unused), { recursive: true, force: true })
  const files = await readdir(packages, { recursive: true })
  const license = files.find(path => /\bnodejs-[^/]+\/info\/licenses\/LICENSE$/.test(path))
  if (license === undefined) throw new Error(`the package of Node.js in ${packages} has no licence`)
  await cp(join(packages, license), join(local, 'LICENSE'))
  await cp(join(recipeFolder(image), 'docker-entrypoint.sh'), join(local, 'bin/docker-entrypoint.sh'))
}

/**
 * Copies the toolchain to `go`: this machine's if it has the same version, or else the one that Go itself downloads.
 */
async function stageGo(image: MirrorBaseImage, context: string, work: StepWork): Promise<void> {
  const version = image.args.GOLANG_VERSION
  work.progress(`fetching Go ${version}`)
  const env = { GOTOOLCHAIN: `go${version}`, GOFLAGS: '' }
  const root = (await work.run('go', ['env', 'GOROOT'], { env })).trim()
  // Distributions put symlinks to other folders into GOROOT.
  await work.run('cp', ['--recursive', '--dereference', '--no-preserve=ownership', root, join(context, 'go')])
  await chmod(join(context, 'go'), 0o755)
}
