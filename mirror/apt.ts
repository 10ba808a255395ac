import { cp, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { DebianRelease } from '../engine/provider/apt-sources.ts'
import { minorOf, versions } from '../kube/versions.ts'
import { buildPackage } from './apt/package.ts'
import { publish, withGpg } from './apt/publish.ts'
import { cniPluginPrograms, containerdPrograms, kubernetesPrograms, runcProgram } from './go-modules.ts'
import { containerdPackage, kubernetesPackages } from './packages/kubernetes.ts'
import type { MirrorStep, StepWork } from './step.ts'

/** Owners of the keys that sign the repositories; each vendor has its own, as upstream. */
const vendors = ['kubernetes', 'docker'] as const
export type Vendor = (typeof vendors)[number]

export const publicKeyFile = (vendor: Vendor): string => `${vendor}.asc`
const secretKeyFile = (vendor: Vendor): string => `${vendor}.secret.asc`

/** Generated signing keys. They only prove that a package comes from this cache. */
export const aptKeys: MirrorStep = {
  name: 'apt-keys',
  summary: 'Signing keys of the package repositories',
  needs: [],
  debianPackages: ['gnupg'],
  coldSeconds: 1,
  inputs: async () => ['revision 1', ...vendors],
  build: async work => {
    const fingerprints: Record<string, string> = {}
    for (const vendor of vendors)
      await withGpg(work, async gpg => {
        await gpg(['--quick-generate-key', `andamio mirror, ${vendor} packages`, 'ed25519', 'sign', '10y'])
        const listing = await gpg(['--list-keys', '--with-colons'])
        const fingerprint = /^fpr:+([0-9A-F]{40}):/m.exec(listing)?.[1]
        if (!fingerprint) throw new Error(`gpg listed no fingerprint for ${vendor}`)
        fingerprints[vendor] = fingerprint
        await gpg(['--armor', '--output', join(work.out, publicKeyFile(vendor)), '--export'])
        // gpg creates the file 0600. Do not print the key, because stdout goes to the step's log.
        await gpg(['--armor', '--output', join(work.out, secretKeyFile(vendor)), '--export-secret-keys'])
      })
    await writeFile(join(work.out, 'fingerprints.json'), `${JSON.stringify(fingerprints, undefined, 2)}\n`)
  },
}

/** Debian releases that can install from here. */
const codenames = ['bookworm', 'trixie'] as const
const sources = ['./packages/', './apt/'].map(folder => fileURLToPath(new URL(folder, import.meta.url)))

const kubernetesRoot = 'pkgs.k8s.io/core:/stable:'
const kubernetesPath = (version: string): string => `${kubernetesRoot}/v${minorOf(version)}/deb`

/** Paths below the mirror's address, for the default version. Each upstream host has a folder with its layout. */
export const aptPaths = {
  kubernetes: kubernetesPath(versions.kubernetes.version),
  docker: 'download.docker.com/linux/debian',
} as const

const keyNames = { kubernetes: 'Release.key', docker: 'gpg' } as const

/**
 * A repository in the output of an `apt` step, and the key that has signed it. After an import that key may differ from
 * the one that `aptKeys` has made on this machine.
 */
export async function findRepository(aptRoot: string, vendor: Vendor): Promise<Record<'folder' | 'keyFile', string>> {
  const folder = vendor === 'docker' ? join(aptRoot, aptPaths.docker) : await findKubernetesFolder(aptRoot)
  return { folder, keyFile: join(folder, keyNames[vendor]) }
}

/** Its minor is the lab's. Parts of 0.6.0 and earlier have their default minor beside it. */
async function findKubernetesFolder(aptRoot: string): Promise<string> {
  const minors = await readdir(join(aptRoot, kubernetesRoot))
  const [latest = ''] = minors.sort((one, other) => other.localeCompare(one, 'en', { numeric: true }))
  return join(aptRoot, kubernetesRoot, latest, 'deb')
}

/** Both package repositories, as static files. */
export const aptFor = (kubernetes: string): MirrorStep => ({
  name: 'apt',
  summary: `Package repositories: Kubernetes ${kubernetes}, containerd ${versions.containerd.version}`,
  needs: [aptKeys, kubernetesPrograms, containerdPrograms, runcProgram, cniPluginPrograms],
  debianPackages: ['gnupg', 'dpkg'],
  coldSeconds: 3,
  // Includes the sources that packages are made of: unit files, scripts, control fields.
  inputs: async () => ['revision 1', ...codenames, ...(await Promise.all(sources.map(textsIn))).flat()],
  build: async work => {
    await kubernetesRepository(work, kubernetes)
    await dockerRepository(work)
  },
})

export const apt = aptFor(versions.kubernetes.version)

/** Both repositories as apt sources (deb822) on this machine, for an image that is built here. */
export async function localRepositories(
  work: Pick<StepWork, 'outputOf' | 'scratch'>,
  release: DebianRelease,
): Promise<string> {
  async function describe(vendor: Vendor, suites: string): Promise<string> {
    const { folder, keyFile } = await findRepository(work.outputOf(apt), vendor)
    // apt 3 with gpgv ignores an armoured key unless its name ends in .asc.
    const key = join(work.scratch, publicKeyFile(vendor))
    await cp(keyFile, key)
    return `Types: deb\nURIs: copy:${folder}\n${suites}\nSigned-By: ${key}\n`
  }
  return [
    await describe('kubernetes', 'Suites: ./'),
    await describe('docker', `Suites: ${release}\nComponents: stable`),
  ].join('\n')
}

async function textsIn(folder: string): Promise<readonly string[]> {
  const names = (await readdir(folder)).filter(name => !name.endsWith('.test.ts')).sort()
  return Promise.all(names.map(async name => `${name}\n${await readFile(join(folder, name), 'utf8')}`))
}

/** A flat repository with all files in one folder, as pkgs.k8s.io has for each minor version. */
async function kubernetesRepository(work: StepWork, patch: string): Promise<void> {
  const minor = minorOf(patch)
  const root = join(work.out, kubernetesPath(minor))
  const plugins = work.outputOf(cniPluginPrograms)
  const packages = new Set<string>()
  for (const debian of await kubernetesPackages(work.outputOf(kubernetesPrograms), plugins, await readdir(plugins))) {
    work.progress(`packing ${debian.name}`)
    const version = debian.version.replace(versions.kubernetes.version, patch)
    packages.add(join('amd64', await buildPackage(work, { ...debian, version }, join(root, 'amd64'))))
  }
  await publish(work, {
    root,
    packages: [...packages],
    releaseFolder: '.',
    indexFolder: '.',
    release: {
      origin: `obs://build.opensuse.org/isv:kubernetes:core:stable:v${minor}/deb`,
      label: `isv:kubernetes:core:stable:v${minor}`,
      suite: 'deb',
      codename: 'deb',
    },
    secretKeyFile: join(work.outputOf(aptKeys), secretKeyFile('kubernetes')),
  })
  await cp(join(work.outputOf(aptKeys), publicKeyFile('kubernetes')), join(root, keyNames.kubernetes))
}

/**
 * A repository with suites and components, as Docker has for each distribution. All suites have the same package: its
 * programs are static and run on every release.
 */
async function dockerRepository(work: StepWork): Promise<void> {
  const root = join(work.out, aptPaths.docker)
  work.progress('packing containerd.io')
  const [oldest] = codenames
  const pool = `dists/${oldest}/pool/stable/amd64`
  const debian = await containerdPackage(work.outputOf(containerdPrograms), work.outputOf(runcProgram), oldest)
  const file = await buildPackage(work, debian, join(root, pool))
  for (const codename of codenames)
    await publish(work, {
      root,
      packages: [join(pool, file)],
      releaseFolder: `dists/${codename}`,
      indexFolder: 'stable/binary-amd64',
      release: { origin: 'Docker', label: 'Docker CE', suite: codename, codename, components: 'stable' },
      secretKeyFile: join(work.outputOf(aptKeys), secretKeyFile('docker')),
    })
  await cp(join(work.outputOf(aptKeys), publicKeyFile('docker')), join(root, keyNames.docker))
}
