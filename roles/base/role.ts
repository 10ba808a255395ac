import { defineRole, type RoleView } from '../../engine/play/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { HostProbe } from '../../engine/resource/probe.ts'
import { type AnyResource, present, type Ref, type Resource } from '../../engine/resource/resource.ts'
import { installPackages } from '../../engine/resources/apt-packages.ts'
import { assertion, neverApplied } from '../../engine/resources/assertion.ts'
import { command } from '../../engine/resources/command.ts'
import { hostname, hostsEntries } from '../../engine/resources/hostname.ts'
import { kernelModules } from '../../engine/resources/kernel-modules.ts'
import { swapOff } from '../../engine/resources/swap.ts'
import { sysctl } from '../../engine/resources/sysctl.ts'
import { openFirewall } from '../../kube/nodes/firewall.ts'
import { accessFiles, upstreamAccess } from './upstream-access.ts'

/** Groups whose hosts are in every host's /etc/hosts. Workers are not: a new worker must not change all other hosts. */
const knownGroups = ['control-plane', 'storage', 'registry']

export const base = defineRole({
  name: 'base',
  summary:
    'Checks the requirements of a host, and sets its name, /etc/hosts, time synchronisation and the kernel settings for pods.',
  vars: {
    /** Minimum size of the file system that holds /var, for images and the data of pods. */
    minDiskGiB: 10,
    /** Minimum free space on it, also when the host is full of images. */
    minFreeMiB: 512,
    maxClockSkewSeconds: 30,
  },
  resources: ({ minDiskGiB, minFreeMiB, maxClockSkewSeconds }, view) => {
    const time = timeSync()
    return [
      ...preflight({ minDiskGiB, minFreeMiB }),
      ...(view.groups.includes('cluster') ? [openFirewall(view)] : []),
      // Before the host's name is set: sudo looks it up on every command.
      hostsEntries(neighbours(view)),
      hostname(view.host),
      // Before the first package is installed.
      upstreamAccess(accessFiles(view)),
      time,
      clockAgrees(maxClockSkewSeconds, time),
      ...(view.groups.includes('cluster') ? forPods() : []),
    ]
  },
})

/** The host itself comes first: its name must resolve to the address that others use, not to loopback. */
function neighbours({ host, lab }: RoleView) {
  const names = [...new Set([host, ...knownGroups.flatMap(lab.hostsOf)])]
  const entries = names.map(name => lab.addressOf(name).map(address => ({ address, names: [name] })))
  return Late.all('addresses of the hosts', entries)
}

/**
 * The kubelet refuses swap. overlay is for containerd; the rest makes bridged pod traffic pass iptables and be
 * forwarded.
 */
const forPods = () => [
  swapOff(),
  kernelModules(['overlay', 'br_netfilter'], { name: 'kubernetes' }),
  sysctl(
    { 'net.bridge.bridge-nf-call-iptables': 1, 'net.bridge.bridge-nf-call-ip6tables': 1, 'net.ipv4.ip_forward': 1 },
    { name: '90-kubernetes' },
  ),
]

/** Common time daemons, which one query finds. For any other, timedatectl says whether the clock is synchronised. */
const daemons = ['systemd-timesyncd', 'chrony', 'chronyd', 'ntpsec', 'ntp', 'ntpd', 'ntpd-rs', 'openntpd']

/** Time synchronisation: an existing daemon, the clock of the machine that runs the host, or else systemd-timesyncd. */
export function timeSync(): AnyResource {
  const start = 'systemctl enable --now systemd-timesyncd'
  const id = 'keep the time in step'
  const kept = command({
    id,
    reason: 'any of several daemons will do; containers and User Mode Linux guests have the clock of their machine',
    done: `grep -q 'User Mode Linux' /proc/cpuinfo && exit 0
[ -e /run/systemd/container ] && exit 0
systemctl is-active --quiet ${daemons.join(' ')} && exit 0
[ "$(timedatectl show --property=NTPSynchronized --value 2>/dev/null)" = yes ]`,
    run: start,
  })
  return {
    ...kept,
    apply: async on => {
      const look = 'systemctl cat systemd-timesyncd >/dev/null 2>&1 || echo missing'
      const found = await on.run(look, { what: 'look for systemd-timesyncd' })
      if (found === 'missing') await installPackages(on, ['systemd-timesyncd'])
      await on.run(start, { what: id })
    },
  }
}

/**
 * The host's clock must agree with this machine's: otherwise certificates made here would be "not yet valid" there. The
 * duration of the round trip is taken into account. While `keeper`, which synchronises the time, is not active yet, a
 * difference is not an error.
 */
export function clockAgrees(withinSeconds: number, keeper: Ref): Resource<string> {
  let asked = Date.now()
  return {
    kind: 'assertion',
    id: `clock within ${withinSeconds} s of the operator's`,
    after: [keeper],
    probe: {
      of: 'host',
      keys: [],
      script: () => {
        asked = Date.now()
        return 'date +%s'
      },
      parse: output => {
        const seconds = Number(output)
        if (output === '' || !Number.isInteger(seconds)) throw new Error(`not a time: ${output}`)
        return present(verdict(seconds - asked / 1000, seconds - Date.now() / 1000, withinSeconds))
      },
    },
    diff: is => {
      const before = is.is === 'present' ? is.state : null
      return before === agrees ? [] : [{ attribute: 'clock', before, after: agrees }]
    },
    refuse(is, will) {
      if (will.change(keeper)) return undefined
      return {
        code: 'clock-differs',
        message: "The host's clock differs from this machine's",
        cause: `It is ${is.is === 'present' ? is.state : 'not known'}; ${withinSeconds} s are allowed.`,
        next: 'Find the wrong clock (date -u on both, timedatectl), correct it, and run again.',
      }
    },
    apply: neverApplied,
  }
}

const agrees = 'right'

/** The host's clock was read between the question and the answer: only a time outside that interval is a difference. */
function verdict(sinceAsked: number, sinceAnswer: number, within: number): string {
  // The host reports whole seconds: 12:00:00 means any time up to 12:00:01.
  if (sinceAnswer > within) return `${Math.round(sinceAnswer)} s ahead`
  if (sinceAsked + 1 < -within) return `${Math.round(-sinceAsked)} s behind`
  return agrees
}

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

/** `stat -f` prints type, total blocks, free blocks and the size of a block; `column` is one of the numbers. */
function disk(what: string, column: 1 | 2, mebibytes: number, next: string): AnyResource {
  return requirement({
    id: `${what} of /var is at least ${mebibytes} MiB`,
    found: values => {
      const fields = values['/var']?.split(' ') ?? []
      const found = Math.floor((Number(fields[column]) * Number(fields[3])) / 2 ** 20)
      if (!Number.isInteger(found)) throw new Error(`no size of /var: ${values['/var']}`)
      return found >= mebibytes ? 'enough' : `${found} MiB`
    },
    expect: 'enough',
    next,
  })
}
