import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { type AnyResource, present } from '../../engine/resource/resource.ts'
import { assertion } from '../../engine/resources/assertion.ts'
import { hostname, hostsEntries } from '../../engine/resources/hostname.ts'
import { kernelModules } from '../../engine/resources/kernel-modules.ts'
import { swapOff } from '../../engine/resources/swap.ts'
import { sysctl } from '../../engine/resources/sysctl.ts'
import { firewallAllowsPods } from '../../kube/nodes/firewall.ts'
import { clockInSync, setsClocksFact, timeSync } from './clock.ts'
import { originalsKept, type ReplacedFiles } from './originals.ts'
import { resolver, resolverFact } from './resolver.ts'
import { accessFiles, upstreamAccess } from './upstream-access.ts'

/** Groups whose hosts are in every host's /etc/hosts. Workers are not: a new worker must not change all other hosts. */
const knownGroups = ['control-plane', 'storage', 'registry']

export const baseFiles: ReplacedFiles = {
  role: 'base',
  paths: ['/etc/hostname', '/etc/modules-load.d/kubernetes.conf', '/etc/sysctl.d/90-kubernetes.conf'],
  wasPlayed: "grep -qs '^# BEGIN andamio hosts' /etc/hosts",
  reload: 'hostname --file /etc/hostname',
}

export const base = defineRole({
  name: 'base',
  summary: 'Checks the host, and sets its name, clock and kernel settings.',
  vars: {
    /** Minimum size of the file system that holds /var, for images and the data of pods. */
    minDiskGiB: 10,
    /** Minimum free space on it, also when the host is full of images. */
    minFreeMiB: 512,
    maxClockSkewSeconds: 30,
    /** Editors and Kubernetes tools: `auto` (on hosts that andamio creates), `always` or `never`. */
    tools: 'auto',
  },
  resources: ({ minDiskGiB, minFreeMiB, maxClockSkewSeconds, tools }, view) => {
    if (!['auto', 'always', 'never'].includes(tools))
      throw new TypeError(`tools is ${tools}: write auto, always or never`)
    const time = timeSync()
    const resolvConf = view.lab.fact(resolverFact).value
    return [
      ...preflight({ minDiskGiB, minFreeMiB }),
      ...(view.groups.includes('cluster') ? [firewallAllowsPods(view)] : []),
      ...originalsKept(view, baseFiles),
      // Before the host's name is set: sudo looks it up on every command.
      hostsEntries(listHostsEntries(view)),
      hostname(view.host),
      // Before the first package is installed.
      ...(resolvConf ? [resolver(resolvConf)] : []),
      upstreamAccess(accessFiles(view)),
      time,
      clockInSync(maxClockSkewSeconds, time, view.lab.fact(setsClocksFact).value),
      ...(view.groups.includes('cluster') ? podKernelSettings() : []),
    ]
  },
})

/** The host itself comes first: its name must resolve to the address that others use, not to loopback. */
function listHostsEntries({ host, lab }: RoleView) {
  const names = [...new Set([host, ...knownGroups.flatMap(lab.hostsOf)])]
  const entries = names.map(name => lab.addressOf(name).map(address => ({ address, names: [name] })))
  return Late.all('addresses of the hosts', entries)
}

/**
 * The kubelet refuses swap. overlay is for containerd; the rest makes bridged pod traffic pass iptables and be
 * forwarded.
 */
const podKernelSettings = () => [
  swapOff(),
  kernelModules(['overlay', 'br_netfilter'], { name: 'kubernetes' }),
  sysctl(
    { 'net.bridge.bridge-nf-call-iptables': 1, 'net.bridge.bridge-nf-call-ip6tables': 1, 'net.ipv4.ip_forward': 1 },
    { name: '90-kubernetes' },
  ),
]

interface Requirement {
  readonly id: string
  /** State of the host, given the output of `requirementsScript`. */
  readonly found: (values: Readonly<Record<string, string>>) => string
  readonly expect: string
  readonly next: string
}

/** One script for all requirements: on a small host, each program takes 20 ms to start. */
const requirementsScript = `read -r init </proc/1/comm; echo "init=$init"
while IFS='=' read -r key value; do if [ "$key" = ID ]; then echo "os=$value"; fi; done </etc/os-release
echo "arch=$(uname -m)"
stat -fc '%n=%T %b %a %S' /sys/fs/cgroup /var`

function requirement({ id, found, expect, next }: Requirement): AnyResource {
  const probe: HostProbe<string> = {
    of: 'host',
    merge: 'requirements',
    keys: [],
    script: () => requirementsScript,
    parse: output => present(found(Object.fromEntries(output.split('\n').map(line => line.split('=', 2))))),
  }
  return { ...assertion({ id, script: requirementsScript, expect, next }), probe }
}

/** Requirements that no role can install. */
export function preflight(limits: {
  readonly minDiskGiB: number
  readonly minFreeMiB: number
}): readonly AnyResource[] {
  const oneOf = (found: string, ...names: readonly string[]) => (names.includes(found) ? names.join(' or ') : found)
  return [
    requirement({
      id: 'systemd runs the host',
      found: ({ init = '' }) => init,
      expect: 'systemd',
      next: 'Use a host that is booted by systemd: a virtual machine of Debian 12 or Ubuntu 22.04 or newer.',
    }),
    requirement({
      id: 'Debian or Ubuntu',
      found: ({ os = '' }) => oneOf(os.replaceAll('"', ''), 'debian', 'ubuntu'),
      expect: 'debian or ubuntu',
      next: 'Use Debian or Ubuntu: the packages are .deb files for these two.',
    }),
    requirement({
      id: 'processor is x86_64 or aarch64',
      found: ({ arch = '' }) => oneOf(arch, 'x86_64', 'aarch64'),
      expect: 'x86_64 or aarch64',
      next: 'Use a 64-bit x86 or ARM host: Kubernetes has packages for these only.',
    }),
    requirement({
      id: 'control groups are version 2',
      found: values => values['/sys/fs/cgroup']?.split(' ')[0] ?? '',
      expect: 'cgroup2fs',
      next: 'Boot the host with systemd.unified_cgroup_hierarchy=1, or use a newer release: the kubelet refuses version 1.',
    }),
    disk('disk', 1, limits.minDiskGiB * 1024, `The disk that holds /var needs ${limits.minDiskGiB} GiB: enlarge it.`),
    disk(
      'free space',
      2,
      limits.minFreeMiB,
      'Free some space on the disk that holds /var: `journalctl --vacuum-size=50M`, `apt-get clean`.',
    ),
  ]
}

/** `stat -f` prints type, total blocks, free blocks and the size of a block; `column` selects total or free. */
function disk(what: string, column: 1 | 2, mebibytes: number, next: string): AnyResource {
  return requirement({
    id: `${what} of /var is at least ${mebibytes} MiB`,
    found: values => {
      const fields = values['/var']?.split(' ') ?? []
      const found = Math.floor((Number(fields[column]) * Number(fields[3])) / 2 ** 20)
      if (!Number.isInteger(found)) throw new Error(`cannot parse the size of /var: ${values['/var']}`)
      return found >= mebibytes ? 'enough' : `${found} MiB`
    },
    expect: 'enough',
    next,
  })
}
