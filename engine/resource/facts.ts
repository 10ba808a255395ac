import { uptime } from 'node:os'
import { cloudInitScript, type HostFacts, readCloudInit } from './host.ts'
import type { FragmentResult } from './host-query.ts'

/**
 * Reads a host's facts in one fragment. Starting a process takes milliseconds on a small host, but `read` makes one
 * system call per byte, so it only suits short files. Prints `key=value` lines and the output of `ip`.
 */
export const factsScript = `
read -r bootId </proc/sys/kernel/random/boot_id; echo "bootId=$bootId"
read -r hostname </proc/sys/kernel/hostname; echo "hostname=$hostname"
machineId=; [ -r /etc/machine-id ] && read -r machineId </etc/machine-id; echo "machineId=$machineId"
while IFS='=' read -r key value; do
  case $key in ID|VERSION_ID|VERSION_CODENAME|PRETTY_NAME) value=\${value#\\"}; echo "os.$key=\${value%\\"}" ;; esac
done </etc/os-release
while read -r key value _; do case $key in MemTotal:) echo "memoryKiB=$value"; break ;; esac; done </proc/meminfo
printf cpus=; grep -cw ^processor /proc/cpuinfo
echo "uname=$(uname -mr)"
stat -fc '%n=%T %a %S' /sys/fs/cgroup /var
ip -o -4 address show scope global
${cloudInitScript}
read -r uptime _ </proc/uptime; echo "uptime=$uptime"
echo "epoch=$(date +%s.%N)"
`

/**
 * Parses the output of `factsScript`. `clock` and `up` are this machine's clock and uptime, in seconds, when the answer
 * arrived. Throws if a value is missing or malformed.
 */
export function readFacts(output: FragmentResult, clock = Date.now() / 1000, up = uptime()): HostFacts {
  const facts = new Map<string, string>()
  const addresses: { interface: string; address: string }[] = []
  for (const line of output.stdout.split('\n')) {
    const [, name, address] = line.match(/^\d+: (\S+) +inet ([\d.]+)/) ?? []
    if (name !== undefined && address !== undefined) addresses.push({ interface: name, address })
    else facts.set(line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1))
  }
  const get = (key: string): string => {
    const value = facts.get(key)
    if (value === undefined) throw new Error(`the host did not report its ${key}`)
    return value
  }
  const number = (key: string): number => {
    const value = Number(get(key))
    if (Number.isFinite(value)) return value
    throw new Error(`the host reported a non-numeric ${key}: ${get(key).slice(0, 80)}`)
  }
  const [kernel = '', arch = ''] = get('uname').split(' ')
  const [cgroup = ''] = get('/sys/fs/cgroup').split(' ')
  const [freeBlocks = 0, blockBytes = 0] = get('/var').split(' ').slice(1).map(Number)
  return {
    hostname: get('hostname'),
    machineId: get('machineId'),
    bootId: get('bootId'),
    arch,
    kernel,
    os: {
      id: get('os.ID'),
      version: facts.get('os.VERSION_ID') ?? '',
      codename: facts.get('os.VERSION_CODENAME') ?? '',
      name: facts.get('os.PRETTY_NAME') ?? get('os.ID'),
    },
    cpus: number('cpus'),
    memoryBytes: number('memoryKiB') * 1024,
    varFreeBytes: freeBlocks * blockBytes,
    cgroup,
    addresses,
    cloudInit: readCloudInit(facts),
    clockAheadSeconds: number('epoch') - clock,
    uptimeAheadSeconds: number('uptime') - up,
  }
}

/** The facts that roles may use: those that stay the same from run to run. */
export interface RoleFacts
  extends Pick<HostFacts, 'hostname' | 'os' | 'kernel' | 'cpus' | 'memoryBytes' | 'addresses'> {
  /** As Debian names it: `amd64`, `arm64`. */
  readonly architecture: string
  /** As `uname -m` names it: `x86_64`, `aarch64`. */
  readonly machine: string
}

const architectures: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  aarch64: 'arm64',
  armv7l: 'armhf',
  i686: 'i386',
  ppc64le: 'ppc64el',
}

export function roleFacts({ hostname, os, kernel, cpus, memoryBytes, addresses, arch }: HostFacts): RoleFacts {
  return {
    hostname,
    os,
    kernel,
    cpus,
    memoryBytes,
    addresses,
    machine: arch,
    architecture: architectures[arch] ?? arch,
  }
}
