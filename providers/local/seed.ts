import { readFile } from 'node:fs/promises'
import { resolve } from 'node:path'
import { type TarEntry, tar } from '../../engine/archive/tar.ts'
import { usageError } from '../../engine/errors.ts'
import { type DebianRelease, machineArchives, seedDate, sourcesFor } from '../../engine/provider/apt-sources.ts'
import { addressIn, operatorAddressIndex } from '../../engine/state/subnet.ts'
import { toText } from '../../engine/state/text-file.ts'
import { hostResolver } from './resolver.ts'

interface SeedSpec {
  readonly host: string
  readonly address: string
  readonly subnet: string
  readonly release: DebianRelease
  /** The kernel's folder in /usr/lib/modules. */
  readonly modules: readonly TarEntry[]
  readonly hostKey: { readonly private: string; readonly public: string }
  /** Public key that may log in. */
  readonly login: string
  /** For images with cloud-init. */
  readonly userData?: string
}

/** Default user of the base image. */
export const loginUser = 'debian'
const loginId = 1000

/**
 * Builds the seed, an archive that turns a copy of the base image into a specific host: it is unpacked at the first
 * boot, like user data in a cloud. Contains the host's private key.
 */
export async function makeSeed(spec: SeedSpec): Promise<Buffer> {
  const archives = await machineArchives()
  const file = (path: string, content: string, mode = 0o644): TarEntry => ({ path, mode, content })
  const home = { uid: loginId, gid: loginId }
  const proxy = aptProxy()
  // A proxy cannot reach the mirror on this machine.
  const direct = ['http', 'https'].map(
    scheme => `Acquire::${scheme}::Proxy::${addressIn(spec.subnet, operatorAddressIndex)} "DIRECT";\n`,
  )
  return tar(
    [
      file('etc/hostname', `${spec.host}\n`),
      file('etc/hosts', `127.0.0.1 localhost\n127.0.1.1 ${spec.host}\n`),
      file('etc/resolv.conf', hostResolver()),
      // The journal survives a restart, so that it can explain a crash.
      { path: 'var/log/journal/', mode: 0o755 },
      file('etc/systemd/journald.conf.d/10-small.conf', '[Journal]\nSystemMaxUse=64M\n'),
      file('etc/systemd/network/10-vec0.network', networkUnit(spec)),
      file('etc/ssh/ssh_host_ed25519_key', spec.hostKey.private, 0o600),
      file('etc/ssh/ssh_host_ed25519_key.pub', spec.hostKey.public),
      { path: `home/${loginUser}/.ssh/`, mode: 0o700, ...home },
      { ...file(`home/${loginUser}/.ssh/authorized_keys`, spec.login, 0o600), ...home },
      file('etc/apt/sources.list.d/debian.sources', sourcesFor(archives, spec.release)),
      ...(proxy ? [file('etc/apt/apt.conf.d/80-proxy', proxy + direct.join(''), 0o600)] : []),
      ...(spec.userData === undefined ? [] : cloudSeed(spec.host, spec.userData)),
      ...spec.modules,
    ],
    seedDate,
  )
}

/** cloud-init's NoCloud looks here first. User data may contain secrets. */
const cloudSeed = (host: string, userData: string): TarEntry[] => [
  {
    path: 'var/lib/cloud/seed/nocloud/meta-data',
    mode: 0o644,
    content: `instance-id: ${host}\nlocal-hostname: ${host}\n`,
  },
  { path: 'var/lib/cloud/seed/nocloud/user-data', mode: 0o600, content: userData },
]

const networkUnit = ({ address, subnet }: SeedSpec): string => `[Match]
Name=vec0

[Network]
Address=${address}/${subnet.split('/')[1]}
Gateway=${addressIn(subnet, operatorAddressIndex)}
LinkLocalAddressing=no
IPv6AcceptRA=no
`

/** apt configuration with this machine's proxy, unless the proxy is on a loopback address. */
export function aptProxy(environment: Readonly<Record<string, string | undefined>> = process.env): string {
  return ['http', 'https']
    .map(scheme => [scheme, environment[`${scheme}_proxy`] ?? environment[`${scheme.toUpperCase()}_PROXY`]] as const)
    .filter(
      ([, proxy]) =>
        proxy && /^https?:\/\/[^\s"]+$/.test(proxy) && !/\/\/(?:[^@/]*@)?(?:127\.|localhost|\[::1\])/.test(proxy),
    )
    .map(([scheme, proxy]) => `Acquire::${scheme}::Proxy "${proxy}";\n`)
    .join('')
}

/** Empty user data, for a host with cloud-init whose inventory gives none. */
const emptyUserData = '#cloud-config\n{}\n'

/**
 * Reads the user data for a host's first boot. `path` is relative to the inventory. Throws `user-data-unreadable`, exit
 * 64.
 */
export async function readUserData(host: string, path: string | undefined, inventory: string): Promise<string> {
  if (path === undefined) return emptyUserData
  const file = resolve(inventory, '..', path)
  const bytes = await readFile(file).catch((error: NodeJS.ErrnoException) => {
    throw usageError({
      code: 'user-data-unreadable',
      message: `Cannot read the user data of ${host}`,
      place: inventory,
      cause: error.message,
      next: 'Give `userData` the path of a file, relative to the inventory.',
    })
  })
  return toText(bytes, file, { hasComments: true })
}
