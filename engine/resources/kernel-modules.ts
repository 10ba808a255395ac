import type { Failure } from '../report/events.ts'
import { present, type Resource, type WillChange } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'
import { compare } from './content.ts'
import {
  bootFileAbsent,
  partBlocker,
  partChanges,
  partText,
  partWarnings,
  rootFile,
  stateOf,
  withFile,
} from './file-part.ts'
import {
  adviseOnHost,
  formatPlace,
  type LinePlace,
  mayBeEdited,
  numberedLinesScript,
  readNumberedLines,
} from './foreign-lines.ts'
import { checkName } from './names.ts'
import { heading, type PathState, pathScript, readPath, section } from './path-state.ts'
import { findMissingPrerequisite } from './prerequisites.ts'

export type ModulesState = {
  /** The given modules that are loaded or built into the kernel. */
  readonly loaded: readonly string[]
  readonly file: PathState | null
  /** Lines of modprobe.d(5) that keep a module from loading at boot. Absent if there are none. */
  readonly blocked?: readonly BlockingLine[]
}

/** `always`: the line also stops `modprobe`, which ignores a blacklist. */
type BlockingLine = LinePlace & { readonly module: string; readonly always: boolean }

const checkModule = (name: string): string => checkName('kernel module', name, /^[A-Za-z0-9_-]+$/)
/** The kernel spells module names with `_`; `modprobe` and files on disk use both `_` and `-`. */
const kernelName = (module: string): string => module.replaceAll('-', '_')
const confFile = (name: string): string =>
  `/etc/modules-load.d/${checkName('name of a set of modules', name, /^[a-z0-9][a-z0-9_-]*$/)}.conf`

/** Hardening guides write `blacklist NAME`, and `install NAME /bin/false`. */
function readBlockingLines(output: string, modules: readonly string[]): readonly BlockingLine[] {
  return readNumberedLines(output).flatMap(({ text, ...place }) => {
    const [, listed, replaced] = /^\s*(?:blacklist\s+(\S+)|install\s+(\S+)\s+\S*\b(?:true|false)$)/.exec(text) ?? []
    const module = modules.find(one => kernelName(one) === kernelName(listed ?? replaced ?? ''))
    return module === undefined ? [] : [{ ...place, module, always: replaced !== undefined }]
  })
}

function findDisabledModule(state: ModulesState | null, will: WillChange): Failure | undefined {
  const line = state?.blocked?.find(
    ({ module, always, file }) => always && !state.loaded.includes(module) && !mayBeEdited(file, will),
  )
  return (
    line && {
      code: 'declared-elsewhere',
      message: `${formatPlace(line)} disables the kernel module ${line.module}`,
      // No role of the inventory precedes the one that loads the lab's modules.
      next: adviseOnHost(line),
    }
  )
}

/**
 * Modules that are loaded now, and at boot through /etc/modules-load.d/NAME.conf. Built-in modules count as loaded. A
 * module that /etc/modprobe.d blacklists gets a warning.
 */
export function kernelModules(modules: readonly string[], { name }: { readonly name: string }): Resource<ModulesState> {
  const file = rootFile(confFile(name), `${modules.map(checkModule).join('\n')}\n`)
  const desired = Object.fromEntries(modules.map(module => [module, 'loaded']))
  return {
    kind: 'kernel-modules',
    id: name,
    probe: {
      of: 'host',
      merge: 'kernel-modules',
      keys: [...modules, file.path],
      script: modulesScript,
      parse: output => {
        const found = section(output, 'loaded').split('\n').map(kernelName)
        const loaded = modules.filter(module => found.includes(kernelName(module)))
        const missing = section(output, 'missing').split('\n')
        const lacks = modules
          .filter(module => !loaded.includes(module) && missing.includes(kernelName(module)))
          .map(id => ({ kind: 'kernel-module', id }))
        const blocked = readBlockingLines(section(output, 'modprobe'), modules)
        const state = {
          loaded,
          file: readPath(section(output, 'files'), file.path),
          ...(blocked.length > 0 && { blocked }),
        }
        return { ...present(state), ...(lacks.length > 0 && { lacks }) }
      },
    },
    diff: current => {
      const loaded = current.is === 'present' ? current.state.loaded : []
      return [
        ...compare(desired, Object.fromEntries(loaded.map(module => [module, 'loaded']))),
        ...partChanges('at boot', file, current.is === 'present' ? current.state.file : null),
      ]
    },
    refuse: (current, will) =>
      partBlocker(file)(current, will) ??
      findDisabledModule(stateOf(current), will) ??
      findMissingPrerequisite(`kernel-modules ${name}`, current.lacks, will),
    warnings: current => [
      ...partWarnings(file)(current),
      ...(stateOf(current)?.blocked ?? []).map(
        line =>
          `${formatPlace(line)} may keep the kernel module ${line.module} from loading at boot. Remove that line.`,
      ),
    ],
    texts: current => [partText('at boot', file, current.is === 'present' ? current.state.file : null)],
    apply: async (on, current) => {
      const found = current.is === 'present' ? current.state.file : null
      // Without an index of modules, as in Docker Desktop, modprobe fails even for one that is built in.
      const missing = modules.filter(module => current.is !== 'present' || !current.state.loaded.includes(module))
      const script = missing.length > 0 ? sh`modprobe -a -- ${missing}` : ':'
      await on.run(script, { what: `load ${modules.join(' ')}`, ...withFile(file, found) })
    },
  }
}

/** No longer loads the modules at boot. Loaded modules stay until a reboot, because something may be using them. */
export const kernelModulesAbsent = (name: string): Resource<ModulesState> =>
  bootFileAbsent({
    kind: 'kernel-modules',
    id: name,
    script: modulesScript,
    path: confFile(name),
    state: file => ({ loaded: [], file }),
  })

/**
 * Built-in modules with neither parameters nor version are not in /sys/module. Some are detected by their entries in
 * /proc; the others are in modules.builtin, if the machine has it.
 */
function modulesScript(keys: readonly string[]): string {
  const names = keys.filter(key => !key.startsWith('/'))
  return [
    heading('loaded'),
    names.length > 0
      ? sh`
pattern=
for module in ${names.map(kernelName)}; do
  if [ -e "/sys/module/$module" ]; then echo "$module"
  elif [ "$module" = br_netfilter ] && [ -e /proc/sys/net/bridge/bridge-nf-call-iptables ]; then echo "$module"
  elif grep -qw -- "$module" /proc/filesystems; then echo "$module"
  else
    rest=$module; name=
    while :; do case $rest in (*_*) name=$name\${rest%%_*}[-_]; rest=\${rest#*_} ;; (*) break ;; esac; done
    pattern="$pattern\${pattern:+|}$name$rest"
  fi
done
if [ -n "$pattern" ]; then
  read -r release </proc/sys/kernel/osrelease
  file=/lib/modules/$release/modules.builtin
  if [ -e "$file" ]; then grep -Eo "/($pattern)\.ko" "$file" | while IFS= read -r line; do line=\${line#/}; echo "\${line%.ko}"; done; fi
fi`
      : '',
    heading('missing'),
    // For modules that are not loaded, check whether modprobe can find them.
    names.length > 0
      ? sh`
file=/lib/modules/\${release:-}/modules.dep
if [ -n "$pattern" ] && [ -e "$file" ]; then
  there=$(grep -Eo "/($pattern)\\.ko" "$file" | tr - _)
  for module in ${names.map(kernelName)}; do case $there in (*"/$module.ko"*) ;; (*) echo "$module" ;; esac; done
fi`
      : '',
    heading('modprobe'),
    names.length > 0 ? numberedLinesScript('/etc/modprobe.d/*.conf') : '',
    heading('files'),
    pathScript(keys.filter(key => key.startsWith('/'))),
  ].join('\n')
}
