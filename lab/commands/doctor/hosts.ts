import { daysLeft } from '../../../engine/pki/renewal.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { counted } from '../../../engine/report/text.ts'
import type { HostFacts } from '../../../engine/resource/host.ts'
import { compareVersions, dpkgProbe, type PackagesState } from '../../../engine/resources/dpkg-probe.ts'
import { expiries } from '../../../engine/resources/openpgp.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { newestPatch, upstreamVersion } from '../../../kube/package-lists.ts'
import { architectureOf, type PackageLists, type Platform, packageListsFact } from '../../../kube/upstream.ts'
import { minorOf } from '../../../kube/versions.ts'
import { reachableHosts } from './machine.ts'

/** Minimum that kubeadm requires of a control plane. */
const controlPlaneMinimum = { cpus: 2, memoryBytes: 1700 * 2 ** 20 }
const warnDays = 30

/** Pairs of hosts that report the same value, each with that value. */
export function findDuplicates(hostValues: readonly (readonly [host: string, value: string])[]): readonly string[] {
  const owners = new Map<string, string>()
  return hostValues.flatMap(([host, value]) => {
    const owner = owners.get(value)
    owners.set(value, owner ?? host)
    return owner === undefined || value === '' ? [] : [`${owner} and ${host} (${value})`]
  })
}

const factsOfHost = async (run: Run, host: string): Promise<HostFacts> => (await run.hosts.session(host)).facts

async function factsOf(run: Run): Promise<readonly (readonly [string, HostFacts])[]> {
  return Promise.all(reachableHosts(run).map(async host => [host, await factsOfHost(run, host)] as const))
}

/** Checks of the reachable hosts, beyond those that roles make (clocks, disks, operating systems). */
export const hostChecks: readonly Check[] = [
  {
    id: 'distinct',
    title: 'The hosts are separate machines',
    async look(run) {
      const facts = await factsOf(run)
      if (facts.length === 0) return noneRunning
      const ids = findDuplicates(facts.map(([host, { machineId }]) => [host, machineId]))
      const next = 'Give each copy its own id: rm /etc/machine-id && systemd-machine-id-setup, then reboot.'
      expect(ids.length === 0, `clones with the same /etc/machine-id: ${ids.join(', ')}`, next)
      const addresses = findDuplicates(
        facts.flatMap(([host, { addresses }]) =>
          addresses.filter(isHostInterface).map(({ address }) => [host, address] as const),
        ),
      )
      expect(addresses.length === 0, `duplicate address: ${addresses.join(', ')}`, 'Give each host its own address.')
      return counted(facts.length, 'machine')
    },
  },
  {
    id: 'size',
    title: 'The control plane is large enough',
    async look(run) {
      const facts = (await factsOf(run)).filter(([host]) => run.lab.groups.get(controlPlaneGroup)?.includes(host))
      const [first] = facts
      if (first === undefined) return noneRunning
      const [host, { cpus, memoryBytes }] = first
      const has = `${host} has ${counted(cpus, 'CPU')} and ${Math.round(memoryBytes / 2 ** 20)} MiB`
      const small = cpus < controlPlaneMinimum.cpus || memoryBytes < controlPlaneMinimum.memoryBytes
      const ignored = run.lab.vars[controlPlaneGroup]?.ignorePreflightErrors
      const next =
        'Give it 2 CPUs and 1,700 MiB; kubeadm refuses less, unless ignorePreflightErrors names NumCPU and Mem.'
      expect(!small || ignored !== undefined, has, next)
      return has
    },
  },
  {
    id: 'keys',
    title: 'Keys and certificates on the hosts are valid',
    async look(run) {
      const hosts = reachableHosts(run)
      if (hosts.length === 0) return noneRunning
      const found = (await Promise.all(hosts.map(host => readExpiries(run, host)))).flat()
      const [soonest] = [...found].sort((one, other) => one.days - other.days)
      if (soonest === undefined) return 'there are none yet'
      const summary = `${soonest.path} on ${soonest.host} ${soonest.days < 0 ? 'has expired' : `expires in ${Math.floor(soonest.days)} days`}`
      const next = soonest.path.endsWith('.crt')
        ? `Renew it on ${soonest.host}: kubeadm certs renew all, then restart the control plane's pods.`
        : 'up fetches the key again if its publisher has extended its expiry; or set another key in vars.upstream.'
      expect(soonest.days > (soonest.path.endsWith('.crt') ? warnDays : 0), summary, next)
      return summary
    },
  },
  {
    id: 'patches',
    title: 'Newer patches of the installed packages',
    async look(run) {
      if (run.lab.source === 'mirror') return 'none: the mirror has one version of each package'
      const hosts = reachableHosts(run).filter(host => run.lab.groups.get('cluster')?.includes(host))
      if (hosts.length === 0) return 'no node is running'
      const newer = (await Promise.all(hosts.map(host => findNewerPatches(run, host)))).flat()
      // A newer patch does not stop `up`, which leaves installed packages as they are.
      return newer.join(', ') || 'none'
    },
  },
]

const noneRunning = 'no host is running'

/** False for pod and bridge interfaces, whose addresses may be the same on every host. */
const isHostInterface = ({ interface: name }: { interface: string }): boolean =>
  !/^(cni|flannel|docker|virbr|br-|veth|lo)/.test(name)

const keysScript = `
for file in /etc/kubernetes/pki/*.crt /etc/kubernetes/pki/etcd/*.crt /etc/apt/keyrings/*; do
  if [ -r "$file" ]; then echo "file $file"; base64 -w0 "$file"; echo; fi
done`

async function findNewerPatches(run: Run, host: string): Promise<readonly string[]> {
  const packageLists = run.view(host).lab.fact(packageListsFact).value
  if (!packageLists) return []
  const { script, parse } = dpkgProbe(['containerd.io', 'kubelet'])
  const [answer, facts] = await Promise.all([
    run.reach().readOn(host, script(['containerd.io', 'kubelet'])),
    factsOfHost(run, host),
  ])
  const found = answer.is === 'present' ? parse(answer.state) : answer
  return found.is === 'present' ? newerPatches(host, found.state, packageLists, facts) : []
}

/** Packages of the host that have a newer patch of the same minor: `containerd.io 2.3.8 (cp has 2.3.6)`. */
export function newerPatches(
  host: string,
  installed: PackagesState,
  packageLists: PackageLists,
  platform: Platform,
): readonly string[] {
  return Object.entries(installed).flatMap(([name, { version }]) => {
    const installedVersion = upstreamVersion(version)
    const list = (name === 'containerd.io' ? packageLists.docker(platform) : packageLists.kubernetes) ?? []
    const newest = newestPatch(list, {
      names: [name],
      minor: minorOf(installedVersion),
      architecture: architectureOf(platform),
    })
    return newest === undefined || compareVersions(newest, installedVersion) <= 0
      ? []
      : [`${name} ${newest} (${host} has ${installedVersion})`]
  })
}

interface Expiry {
  readonly host: string
  readonly path: string
  readonly days: number
}

/** Expiry dates of the keys and certificates on a host; files without one, or that cannot be parsed, are left out. */
async function readExpiries(run: Run, host: string): Promise<readonly Expiry[]> {
  const answer = await run.reach().readOn(host, keysScript)
  if (answer.is !== 'present') return []
  const lines = answer.state.split('\n')
  return lines.flatMap((line, i) => {
    const path = line.match(/^file (.+)$/)?.[1]
    if (path === undefined) return []
    const content = Buffer.from(lines[i + 1] ?? '', 'base64')
    return daysUntilExpiry(path, content).map(days => ({ host, path, days }))
  })
}

/** Days until expiry. */
export function daysUntilExpiry(path: string, content: Buffer, now = new Date()): readonly number[] {
  try {
    if (path.endsWith('.crt')) return [daysLeft(content.toString(), now)]
    const keyring = content.includes('-----BEGIN') ? content.toString() : content
    return expiries(keyring).map(end => (end.getTime() - now.getTime()) / 86_400_000)
  } catch {
    return []
  }
}

interface SkippedHostsNotice {
  readonly text: string
  readonly data: { readonly notAsked: readonly string[] }
}

/**
 * Reports hosts that were not checked because they do not run. Undefined if all were checked. A running host that does
 * not answer is reported as a failure of its own.
 */
export function findSkippedHosts(run: Pick<Run, 'lab' | 'hosts' | 'results'>): SkippedHostsNotice | undefined {
  const states = run.lab.hosts.map(({ name }) => ({
    name,
    found: run.hosts.found.get(name) ?? ({ is: 'absent' } as const),
  }))
  const notRunning = states.filter(({ found }) => found.is !== 'running')
  const data = { notAsked: (reachableHosts(run).length === 0 ? states : notRunning).map(({ name }) => name) }
  if (reachableHosts(run).length === 0) {
    const none = notRunning.length < states.length ? 'Cannot log in to any running host' : 'No host is running'
    return { text: `${none}: nothing was checked on the hosts or between them.`, data }
  }
  if (notRunning.length === 0) return undefined
  return {
    text: `Not checked: ${notRunning.map(({ name, found }) => `${name} ${describeState(found)}`).join('; ')}.`,
    data,
  }
}

function describeState(found: Found): string {
  if (found.is === 'unknown') return `is in an unknown state: ${found.why}`
  const why = ('why' in found && found.why) || undefined
  return found.is === 'stopped'
    ? `is stopped${why ? ` (${why})` : ''}, and up will start it`
    : 'is not built, and up will create it'
}
