import { join } from 'node:path'
import { sh } from '../../../engine/shell/sh.ts'
import { versions } from '../../../kube/versions.ts'
import { buildPackage } from '../../../mirror/apt/package.ts'
import { crictlProgram } from '../../../mirror/go-modules.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { runLocalScript } from '../../../providers/local/command.ts'

/** A package of the mirror, and the versions that its publisher has. */
export interface Published {
  readonly name: string
  readonly versions: readonly string[]
  /** Fields that the mirror's own package does not have. */
  readonly fields: readonly string[]
}

/**
 * The publishers' repositories for Debian 12 on amd64 in October 2026. Formats and relations are from
 * - docker/containerd-packaging at 2161c61, debian/control: Provides, Conflicts and Replaces, which the mirror's
 * package   has, too. Docker adds the distribution to the version, and one release may have several revisions;
 * - kubernetes/release at f618b2a, cmd/krel/templates/latest: since 1.32, kubeadm has no dependencies. pkgs.k8s.io
 * keeps   every patch, and published 1.36.2 as -2.1. The patches after 1.38.0 are made up, so that the newest is not the pinned one.
 */
export const published = {
  docker: [
    {
      name: 'containerd.io',
      versions: ['2.3.3-1', '2.3.4-1', '2.3.5-1', '2.3.6-1', '2.4.0-1', '2.4.1-2'].map(
        version => `${version}~debian.12~bookworm`,
      ),
      fields: ['Depends: libc6, libseccomp2 (>= 2.5.0)'],
    },
  ],
  kubernetes: [
    ...['kubeadm', 'kubelet', 'kubectl'].map(name => ({
      name,
      fields: [],
      versions: ['1.38.0-1.1', '1.38.1-2.1', '1.38.2-1.1'],
    })),
    { name: 'kubernetes-cni', versions: ['1.9.1-1.1'], fields: [] },
  ],
} satisfies Record<string, readonly Published[]>

/** pkgs.k8s.io has this package (the template cri-tools, as above). The mirror has only its program. */
export const criToolsPackage: MirrorStep = {
  name: 'stand-in-cri-tools',
  summary: 'Stand-in for the package cri-tools',
  needs: [crictlProgram],
  debianPackages: [],
  coldSeconds: 2,
  inputs: async () => ['revision 1'],
  async build(work) {
    const content = { file: join(work.outputOf(crictlProgram), 'crictl') }
    const about = { section: 'admin', homepage: 'https://kubernetes.io', summary: 'crictl', depends: [] }
    const files = [{ path: '/usr/bin/crictl', mode: '0755', content }] as const
    await buildPackage(
      work,
      { name: 'cri-tools', version: `${versions.crictl.version}-1.1`, ...about, files },
      work.out,
    )
  },
}

/**
 * Replaces the mirror's package by the publisher's versions of it, with the same files. Only the control part of the
 * archive is built again (deb(5)).
 */
export async function publishAs(folder: string, { name, versions, fields }: Published): Promise<void> {
  const script = sh`
work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
cd ${folder}
original=$(ls ${name}_*.deb)
mv "$original" "$work/original.deb"; cd "$work"
ar x original.deb
mkdir control; tar -C control -xf control.tar.*; rm control.tar.*; cp control/control fields
for version in ${versions}; do
  { sed -n '/^Package:/p' fields; printf '%s\n' "Version: $version" ${fields}; sed '/^\(Package\|Version\):/d' fields; } >control/control
  tar -C control --owner=0 --group=0 -czf control.tar.gz .
  ar rc ${folder}/${name}_"$version"_amd64.deb debian-binary control.tar.gz data.tar.*
done`
  await runLocalScript(`publishing ${name} as upstream does`, script, { timeoutSeconds: 300 })
}

/**
 * Gives the images of the mirror's Kubernetes the tags of another version, in a store of their own with the same blobs.
 */
export async function retag(store: string, folder: string, from: string, to: string): Promise<void> {
  const below = join('docker', 'registry', 'v2')
  const script = sh`
mkdir -p ${join(folder, below)}
cp -a ${join(store, below, 'repositories')} ${join(folder, below)}/
cp -Rs --remove-destination ${join(store, below, 'blobs')} ${join(folder, below)}/
for tags in ${join(folder, below, 'repositories')}/kube-*/_manifests/tags; do cp -a "$tags/"v${from} "$tags/"v${to}; done`
  await runLocalScript(`tagging images as ${to}`, script, { timeoutSeconds: 60 })
}
