import { basename } from 'node:path/posix'
import { present, type Resource } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare } from './content.ts'
import {
  bootFileAbsent,
  partBlocker,
  partChanges,
  partText,
  partWarnings,
  putFile,
  rootFile,
  withFile,
} from './file-part.ts'
import { checkName } from './names.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'
import { findMissingPrerequisite } from './prerequisites.ts'

export type SysctlState = {
  /** The declared settings that the kernel has. */
  readonly live: Readonly<Record<string, string>>
  readonly file: PathState | null
  /** Settings that a later file changes at boot, with its value. Absent if there are none. */
  readonly overridden?: Readonly<Record<string, string>>
}

const confFile = (name: string): string =>
  `/etc/sysctl.d/${checkName('sysctl file as NN-name', name, /^[0-9]{2}-[a-z0-9][a-z0-9_-]*$/)}.conf`

/** `net.ipv4.conf.eth0/1.forwarding` is conf/eth0.1/forwarding: dots and slashes are swapped. */
function procPath(setting: string): string {
  checkName('sysctl', setting, /^[a-z0-9_]+([./][A-Za-z0-9_-]+)+$/)
  return `/proc/sys/${setting.replace(/[./]/g, char => (char === '.' ? '/' : '.'))}`
}

/**
 * Sorts after all usual names, and repeats the settings that other files override: such a file, e.g. for hardening,
 * belongs to the host's owner and stays unchanged.
 */
const overrideFile = (name: string): string => `/etc/sysctl.d/zz-${name}.conf`

const normalizeSpaces = (value: string): string => value.trim().split(/\s+/).join(' ')

/** Kernel settings now, and at boot through /etc/sysctl.d/NAME.conf, e.g. `{ name: '90-kubernetes' }`. */
export function sysctl(
  values: Readonly<Record<string, string | number>>,
  { name }: { readonly name: string },
): Resource<SysctlState> {
  for (const [setting, value] of Object.entries(values))
    if (value === undefined || Number.isNaN(value)) throw new TypeError(`sysctl: ${setting} is ${value}`)
  const desired = Object.fromEntries(
    Object.entries(values).map(([setting, value]) => [setting, normalizeSpaces(String(value))]),
  )
  for (const value of Object.values(desired)) checkName('sysctl value', value, /^[\x20-\x7e]+$/)
  const paths = new Map(Object.keys(desired).map(setting => [setting, procPath(setting)]))
  const lines = Object.entries(desired).map(([setting, value]) => `${setting} = ${value}\n`)
  const file = rootFile(confFile(name), lines.join(''))
  return {
    kind: 'sysctl',
    id: name,
    probe: {
      of: 'host',
      merge: 'sysctl',
      keys: [...paths.values(), file.path],
      script: sysctlScript,
      parse: output => {
        const found = new Map(section(output, 'live').split('\n').map(splitAtColon))
        const live = [...paths].flatMap(([setting, path]) => {
          const value = found.get(path)
          return value === undefined ? [] : [[setting, normalizeSpaces(value)]]
        })
        const overridden = overrides(section(output, 'boot'), file.path, desired)
        return present({
          live: Object.fromEntries(live),
          file: readPath(section(output, 'files'), file.path),
          ...(Object.keys(overridden).length > 0 && { overridden }),
        })
      },
    },
    diff: current => {
      const { live, file: found, overridden = {} } = current.is === 'present' ? current.state : { live: {}, file: null }
      const atBoot = Object.entries(overridden).map(([setting, by]) => ({
        attribute: `${setting} at boot`,
        before: by,
        after: desired[setting] ?? null,
      }))
      return [...compare(desired, live), ...partChanges('at boot', file, found), ...atBoot]
    },
    refuse: (current, will) => {
      const live = current.is === 'present' ? current.state.live : desired
      const missing = Object.keys(desired).filter(setting => live[setting] === undefined)
      const lacks = missing.map(id => ({ kind: 'kernel-setting', id }))
      return partBlocker(file)(current, will) ?? findMissingPrerequisite(`sysctl ${name}`, lacks, will)
    },
    warnings: partWarnings(file),
    texts: current => [partText('at boot', file, current.is === 'present' ? current.state.file : null)],
    apply: async (on, current) => {
      const state = current.is === 'present' ? current.state : undefined
      const differing = compare(desired, state?.live ?? {}).map(({ attribute }) => attribute)
      const commands = differing.map(
        setting => sh`printf '%s\n' ${desired[setting] ?? ''} > ${paths.get(setting) ?? ''}`,
      )
      const overridden = Object.keys(state?.overridden ?? {})
      const repeated = overridden.map(setting => `${setting} = ${desired[setting]}\n`)
      if (repeated.length > 0) commands.push(sh`printf %s ${repeated.join('')} >>${overrideFile(name)}`)
      if (commands.length === 0) return putFile(on, file)
      await on.run(commands.join('\n'), {
        what: `set ${[...new Set([...differing, ...overridden])].join(' ')}`,
        ...withFile(file, state?.file ?? null),
      })
    },
  }
}

/** No longer sets them at boot. The current values stay until then, because the earlier ones are unknown. */
export const sysctlAbsent = (name: string): Resource<SysctlState> =>
  bootFileAbsent({
    kind: 'sysctl',
    id: name,
    script: sysctlScript,
    path: confFile(name),
    alsoRemoves: overrideFile(name),
    state: file => ({ live: {}, file }),
  })

/** The shell's `read` reads single bytes, but the kernel answers only the first read; one grep reads all files. */
function sysctlScript(keys: readonly string[]): string {
  const live = keys.filter(key => key.startsWith('/proc/'))
  return [
    heading('live'),
    live.length > 0 ? sh`grep -s '' /dev/null ${live}` : '',
    heading('boot'),
    // Also list files without a match, because they hide files of the same name in later folders.
    live.length > 0
      ? sh`set --
for folder in ${bootFolders}; do for file in "$folder"/*.conf; do if [ -e "$file" ]; then set -- "$@" "$file"; echo "$file:"; fi; done; done
[ $# = 0 ] || grep -HsF ${live.flatMap(path => ['-e', basename(path)])} -- "$@"
:`
      : '',
    heading('files'),
    pathScript(keys.filter(key => !key.startsWith('/proc/'))),
  ].join('\n')
}

/** Folders of systemd-sysctl, see sysctl.d(5): if files have the same name, the earliest folder wins. */
const bootFolders = ['/etc/sysctl.d', '/run/sysctl.d', '/usr/local/lib/sysctl.d', '/usr/lib/sysctl.d']

/** Returns the declared settings that a later file sets to another value: `0 in /etc/sysctl.d/99-hardened.conf`. */
function overrides(output: string, ownPath: string, desired: Readonly<Record<string, string>>): Record<string, string> {
  const lines = output.split('\n').map(splitAtColon)
  const files = new Map<string, string>()
  for (const [file] of lines) if (!files.has(basename(file))) files.set(basename(file), file)
  const later = [...files.keys()].filter(name => name > basename(ownPath)).sort()
  const settings = new Map(Object.keys(desired).map(setting => [procPath(setting), setting]))
  const last = new Map<string, { readonly value: string; readonly file: string }>()
  for (const file of later.map(name => files.get(name)))
    for (const [, line] of lines.filter(([path]) => path === file)) {
      const [, key = '', value = ''] = /^\s*-?\s*([^\s=#;][^\s=]*)\s*=(.*)$/.exec(line) ?? []
      const setting = settings.get(bootPath(key))
      if (setting !== undefined && file !== undefined) last.set(setting, { value: normalizeSpaces(value), file })
    }
  return Object.fromEntries(
    [...last].flatMap(([setting, { value, file }]) =>
      value === desired[setting] ? [] : [[setting, `${value} in ${file}`]],
    ),
  )
}

/** If the first separator is a slash, dots are part of a name; otherwise dots and slashes are swapped. */
const bootPath = (key: string): string =>
  /^[^./]*\//.test(key) ? `/proc/sys/${key}` : `/proc/sys/${key.replace(/[./]/g, char => (char === '.' ? '/' : '.'))}`

function splitAtColon(line: string): [string, string] {
  const at = line.indexOf(':')
  return [line.slice(0, at), line.slice(at + 1)]
}
