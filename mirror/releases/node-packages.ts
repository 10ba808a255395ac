// The packages of pkgs.k8s.io and Docker's containerd.io, made on a node from the programs that their makers release.
import { dirname } from 'node:path/posix'
import type { HostWriter } from '../../engine/resource/host.ts'
import { aptGet, throwIfAptFailed } from '../../engine/resources/apt-get.ts'
import { installPackages } from '../../engine/resources/apt-packages.ts'
import { type Download, fetchAndRun } from '../../engine/resources/fetch.ts'
import { sh } from '../../engine/shell/sh.ts'
import { cniSeries, releasedRevision, type VersionsByPackage } from '../../kube/source.ts'
import { architectureOf } from '../../kube/upstream.ts'
import { loadHostEnvironment } from '../../kube/upstream-access.ts'
import { versions } from '../../kube/versions.ts'
import { conffilesOf, type DebPackage, stanza } from '../apt/package.ts'
import { containerdPackage, kubernetesPackages } from '../packages/kubernetes.ts'
import { releaseOf } from './catalog.ts'
import { locateRelease } from './locate.ts'

/** The packages whose programs are released in an archive, and the folders of these programs. */
const archives: Readonly<Record<string, { readonly product: 'cniPlugins' | 'crictl'; readonly folder: string }>> = {
  'kubernetes-cni': { product: 'cniPlugins', folder: 'opt/cni/bin' },
  'cri-tools': { product: 'crictl', folder: 'usr/bin' },
}

const criTools: DebPackage = {
  name: 'cri-tools',
  version: '',
  section: 'admin',
  homepage: 'https://kubernetes.io',
  summary: 'Client for container runtimes',
  depends: [],
  files: [],
}

/** The URLs are those of "Installing kubeadm", without a package manager, on kubernetes.io. */
const urlOf = (name: string, version: string, architecture: string): string =>
  archives[name]
    ? releaseOf(archives[name].product, version).url.replace('amd64', architecture)
    : `https://dl.k8s.io/release/v${version}/bin/linux/${architecture}/${name}`

/** Without the repository's list, only the series of the CNI plugins is known. */
const exactVersion = (version: string): string => (version === cniSeries ? versions.cniPlugins.version : version)

/** Reads the SHA-256 that the makers publish for a package's programs. Throws an error whose message is the reason. */
export async function locatePrograms(
  name: string,
  version: string,
  architecture: string,
  signal: AbortSignal,
): Promise<Download> {
  const url = urlOf(name, exactVersion(version), architecture)
  const release = { product: name, version, url, format: 'program', checksumUrl: `${url}.sha256` } as const
  return { url, sha256: (await locateRelease(release, undefined, signal)).checksum }
}

const folder = '/var/cache/andamio/released'

/** Throws `checksum-mismatch` before anything is installed. */
export async function installReleased(
  on: HostWriter,
  wanted: VersionsByPackage,
  locate: (name: string, version: string, architecture: string) => Promise<Download>,
): Promise<void> {
  const architecture = architectureOf(on.facts)
  await installPackages(on, ['ca-certificates', 'curl', 'iptables'])
  const files: string[] = []
  for (const debian of [...(await kubernetesPackages('', '', [])), criTools]) {
    const version = wanted[debian.name]
    if (version === undefined) continue
    const unpackTo = archives[debian.name]?.folder
    const addPrograms = unpackTo
      ? sh`mkdir -p ${unpackTo}; tar -xzf "$file" -C ${unpackTo}`
      : sh`install -D -m 0755 "$file" usr/bin/${debian.name}`
    const script = packScript(debian, exactVersion(version), architecture, addPrograms)
    const download = await locate(debian.name, version, architecture)
    files.push(await fetchAndRun(on, download, folder, script, loadHostEnvironment))
  }
  await installPacked(on, files)
}

/** Makes Docker's package containerd.io on the host, and returns its path. Throws `checksum-mismatch`. */
export async function packContainerd(on: HostWriter, signal: AbortSignal): Promise<string> {
  const architecture = architectureOf(on.facts)
  async function locate(product: 'containerd' | 'runc'): Promise<Download> {
    const release = releaseOf(product, versions[product].version)
    const [url = '', checksumUrl = ''] = [release.url, release.checksumUrl].map(one =>
      one?.replace('amd64', architecture),
    )
    return { url, sha256: (await locateRelease({ ...release, url, checksumUrl }, undefined, signal)).checksum }
  }
  const [containerd, runc] = await Promise.all([locate('containerd'), locate('runc')])
  await installPackages(on, ['ca-certificates', 'curl'])
  await fetchAndRun(on, runc, folder, sh`install -D -m 0755 "$file" ${folder}/runc`, loadHostEnvironment)
  const addPrograms = sh`mkdir usr/bin; mv ${folder}/runc usr/bin/
tar -xzf "$file" -C usr bin/containerd bin/containerd-shim-runc-v2 bin/ctr`
  const debian = await containerdPackage('', '', on.facts.os.codename)
  const script = packScript(debian, versions.containerd.version, architecture, addPrograms)
  return fetchAndRun(on, containerd, folder, script, loadHostEnvironment)
}

export async function installPacked(on: HostWriter, files: readonly string[]): Promise<void> {
  const flags = ['--no-install-recommends', '--no-remove', '--allow-change-held-packages', '--allow-downgrades']
  const command = `apt-get install ${files.join(' ')}`
  const result = await aptGet(on, ['install', ...flags, '--', ...files], command)
  await on.run(sh`rm -r ${folder}`, { what: 'remove the packages of released programs' })
  throwIfAptFailed(on, result, command)
}

/** For `fetchAndRun`. `addPrograms` runs in the package's tree, and takes them from `$file`. Prints the package's path. */
function packScript(debian: DebPackage, version: string, architecture: string, addPrograms: string): string {
  const { name, depends, provides, conflicts, replaces, summary, scripts = {} } = debian
  const control = stanza({
    Package: name,
    Version: `${version}-${releasedRevision}`,
    Architecture: architecture,
    Maintainer: 'andamio <andamio@andamio.invalid>',
    Depends: depends.join(', ') || undefined,
    Provides: provides?.join(', '),
    Conflicts: conflicts?.join(', '),
    Replaces: replaces?.join(', '),
    Description: summary,
  })
  const conffiles = conffilesOf(debian).map(path => `${path}\n`)
  const files = [
    { path: '/DEBIAN/control', mode: '0644', content: control },
    { path: '/DEBIAN/conffiles', mode: '0644', content: conffiles.join('') },
    ...Object.entries(scripts).map(([script, content]) => ({ path: `/DEBIAN/${script}`, mode: '0755', content })),
    ...debian.files,
  ]
  const writes = files.flatMap(({ path, mode, content }) =>
    typeof content === 'string'
      ? sh`mkdir -p .${dirname(path)}; printf %s ${content} >.${path}; chmod ${mode} .${path}`
      : [],
  )
  const deb = `${folder}/${name}.deb`
  return [
    sh`umask 022; mkdir -p ${folder} "$stage/tree"; cd "$stage/tree"`,
    ...writes,
    addPrograms,
    sh`dpkg-deb --root-owner-group -Znone --build . ${deb} >/dev/null; echo ${deb}`,
  ].join('\n')
}
