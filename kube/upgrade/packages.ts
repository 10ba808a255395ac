import type { HostShell } from '../../engine/resource/host-shell.ts'
import { type Answer, present, type Resource } from '../../engine/resource/resource.ts'
import { aptGet, aptMark, aptUpdate, repairDpkg, throwIfAptFailed } from '../../engine/resources/apt-get.ts'
import { type AptPackage, aptPackages } from '../../engine/resources/apt-packages.ts'
import { replaceListsWith } from '../../engine/resources/apt-repository.ts'
import { dpkgProbe, type PackagesState } from '../../engine/resources/dpkg-probe.ts'
import { raw, sh } from '../../engine/shell/sh.ts'
import { nodePaths } from '../kubeadm/config.ts'
import type { NodesReader } from '../nodes/target.ts'
import { upstreamVersion } from '../package-lists.ts'
import { kubernetesMinors, minorOf } from '../versions.ts'

export const programs = ['kubeadm', 'kubelet', 'kubectl'] as const
export type Program = (typeof programs)[number]

/** Versions of a node's packages: `1.36.3`. Empty if a package is missing. */
export type Installed = { readonly [program in Program]: string }

const query = dpkgProbe(programs)

/** A host that has not joined a cluster counts as having no packages. */
const installedScript = sh`
[ -e ${nodePaths().kubeletConf} ] || [ -e ${nodePaths().adminConf} ] || [ -e ${nodePaths().etcdMember} ] || exit 0
${raw(query.script(query.keys))}`

export function parseInstalled(output: string): Installed {
  const answer = query.parse(output)
  const versionOf = (name: Program) => upstreamVersion((answer.is === 'present' && answer.state[name]?.version) || '')
  return { kubeadm: versionOf('kubeadm'), kubelet: versionOf('kubelet'), kubectl: versionOf('kubectl') }
}

export async function readInstalled(nodes: NodesReader, host: string): Promise<Answer<Installed>> {
  const answer = await nodes.read(host, installedScript, 60)
  return answer.is === 'present' ? present(parseInstalled(answer.state)) : answer
}

/** Installs this version of packages that are on hold (`apt-mark hold`), and holds them again. */
export async function installHeld(on: HostShell, names: readonly Program[], version: string): Promise<void> {
  const packages = names.map(name => `${name}=${version}-*`)
  const flags = ['--no-install-recommends', '--no-remove', '--allow-change-held-packages', '--allow-downgrades']
  const command = `apt-get install ${packages.join(' ')}`
  const install = () => aptGet(on, ['install', ...flags, '--', ...packages], command)
  await repairDpkg(on)
  let result = await install()
  if (result.code !== 0) {
    await aptUpdate(on, '/etc/apt/sources.list.d/kubernetes.sources')
    result = await install()
  }
  if (result.code !== 0 && (await replaceListsWith(on, names))) result = await install()
  throwIfAptFailed(on, result, command)
  await aptMark(on, 'hold', names)
}

/**
 * The packages of a host that has no running node to upgrade. Versions left by a disk image or from before a restore
 * are replaced; a minor that andamio never installs was chosen by someone else, and is refused as usual.
 */
export function pinnedPackages(version: string, plugins: AptPackage): Resource<PackagesState> {
  const packages = aptPackages([...programs.map(name => ({ name, version: `${version}-*` })), plugins])
  const replaceable = (state: PackagesState): readonly Program[] =>
    programs.filter(name => {
      const found = upstreamVersion(state[name]?.version ?? '')
      return found !== version && minorOf(found) in kubernetesMinors
    })
  const without = (state: PackagesState, names: readonly string[]): PackagesState =>
    Object.fromEntries(Object.entries(state).filter(([name]) => !names.includes(name)))
  return {
    ...packages,
    refuse: (current, will) =>
      packages.refuse?.(
        current.is === 'present' ? present(without(current.state, replaceable(current.state))) : current,
        will,
      ),
    async apply(on, current) {
      const names = current.is === 'present' ? replaceable(current.state) : []
      if (names.length > 0) await installHeld(on, names, version)
      await packages.apply(on, current)
    },
  }
}
