import { createHash } from 'node:crypto'
import { sh } from '../../engine/shell/sh.ts'
import { mountOptions, type Workload } from './work.ts'

/**
 * Returns a shell script that prints the state of every resource in the workload, one line each. It is independent of
 * all contenders, and knows both ways to mount at boot: fstab and an enabled unit.
 */
export function fingerprintScript({ packages, directories, files, units, sysctls, mounts }: Workload): string {
  return sh`set -u; LC_ALL=C; export LC_ALL
for package in ${packages}; do
  echo "package $package $(dpkg-query -W -f '\${db:Status-Status}' "$package" 2>/dev/null || echo not-installed)"
done
for path in ${directories.map(({ path }) => path)}; do
  echo "directory $path $(stat -c '%F %a %U:%G' -- "$path" 2>/dev/null)"
done
for path in ${files.map(({ path }) => path)}; do
  echo "file $path $(stat -c '%F %a %U:%G' -- "$path" 2>/dev/null) $(sha256sum -- "$path" 2>/dev/null | cut -c1-64)"
done
for unit in ${units}; do
  echo "unit $unit $(systemctl is-enabled "$unit" 2>/dev/null) $(systemctl is-active "$unit" 2>/dev/null)"
done
for key in ${sysctls.map(({ key }) => key)}; do
  echo "sysctl $key now $(sysctl -n "$key" 2>/dev/null) at boot $(
    cat /etc/sysctl.d/90-bench-*.conf 2>/dev/null | tr -d ' ' | sed -n "s/^$key=//p" | tail -n 1)"
done
for path in ${mounts.map(({ path }) => path)}; do
  now=$(findmnt -n -o SOURCE,FSTYPE,OPTIONS --mountpoint "$path" 2>/dev/null)
  size=$(stat -f -c '%b %S' -- "$path" 2>/dev/null)
  unit=$(systemd-escape -p --suffix=mount "$path")
  file=/etc/systemd/system/$unit
  if grep -q " $path " /etc/fstab; then
    boot=$(sed -n "s|^\\([^ ]*\\)[ \\t]*$path[ \\t]*\\([^ ]*\\)[ \\t]*\\([^ ]*\\).*|\\1 \\2 \\3|p" /etc/fstab)
  elif [ -f "$file" ] && systemctl is-enabled -q "$unit"; then
    boot=$(for name in What Type Options; do sed -n "s/^$name=//p" "$file"; done | paste -sd ' ')
  else
    boot=
  fi
  set -- $now
  echo "mount $path now \${1:-} \${2:-} \${size% *} at boot $boot"
done
`
}

/** Returns the expected output of the script once the workload is applied. */
export function expectedFingerprint({ packages, directories, files, units, sysctls, mounts }: Workload): string {
  const mode = (text: string): string => text.replace(/^0/, '')
  return [
    ...packages.map(name => `package ${name} installed`),
    ...directories.map(each => `directory ${each.path} directory ${mode(each.mode)} ${each.owner}:${each.owner}`),
    ...files.map(
      each =>
        `file ${each.path} regular file ${mode(each.mode)} ${each.owner}:${each.owner} ` +
        createHash('sha256').update(each.content).digest('hex'),
    ),
    ...units.map(name => `unit ${name} enabled active`),
    ...sysctls.map(({ key, value }) => `sysctl ${key} now ${value} at boot ${value}`),
    ...mounts.map(
      each =>
        `mount ${each.path} now ${each.source} tmpfs ${each.mebibytes * 256} ` +
        `at boot ${each.source} tmpfs ${mountOptions(each).join(',')}`,
    ),
    '',
  ].join('\n')
}

/** Returns the lines of a fingerprint that differ, with the expected ones; empty if the workload is applied. */
export function differences(work: Workload, found: string): readonly string[] {
  const lines = found.split('\n')
  return expectedFingerprint(work)
    .split('\n')
    .flatMap((line, index) =>
      line === (lines[index] ?? '') ? [] : [`expected "${line}", got "${lines[index] ?? ''}"`],
    )
}
