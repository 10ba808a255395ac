import { basename } from 'node:path/posix'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present } from '../resource/resource.ts'
import { secondsToHash } from '../resource/stamp.ts'
import { raw, sh } from '../shell/sh.ts'
import { numberedLinesScript } from './foreign-lines.ts'
import { heading, type PathState, pathScript, readPath, section, unescapeMount } from './path-state.ts'
import { type Member, membersScript, type Properties, readBlocks, readMembers } from './unit-members.ts'

export type Mounted = { readonly source: string; readonly type: string }

export type UnitState = {
  /** Its own name, if the declared one is an alias. */
  readonly id?: string
  /** `loaded`, `not-found`, `masked`, `bad-setting` ... */
  readonly load: string
  /** `active`, `reloading`, `inactive`, `failed`, `activating`, `deactivating`. */
  readonly active: string
  /** `enabled`, `disabled`, `static`, `masked` ..., or `partly-enabled`; empty if systemd knows no file. */
  readonly enabled: string
  /** Its inputs that have changed since it read them. */
  readonly stale: readonly string[]
  /** The unit's own file, if the resource writes it. */
  readonly file: PathState | null
  /** The services that it groups, if the probe has asked for them and there are any. */
  readonly members?: readonly Member[]
  /** Topmost mount at the path of a mount unit. */
  readonly mounted: Mounted | null
}

interface UnitProbeOptions {
  /** The unit's name with its suffix: `nginx.service`. */
  readonly unit: string
  /** Files whose changes make the running unit stale. */
  readonly inputs: readonly string[]
  readonly file?: string
  /** Path of a mount unit. */
  readonly where?: string
  /** Source of a bind mount. The kernel's table has only its device, so the two paths are compared. */
  readonly bindOf?: string | undefined
  /** Source that may be a link to a device. The kernel's table has another name of that device. */
  readonly device?: string | undefined
  /** Does not count a daemon-reload that systemd wants for all units, unless a file of this one has changed. */
  readonly verifiesReload?: boolean
  readonly readsMembers?: boolean
}

/** All units of a play are read by one `systemctl show`; mounts are read from the kernel's table, because stat may hang. */
export function unitProbe(options: UnitProbeOptions): HostProbe<UnitState> {
  const { unit, inputs, file, where, bindOf, device, verifiesReload, readsMembers } = options
  const watchedPaths = file ? [...inputs, file] : inputs
  return {
    of: 'host',
    merge: 'systemd-unit',
    keys: [
      `unit ${unit}`,
      ...watchedPaths.flatMap(path => [`input ${path}`, `marker ${unit}`]),
      ...(file ? [`file ${file}`] : []),
      ...(where ? [`where ${where}`] : []),
      ...(bindOf ? [`bind ${bindOf}\t${where}`] : []),
      ...(device ? [`device ${device}`] : []),
      ...(verifiesReload ? [`reload ${unit}`] : []),
      ...(readsMembers ? [`group ${unit}`] : []),
    ],
    script: unitScript,
    timeoutSeconds: secondsToHash(inputs),
    parse: output => {
      if (output === 'no systemctl') return absent
      const properties = readUnit(section(output, 'units'), unit)
      const found = file ? readPath(section(output, 'files'), file) : null
      if (properties.LoadState === 'not-found' && !found) return absent
      const isUnchanged = verifiesReload && section(output, 'unchanged').split('\n').includes(unit)
      const needsReload = properties.NeedDaemonReload === 'yes' && !isUnchanged
      const members = readsMembers ? readMembers(section(output, 'members'), unit) : []
      return present({
        ...(members.length > 0 && { members }),
        ...(properties.Id && properties.Id !== unit && { id: properties.Id }),
        load: properties.LoadState ?? '',
        active: properties.ActiveState ?? '',
        // The resource's own file takes the place of a SysV script.
        enabled:
          file && !found ? (properties.UnitFileState ?? '') : readEnabled(output, unit, properties.UnitFileState ?? ''),
        stale: [
          ...findStaleInputs(output, unit, properties.InvocationID ?? '', watchedPaths, file, properties.Id),
          ...(needsReload || hasUnloadedDropIns(output, unit, properties) ? [unitFiles] : []),
        ],
        file: found,
        mounted: where ? readMount(section(output, 'mounts'), options) : null,
      })
    },
  }
}

/** The entry of `stale` for a unit file or drop-ins that systemd has not loaded. */
export const unitFiles = 'unit files'

/**
 * Whether there are drop-in settings that systemd has not read. systemd finds new ones through a cached list of
 * folders, which it updates when it next loads a unit; until then it reports that no reload is needed. An empty file,
 * or a link to /dev/null, disables the settings of that name.
 */
function hasUnloadedDropIns(output: string, unit: string, { LoadState, DropInPaths = '' }: Properties): boolean {
  if (LoadState !== 'loaded') return false
  const read = new Set(DropInPaths.split(' ').map(path => basename(path)))
  const found = section(output, 'drop-ins').split('\n')
  return found.some(path => path.includes(`/${unit}.d/`) && !read.has(basename(path)))
}

const keysOfKind = (kind: string, keys: readonly string[]): string[] =>
  keys.filter(key => key.startsWith(`${kind} `)).map(key => key.slice(kind.length + 1))

function unitScript(keys: readonly string[]): string {
  const [units, markers, inputs, mounts] = [
    keysOfKind('unit', keys),
    keysOfKind('marker', keys),
    keysOfKind('input', keys),
    keysOfKind('where', keys),
  ]
  const [reloads, groups] = [keysOfKind('reload', keys), keysOfKind('group', keys)]
  const properties = 'Id,Names,LoadState,ActiveState,UnitFileState,InvocationID,NeedDaemonReload,DropInPaths'
  return [
    sh`command -v systemctl >/dev/null || { echo 'no systemctl'; exit 0; }`,
    heading('units'),
    sh`shown=$(systemctl show --no-pager ${`--property=${properties}`} -- ${units}) || exit; printf '%s\n' "$shown"`,
    heading('drop-ins'),
    sh`for unit in ${units}; do
  for file in /etc/systemd/system/"$unit".d/*.conf /run/systemd/system/"$unit".d/*.conf /usr/lib/systemd/system/"$unit".d/*.conf
  do if [ -s "$file" ]; then echo "$file"; fi; done
done`,
    ...(reloads.length > 0 ? [heading('unchanged'), unchangedUnitsScript(reloads)] : []),
    ...(groups.length > 0 ? [heading('members'), membersScript(groups)] : []),
    heading('boot'),
    bootScript(units),
    missingLinksScript(units),
    heading('files'),
    pathScript(keysOfKind('file', keys)),
    heading('markers'),
    markers.length > 0 ? sh`grep -s '' /dev/null ${markers.map(markerOf)}; [ $? -le 2 ] || exit` : '',
    heading('times'),
    inputs.length > 0 ? changeTimesScript([...markers.map(invocationLink), ...inputs]) : '',
    markers.length > 0 ? aliasTimesScript(units) : '',
    heading('sums'),
    inputs.length > 0 ? checksumScript(inputs) : '',
    heading('mounts'),
    mounts.length > 0 ? mountsScript(keys) : '',
    ':',
  ].join('\n')
}

/**
 * After any `systemctl enable --no-reload`, systemd 255 wants a reload for every unit, even for init.scope, which has no
 * file. Then prints the units whose files are older than the last reload, which ran the generators.
 */
function unchangedUnitsScript(units: readonly string[]): string {
  const checkUnit = (unit: string): string =>
    sh`paths=$(systemctl show --property=FragmentPath,SourcePath,DropInPaths --value -- ${unit}) &&
  are_older && printf '%s\n' ${unit}`
  return sh`are_older() {
  for path in $paths; do
    case $path in (/run/systemd/generator*) continue ;; esac
    [ -e "$path" ] && [ "$path" -ot /run/systemd/generator ] || return 1
  done
}
case $shown in (*NeedDaemonReload=yes*)
if [ "$(systemctl show --property=NeedDaemonReload --value -- init.scope)" = yes ]; then
${raw(units.map(checkUnit).join('\n'))}
fi ;;
esac`
}

/** Of fstab's options, which may include a password, only whether they have `noauto` is printed. */
function mountsScript(keys: readonly string[]): string {
  const patterns = keysOfKind('where', keys).flatMap(where => ['-e', ` ${where.replaceAll(' ', '\\040')} `])
  const bindScript = (pair: string): string =>
    sh`set -- ${pair.split('\t')}; [ ! "$1" -ef "$2" ] || printf 'same\t%s\t%s\n' "$1" "$2"`
  return sh`mounted=$(grep -F ${patterns} /proc/self/mountinfo); printf '%s\n' "$mounted"
${raw(keysOfKind('bind', keys).map(bindScript).join('\n'))}
set -f
for link in ${keysOfKind('device', keys)}; do for word in $mounted; do
  case $word in (/dev/*) [ ! "$link" -ef "$word" ] || printf 'same\t%s\t%s\n' "$link" "$word" ;; esac
done; done
${raw(heading('fstab'))}
${raw(numberedLinesScript('/etc/fstab', '$1, $2, ($4 ~ /(^|,)noauto(,|$)/)'))}`
}

/**
 * systemd reports neither whether a SysV script (`generated`) starts at boot, nor whether the units in the `Also=` of
 * an `indirect` unit do. Prints `STATE UNIT enabled|disabled` for each script and each such name.
 */
const bootScript = (units: readonly string[]): string => sh`report() {
  label=$1; shift
  for link in "$@"; do if [ -e "$link" ]; then echo "$label enabled"; return; fi; done
  echo "$label disabled"
}
for unit in ${units}; do
  [ ! -x "/etc/init.d/\${unit%.service}" ] || report "generated $unit" /etc/rc[2-5].d/S??"\${unit%.service}"
  case $shown in (*=indirect*) ;; (*) continue ;; esac
  for file in /etc/systemd/system/"$unit" /lib/systemd/system/"$unit"; do
    [ -f "$file" ] || continue
    for also in $(sed -n 's/^Also=//p' <"$file"); do report "indirect $unit" /etc/systemd/system/*.*/"$also"; done
    break
  done
done`

/**
 * systemd calls a unit enabled if it has any link, even one from an older version of its file. Prints `unlinked UNIT`
 * for each target in the [Install] section of a file in /etc that has no link to the unit.
 */
export const missingLinksScript = (units: readonly string[]): string => sh`for unit in ${units}; do
  file=/etc/systemd/system/$unit section=
  [ -f "$file" ] && [ ! -L "$file" ] || continue
  while IFS== read -r key targets || [ -n "$key" ]; do
    case $key in ('['*) section=$key ;; esac
    case $section$key in ('[Install]WantedBy') links=wants ;; ('[Install]RequiredBy') links=requires ;; (*) continue ;; esac
    for target in $targets; do
      case $target in (*[!A-Za-z0-9@_.:-]*) continue ;; esac
      [ -L "/etc/systemd/system/$target.$links/$unit" ] || echo "unlinked $unit"
    done
  done <"$file"
done`

/** One enabled unit of `Also=` is enough, because the others may be static. */
function readEnabled(output: string, unit: string, state: string): string {
  const lines = section(output, 'boot').split('\n')
  if (state === 'enabled' && lines.includes(`unlinked ${unit}`)) return 'partly-enabled'
  return ['enabled', 'disabled'].find(result => lines.includes(`${state} ${unit} ${result}`)) ?? state
}

/** Finds the block of `unit`, which may be an alias, in the output of `systemctl show`. */
function readUnit(output: string, unit: string): Properties {
  for (const properties of readBlocks(output)) {
    // Names are escaped, the Id is not.
    if (properties.Id === unit || properties.Names?.split(' ').includes(unit)) return properties
  }
  throw new Error(`systemctl reported nothing about ${unit}`)
}

/** Fields of /proc/self/mountinfo: `id parent major:minor root WHERE options tags... - TYPE SOURCE options`. */
function readMount(output: string, { where, bindOf, device }: UnitProbeOptions): Mounted | null {
  const lines = output.split('\n')
  const line = lines.findLast(line => /^\d/.test(line) && unescapeMount(line.split(' ')[4] ?? '') === where)
  const [type, source] = line?.split(' - ')[1]?.split(' ') ?? []
  if (!type || !source) return null
  if (bindOf !== undefined && lines.includes(`same\t${bindOf}\t${where}`)) return { type, source: bindOf }
  if (device !== undefined && lines.includes(`same\t${device}\t${source}`)) return { type, source: device }
  return { type, source: unescapeMount(source) }
}

/**
 * Determines whether a running unit has read the current version of its files.
 *
 * A marker contains the InvocationID and the files' checksums of the last start by andamio. If there is none for the
 * current invocation (a boot or someone else started the unit), timestamps decide: the files must be older than the
 * link that systemd creates when a unit starts a process.
 *
 * A unit without a process, such as a timer or a socket, has no such link. It read its own file when systemd last
 * loaded it, and systemd itself reports whether that is outdated (NeedDaemonReload).
 */
const folder = '/run/andamio/fresh'
export const markerOf = (unit: string): string => `${folder}/${unit}`
const invocationLink = (unit: string): string => `/run/systemd/units/invocation:${unit}`

/** The link has the unit's own name. Prints its time for those of `units` that are aliases, as bind9 is of named. */
const aliasTimesScript = (units: readonly string[]): string => sh`for word in $shown; do
  case $word in
    (${raw(units.map(unit => sh`${`Id=${unit}`}`).join('|'))}) ;;
    (Id=*) stat -c '%Z %n' -- ${invocationLink('')}"\${word#Id=}" 2>/dev/null ;;
  esac
done`

/**
 * Returns the `inputs`, including the unit's `own` file, of which the unit has read an older version. Empty if it does
 * not run. `id` is its own name, if `unit` is an alias.
 */
export function findStaleInputs(
  output: string,
  unit: string,
  invocation: string,
  inputs: readonly string[],
  own?: string,
  id: string = unit,
): readonly string[] {
  if (inputs.length === 0 || !/[1-9a-f]/.test(invocation)) return []
  const sums = byPath(section(output, 'sums'), /^\\?([0-9a-f]{64}) [ *](.*)$/)
  const times = byPath(section(output, 'times'), /^(\d+) (.*)$/)
  const marker = section(output, 'markers')
    .split('\n')
    .filter(line => line.startsWith(`${markerOf(unit)}:`))
    .map(line => line.slice(markerOf(unit).length + 1))
  if (marker[0] === invocation) {
    const read = byPath(marker.slice(1).join('\n'), /^\\?([0-9a-f]{64}) [ *](.*)$/)
    return inputs.filter(path => read.get(path) !== sums.get(path))
  }
  const link = times.get(invocationLink(id))
  const read = link === undefined ? inputs.filter(path => path !== own) : inputs
  return read.filter(path => times.has(path) && Number(times.get(path)) >= Number(link ?? 0))
}

function byPath(output: string, pattern: RegExp): ReadonlyMap<string, string> {
  const entries = output.split('\n').flatMap(line => {
    const [, value, path] = line.match(pattern) ?? []
    if (value === undefined || path === undefined) return []
    return [[line.startsWith('\\') ? path.replaceAll('\\\\', '\\') : path, value] as const]
  })
  return new Map(entries)
}

/** So many paths fit on a command line. Only longer lists go through xargs, which costs a probe two more processes. */
const maxArguments = 100

/** Prints `SECONDS PATH` for each path that exists. */
export const changeTimesScript = (paths: readonly string[]): string =>
  paths.length > maxArguments
    ? sh`printf '%s\0' ${paths} | xargs -0 stat -c '%Z %n' -- 2>/dev/null`
    : sh`stat -c '%Z %n' -- ${paths} 2>/dev/null`

/** Prints checksums in the format of sha256sum, only of regular files: reading a pipe would block. */
export const checksumScript = (paths: readonly string[]): string =>
  paths.length > maxArguments
    ? sh`(
for path in ${paths}; do if [ -f "$path" ]; then printf '%s\0' "$path"; fi; done | xargs -0r sha256sum -- 2>/dev/null
)`
    : sh`(
set --
for path in ${paths}; do if [ -f "$path" ]; then set -- "$@" "$path"; fi; done
[ $# -eq 0 ] || sha256sum -- "$@" 2>/dev/null
)`

/** Runs before the unit starts, and hashes what it is about to read. The unit has not read any later change. */
export const hashInputsScript = (inputs: readonly string[]): string =>
  inputs.length === 0 ? 'sums=' : `sums=$( ${checksumScript(inputs)} ) || :`

/** Runs after the unit has started, and writes the marker atomically. */
export function writeMarker(unit: string): string {
  return sh`
invocation=$(systemctl show --property=InvocationID --value -- ${unit})
(umask 077; mkdir -p ${folder}; printf '%s\n%s\n' "$invocation" "$sums" > ${`${folder}/.new`})
mv -fT -- ${`${folder}/.new`} ${markerOf(unit)}`
}
