// What the nodes have installed from upstream. If that is all they need, a run does not contact upstream.
import type { Reach } from '../engine/resource/probe.ts'
import { type Answer, present, unknown } from '../engine/resource/resource.ts'
import { dpkgProbe, type PackagesState } from '../engine/resources/dpkg-probe.ts'
import { heading, section } from '../engine/resources/path-state.ts'
import { cniSeries, releasedRevision, type Source } from './source.ts'
import { type Origins, type Vendor, vendors } from './upstream.ts'
import { matchesFingerprint } from './upstream-keys.ts'
import { minorOf, versions } from './versions.ts'

export interface Installed {
  readonly packages: PackagesState
  /** apt signing keys; an empty string for a key that the node lacks. */
  readonly keys: Readonly<Record<Vendor, string>>
}

/** For each package, the prefix of the versions that need no reinstall. */
function acceptedVersions(
  pinned?: string,
  recorded: string = versions.kubernetes.version,
): Readonly<Record<string, string>> {
  const kubernetes = pinned ? `${pinned}-` : `${minorOf(recorded)}.`
  return {
    kubeadm: kubernetes,
    kubelet: kubernetes,
    kubectl: kubernetes,
    'kubernetes-cni': `${cniSeries}.`,
    'containerd.io': `${minorOf(versions.containerd.version)}.`,
  }
}

export async function readInstalled(reach: Pick<Reach, 'readOn'>, host: string): Promise<Answer<Installed>> {
  const dpkg = dpkgProbe(Object.keys(acceptedVersions()))
  const script = [
    ...vendors.flatMap(vendor => [heading(vendor), `base64 /etc/apt/keyrings/${vendor}.asc 2>/dev/null || :`]),
    heading('packages'),
    dpkg.script(dpkg.keys),
  ]
  const answer = await reach.readOn(host, script.join('\n')).catch((error: Error) => unknown(error.message))
  if (answer.is !== 'present') return answer
  const packages = dpkg.parse(section(answer.state, 'packages'))
  if (packages.is !== 'present') return packages
  const keyOf = (vendor: Vendor): string => Buffer.from(section(answer.state, vendor), 'base64').toString()
  return present({ packages: packages.state, keys: { kubernetes: keyOf('kubernetes'), docker: keyOf('docker') } })
}

/**
 * The upstream source, with the signing keys read from the nodes. Undefined unless every node has all packages and the
 * same pinned keys. A node with the released programs needs no key of Kubernetes, which is empty if no node has one.
 */
export function findInstalledSource(
  nodes: readonly Answer<Installed>[],
  origins: Origins,
  pinned: string | undefined,
  recorded?: string,
): Source | undefined {
  const [first] = nodes
  if (first?.is !== 'present') return undefined
  const kubernetes = nodes.flatMap(node => (node.is === 'present' && node.state.keys.kubernetes) || [])[0] ?? ''
  const keys = { ...first.state.keys, kubernetes }
  const hasKey = (node: Installed, vendor: Vendor): boolean =>
    node.keys[vendor] === ''
      ? vendor === 'kubernetes' && node.packages.kubeadm?.version.endsWith(releasedRevision) === true
      : node.keys[vendor] === keys[vendor] && matchesFingerprint(keys[vendor], origins[vendor].fingerprint)
  const isComplete = (node: Installed): boolean =>
    vendors.every(vendor => hasKey(node, vendor)) &&
    Object.entries(acceptedVersions(pinned, recorded)).every(
      ([name, prefix]) => node.packages[name]?.status === 'installed' && node.packages[name].version.startsWith(prefix),
    )
  if (!nodes.every(node => node.is === 'present' && isComplete(node.state))) return undefined
  return {
    kubernetes: { ...origins.kubernetes, key: keys.kubernetes },
    docker: { ...origins.docker, key: keys.docker },
    mirrors: {},
  }
}
