import { createHash } from 'node:crypto'
import { quote } from '../../../engine/shell/quote.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { type Directory, type Mount, mountOptions, type Workload } from '../work.ts'

/** Last line of the check script if it found no difference. */
export const noDifferences = 'all as wished'

/**
 * The lower bound for a check: a script tailored to this workload, with as few processes as possible. Prints the
 * differences, or `noDifferences`.
 */
export function checkScript({ packages, directories, files, units, sysctls, mounts }: Workload): string {
  const paths = [...directories, ...files]
  const stats = [
    ...directories.map(each => `directory ${each.mode.slice(1)} ${each.owner}:${each.owner} ${each.path}`),
    ...files.map(each => `regular file ${each.mode.slice(1)} ${each.owner}:${each.owner} ${each.path}`),
  ]
  const sums = files.map(({ path, content }) => `${createHash('sha256').update(content).digest('hex')}  ${path}`)
  const expected = (lines: readonly string[]): string => quote(lines.join('\n'))
  return `LC_ALL=C; export LC_ALL; bad=
differ() { echo "differs: $1"; bad=1; }
[ "$(dpkg-query -W -f '\${db:Status-Status}\\n' ${packages.join(' ')} 2>&1 | sort -u)" = installed ] || differ packages
[ "$(stat -c '%F %a %U:%G %n' ${paths.map(({ path }) => path).join(' ')} 2>&1)" = ${expected(stats)} ] || differ paths
printf '%s\\n' ${expected(sums)} | sha256sum -c --status - 2>/dev/null || differ contents
[ "$(systemctl is-enabled ${units.join(' ')} | sort -u)" = enabled ] || differ 'units at boot'
[ "$(systemctl is-active ${units.join(' ')} | sort -u)" = active ] || differ 'units now'
[ "$(cat ${sysctls.map(({ key }) => `/proc/sys/${key.replaceAll('.', '/')}`).join(' ')})" = ${expected(
    sysctls.map(({ value }) => String(value)),
  )} ] || differ 'settings now'
[ "$(cat ${sysctls.map(({ file }) => `/etc/sysctl.d/${file}.conf`).join(' ')} 2>&1 | tr -d ' ')" = ${expected(
    sysctls.map(({ key, value }) => `${key}=${value}`),
  )} ] || differ 'settings at boot'
fstab=$(cat /etc/fstab); mounts=$(cat /proc/self/mounts)
${mounts.map(checkMount).join('\n')}
[ "$bad" ] || echo ${quote(noDifferences)}
`
}

/** Another tool may have declared the mount at boot in fstab or with a unit. */
const checkMount = (mount: Mount): string =>
  sh`case $mounts in *${`${mount.source} ${mount.path} tmpfs `}*) ;; *) differ ${mount.path} ;; esac
case $fstab in *${fstabLine(mount)}*) ;; *) [ -f ${mountUnitFile(mount)} ] || differ ${`${mount.path} at boot`} ;; esac`

export const fstabLine = (mount: Mount): string =>
  `${mount.source} ${mount.path} tmpfs ${mountOptions(mount).join(',')} 0 0`

export const mountUnitFile = ({ path }: Mount): string =>
  `/etc/systemd/system/${path.slice(1).replaceAll('-', '\\x2d').replaceAll('/', '-')}.mount`

/** Prefix of the line that reports the package installation time; every tool leaves this step to apt. */
export const aptTimePrefix = 'apt-get took'

/**
 * The lower bound for blank hosts: a script tailored to this workload, with as few processes as possible and no
 * checks.
 */
export function applyScript({ packages, directories, files, units, sysctls, mounts }: Workload): string {
  const put = ({ path, content }: Workload['files'][number]): string => sh`printf %s ${content} > ${path}`
  return `set -eu; export DEBIAN_FRONTEND=noninteractive
began=$(date +%s%3N)
apt-get -qq -o Dpkg::Use-Pty=0 install -y --no-install-recommends ${packages.join(' ')} >/dev/null 2>&1
echo "${aptTimePrefix} $(($(date +%s%3N) - began)) ms"
${perModeAndOwner(directories, ({ mode, owner }, paths) => sh`install -d -m ${mode} -o ${owner} -g ${owner} ${paths}`)}
${files.map(put).join('\n')}
${perModeAndOwner(files, ({ mode, owner }, paths) => sh`chown ${`${owner}:${owner}`} ${paths}; chmod ${mode} ${paths}`)}
${units.length > 0 ? `systemctl -q enable --no-reload --now ${units.join(' ')}` : ''}
${sysctls.map(each => `echo '${each.key}=${each.value}' >/etc/sysctl.d/${each.file}.conf`).join('\n')}
sysctl -q -p /etc/sysctl.d/90-bench-*.conf
${mounts.map(mount => sh`echo ${fstabLine(mount)} >> /etc/fstab; mount ${mount.path}`).join('\n')}
`
}

/** Returns one command for all paths with the same mode and owner. */
function perModeAndOwner(
  all: readonly Directory[],
  command: (one: Directory, paths: readonly string[]) => string,
): string {
  const groups = new Map<string, { readonly one: Directory; readonly paths: string[] }>()
  for (const one of all) {
    const group = groups.get(`${one.mode} ${one.owner}`) ?? { one, paths: [] }
    group.paths.push(one.path)
    groups.set(`${one.mode} ${one.owner}`, group)
  }
  return [...groups.values()].map(({ one, paths }) => command(one, paths)).join('\n')
}
