// What an administrator must do once, so that an ordinary user can run local hosts.
import { accessSync, constants, readFileSync } from 'node:fs'
import { userName } from '../../engine/process/identity.ts'
import type { Setup } from '../../engine/provider/provider.ts'
import type { Failure } from '../../engine/report/events.ts'
import { raw, sh } from '../../engine/shell/sh.ts'

export interface SetupRequirements {
  /** Debian packages that are not installed. */
  readonly packages: readonly string[]
  /** Missing too, but a lab works without them. */
  readonly optionalPackages?: readonly string[]
  /** Minimum value of vm.max_map_count. */
  readonly mappings: number
}

/** What the setup reads from this machine; replaced in tests. */
export interface UserMachine {
  readonly user: string
  readonly uid: number
  /** Undefined if the file cannot be read. */
  read(path: string): string | undefined
  readonly canOpenTun: boolean
}

/** Automatic updates hold dpkg's lock for minutes. */
export const lockLimitSeconds = 300
export const aptInstallCommand = raw(
  `apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=${lockLimitSeconds}`,
)

const idsPerUser = 65536
const sysctlFile = '/etc/sysctl.d/60-andamio.conf'
const profileFile = '/etc/apparmor.d/rootlesskit'
/** As in Ubuntu's package apparmor, which usually has this file already. */
const profile = 'abi <abi/4.0>, profile rootlesskit /usr/bin/rootlesskit flags=(unconfined) { userns, }'

/** Undefined if nothing is missing that a lab requires. What is only useful joins a setup that is needed anyway. */
export function findSetup(
  { packages, optionalPackages = [], mappings }: SetupRequirements,
  machine: UserMachine = thisMachine(),
): Setup | undefined {
  const readSysctl = (name: string) => Number(machine.read(`/proc/sys/${name.replaceAll('.', '/')}`) ?? Number.NaN)
  const minima = { 'vm.max_map_count': mappings, 'user.max_user_namespaces': 1, 'kernel.unprivileged_userns_clone': 1 }
  const settings = Object.entries(minima)
    .filter(([name, minimum]) => readSysctl(name) < minimum)
    .map(([name, minimum]) => ({ name, value: name === 'user.max_user_namespaces' ? 15000 : minimum }))
  const isRestricted = readSysctl('kernel.apparmor_restrict_unprivileged_userns') === 1
  const tasks = [
    packages.length > 0 && [
      `packages are missing: ${packages.join(', ')}`,
      sh`apt-get update -qq || :; ${aptInstallCommand} ${packages}`,
    ],
    ...(['uid', 'gid'] as const).map(kind => findMissingIds(kind, machine)),
    ...settings.map(({ name, value }) => [
      `${name} is ${readSysctl(name)}`,
      `echo ${name}=${value} >>${sysctlFile}; sysctl -p ${sysctlFile}`,
    ]),
    isRestricted &&
      machine.read(profileFile) === undefined && [
        'AppArmor denies RootlessKit a user namespace',
        `echo "${profile}" >${profileFile}; apparmor_parser -r ${profileFile}`,
      ],
    !machine.canOpenTun && ['/dev/net/tun cannot be opened', 'modprobe tun || :; chmod 0666 /dev/net/tun'],
  ].filter(task => task !== false)
  if (tasks.length === 0) return undefined
  for (const name of optionalPackages) tasks.push([`${name} is recommended`, sh`${aptInstallCommand} ${name} || :`])
  // slirp4netns sends the hosts' pings through an ICMP socket. Linux's default permits that to no group; systemd's to all.
  if (/^1\s+0\s*$/.test(machine.read('/proc/sys/net/ipv4/ping_group_range') ?? ''))
    tasks.push([
      'ping cannot leave a lab',
      `echo net.ipv4.ping_group_range=0 2147483647 >>${sysctlFile}; sysctl -p ${sysctlFile} || :`,
    ])
  return { causes: tasks.map(([cause = '']) => cause), script: tasks.map(([, command]) => command).join('; ') }
}

/** The cause and the command, if the user has too few subordinate ids. */
function findMissingIds(kind: 'uid' | 'gid', { user, uid, read }: UserMachine): readonly string[] | false {
  const ranges = [...(read(`/etc/sub${kind}`) ?? '').matchAll(/^([^:#\n]+):(\d+):(\d+)$/gm)]
  const own = ranges.filter(([, owner]) => owner === user || owner === String(uid))
  if (own.reduce((sum, [, , , count]) => sum + Number(count), 0) >= idsPerUser) return false
  const first = Math.max(100000, ...ranges.map(([, , start, count]) => Number(start) + Number(count)))
  // Appends by name: usermod refuses LDAP accounts, and RootlessKit counts a range twice if a uid names its owner.
  return [`${user} has no subordinate ${kind}s`, `${sh`echo ${`${user}:${first}:${idsPerUser}`}`} >>/etc/sub${kind}`]
}

export const describeSetup = ({ causes, script }: Setup): Failure => ({
  code: 'local-hosts-impossible',
  message: 'Local hosts need a one-time setup by an administrator on this machine',
  place: 'this machine',
  cause: causes.join('; '),
  next: `Run this, then the same command again:\n${sh`sudo sh -ec ${script}`}`,
})

const thisMachine = (): UserMachine => ({
  user: userName(),
  uid: process.getuid?.() ?? 0,
  read: path => (canOpen(path, constants.R_OK) ? readFileSync(path, 'utf8') : undefined),
  canOpenTun: canOpen('/dev/net/tun'),
})

export function canOpen(path: string, mode: number = constants.R_OK | constants.W_OK): boolean {
  try {
    accessSync(path, mode)
    return true
  } catch {
    return false
  }
}
