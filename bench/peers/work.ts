/** The desired state that every contender has to reach on every host. */
export interface Workload {
  /** Installed with one request, which is the fastest way for each tool. */
  readonly packages: readonly string[]
  readonly directories: readonly Directory[]
  readonly files: readonly WorkFile[]
  /** Enabled and running; the packages contain them. */
  readonly units: readonly string[]
  readonly sysctls: readonly Sysctl[]
  readonly mounts: readonly Mount[]
}

export interface Directory {
  readonly path: string
  readonly mode: string
  readonly owner: string
}

export interface WorkFile extends Directory {
  readonly content: string
}

/** Set now, and at boot by its own file: `90-bench-0` in /etc/sysctl.d. */
export interface Sysctl {
  readonly key: string
  readonly value: number
  readonly file: string
}

/** A tmpfs, mounted now and at boot. Its source has a unique name, because some tools find a mount by its source. */
export interface Mount {
  readonly source: string
  readonly path: string
  readonly mebibytes: number
}

/**
 * Number of resources of each kind; all packages count as one. Twenty are typical for a small server, a hundred for a
 * well-maintained one.
 */
export const sizes = {
  20: { packages: 3, directories: 5, files: 8, units: 2, sysctls: 2, mounts: 2 },
  100: { packages: 5, directories: 20, files: 65, units: 4, sysctls: 6, mounts: 4 },
} as const

export type ResourceCount = keyof typeof sizes

const packages = ['cron', 'logrotate', 'tree', 'at', 'rsyslog']
const units = ['cron.service', 'logrotate.timer', 'atd.service', 'rsyslog.service']
/** Harmless settings. The first two belong to a network namespace, so native hosts can set them. */
const sysctls = [
  ['net.ipv4.tcp_fin_timeout', 31],
  ['net.ipv4.tcp_keepalive_time', 1234],
  ['vm.swappiness', 17],
  ['vm.dirty_ratio', 21],
  ['fs.inotify.max_user_watches', 65432],
  ['kernel.panic', 13],
] as const

export function createWorkload(resources: ResourceCount): Workload {
  const counts = sizes[resources]
  const numbers = (count: number): number[] => Array.from({ length: count }, (_, index) => index)
  const mounts = numbers(counts.mounts).map(index => ({
    source: `bench-${index}`,
    path: `/srv/bench-mount-${index}`,
    mebibytes: 4 + index,
  }))
  return {
    packages: packages.slice(0, counts.packages),
    directories: [
      { path: '/etc/bench', mode: '0755', owner: 'root' },
      ...mounts.map(({ path }) => ({ path, mode: '0755', owner: 'root' })),
      ...numbers(counts.directories - counts.mounts - 1).map(index => ({
        path: `/srv/bench-${index}`,
        mode: index % 2 === 0 ? '0750' : '0755',
        owner: index % 3 === 0 ? 'www-data' : 'root',
      })),
    ],
    files: numbers(counts.files).map(index => ({
      path: `/etc/bench/${index}.conf`,
      mode: index % 4 === 0 ? '0600' : '0644',
      owner: 'root',
      content: contentOf(index),
    })),
    units: units.slice(0, counts.units),
    sysctls: sysctls.slice(0, counts.sysctls).map(([key, value], index) => ({ key, value, file: `90-bench-${index}` })),
    mounts,
  }
}

/** Configuration files of some hundred to some thousand bytes. */
const contentOf = (file: number): string =>
  Array.from({ length: 10 + (file % 7) * 10 }, (_, line) => `setting_${line} = value ${file * 1000 + line}\n`).join('')

/** Written in the kernel's notation, so that no tool sees a difference in notation only. */
export const mountOptions = ({ mebibytes }: Mount): readonly string[] => [`size=${mebibytes * 1024}k`, 'mode=755']

export const countOf = ({ packages, directories, files, units, sysctls, mounts }: Workload): number =>
  Math.min(1, packages.length) + directories.length + files.length + units.length + sysctls.length + mounts.length

/** The file that is changed on every host in the scenario with one changed file. */
export const driftedFile = ({ files }: Workload): WorkFile => {
  const file = files[Math.floor(files.length / 2)]
  if (!file) throw new Error('the workload has no files')
  return file
}
