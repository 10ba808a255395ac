import { dirname } from 'node:path/posix'
import { counted } from '../report/text.ts'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present, type Ref, type Resource } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare } from './content.ts'
import { adaptToHost, userWithoutGroup } from './host-defaults.ts'
import { checkMode, checkPath, ownerPair } from './names.ts'
import {
  accountsOf,
  findMissingPrerequisite,
  mayWriteTo,
  whyUnpredictable,
  withPrerequisites,
} from './prerequisites.ts'

export interface PermissionsOptions {
  /** An existing file or directory. */
  readonly path: string
  /** `user`, `user:group` or numbers. Default: unchanged. */
  readonly owner?: string | number
  /** With `recursive`, the mode of directories only. Default: unchanged. */
  readonly mode?: string
  /** Includes everything in the directory, on the same file system. */
  readonly recursive?: boolean
  /** With `recursive`, the mode of files. Default: unchanged. */
  readonly fileMode?: string
  readonly after?: readonly Ref[]
}

/** For each attribute: the first wrong value, and the number of paths that differ. */
export type PermissionsState = { readonly [attribute: string]: { readonly value: string; readonly entries: number } }

/** How find(1) tests, prints and corrects one attribute. */
interface Rule {
  readonly attribute: string
  readonly desired: string
  /** Selects the entries that differ; shell words. */
  readonly test: string
  readonly format: string
  readonly command: readonly string[]
}

/**
 * The owner or mode of something whose content is not managed. Symbolic links are never followed. A new owner
 * clears a file's capabilities, and its setuid and setgid bits.
 */
export const permissions = (options: PermissionsOptions): Resource<PermissionsState> =>
  adaptToHost(options, permissionsOf)

function permissionsOf(options: PermissionsOptions): Resource<PermissionsState> {
  const { path, owner, recursive, after = [] } = options
  const rules = rulesOf(options)
  const desired = Object.fromEntries(rules.map(rule => [rule.attribute, rule.desired]))
  const find = sh`find ${checkPath(path)} ${recursive ? ['-xdev'] : ['-maxdepth', 0]}`
  const accounts = owner === undefined ? [] : accountsOf(ownerPair(owner))
  return {
    kind: 'permissions',
    id: path,
    after: [{ kind: 'file', id: path }, ...after],
    probe: withPrerequisites(permissionsProbe(path, find, [...rules, ...clearedBits(options, rules)]), [
      ...accounts,
      `trusted-path ${dirname(path)}`,
      ...(recursive ? [] : [`writable ${path}`]),
    ]),
    diff: current => {
      if (current.is === 'absent') return compare(desired, {})
      return rules.flatMap(({ attribute, desired: after }) => {
        const found = current.state[attribute]
        if (!found) return []
        return { attribute, before: found.entries > 1 ? `${found.entries} entries differ` : found.value, after }
      })
    },
    warnings: current => {
      const files = current.is === 'present' && current.state.setid?.entries
      const where = recursive ? `${counted(files || 0, 'file')} in ${path}` : path
      return files
        ? [`Changing the owner clears the setuid and setgid bits of ${where}. To keep them, declare the mode.`]
        : []
    },
    unsure: (current, will) =>
      recursive && current.is === 'present' && Object.keys(current.state).length === 0
        ? whyUnpredictable(will, earlier => mayWriteTo(earlier, path))
        : undefined,
    refuse: (current, will) => {
      const lacks = [...(current.is === 'absent' ? [{ kind: 'path', id: path }] : []), ...(current.lacks ?? [])]
      return findMissingPrerequisite(`permissions ${path}`, lacks, will)
    },
    apply: async on => {
      // With -execdir, a user cannot redirect the command by swapping a directory for a symlink meanwhile.
      const commands = rules.map(({ test, command }) => sh`${raw(find)} ${raw(test)} -execdir ${command} {} +`)
      await on.run(['PATH=/usr/bin:/bin', ...commands].join('\n'), {
        what: `set permissions of ${path}`,
        timeoutSeconds: 1800,
      })
    },
  }
}

/** The owner comes first, because chown clears the setuid and setgid bits. */
function rulesOf({ owner, mode, fileMode, recursive }: PermissionsOptions): readonly Rule[] {
  if (fileMode !== undefined && !recursive) throw new TypeError('permissions: fileMode needs recursive: true')
  const rules = [
    ...(owner === undefined ? [] : [ownerRule(ownerPair(owner), userWithoutGroup({ owner }) !== undefined)]),
    ...(mode === undefined ? [] : [modeRule('mode', mode, recursive ? ['-type', 'd'] : ['!', '-type', 'l'])]),
    ...(fileMode === undefined ? [] : [modeRule('fileMode', fileMode, ['-type', 'f'])]),
  ]
  if (rules.length === 0) throw new TypeError('permissions needs an owner, a mode or a fileMode')
  return rules
}

/** `filter` is a test of find(1) that works even if the owner's account does not exist. */
type Search = Pick<Rule, 'attribute' | 'test' | 'format'> & { readonly filter?: string }

/** Finds the files whose mode is not declared, and is changed by chown. */
function clearedBits({ recursive, mode, fileMode }: PermissionsOptions, [owner]: readonly Rule[]): readonly Search[] {
  if (owner?.attribute !== 'owner' || (recursive ? fileMode : mode) !== undefined) return []
  const hasBits = "-type f '(' -perm -4000 -o -perm -2010 ')'"
  return [{ attribute: 'setid', filter: hasBits, test: owner.test, format: '%04m' }]
}

function ownerRule(owner: string, isGroupImplied: boolean): Rule {
  const [user = '', group = ''] = owner.split(':')
  const implied = sh`"$(getent group ${group} >/dev/null && echo ${group} || id -g -- ${user} 2>/dev/null)"`
  const test = sh`'!' '(' -user ${user} -group ${isGroupImplied ? raw(implied) : group} ')'`
  return { attribute: 'owner', desired: owner, test, format: '%u:%g', command: ['chown', '-h', owner] }
}

/** Only with five digits does chmod clear the setgid bit of a directory. */
const modeRule = (attribute: string, mode: string, type: readonly string[]): Rule => ({
  attribute,
  desired: checkMode(mode),
  test: sh`${type} '!' -perm ${mode}`,
  format: '%04m',
  command: ['chmod', `0${mode}`],
})

/** find rejects the test for an account that does not exist yet; then every entry differs. */
const listScript = (find: string, { attribute, filter = '', test, format }: Search): string => sh`set -- ${raw(test)}
find / -maxdepth 0 "$@" >/dev/null 2>&1 || set --
values=$(${raw(find)} -ignore_readdir_race ${raw(filter)} "$@" -printf ${`${format}\\n`}) || exit
set -- $values; [ $# = 0 ] || echo ${attribute} $# "$1"`

const permissionsProbe = (path: string, find: string, rules: readonly Search[]): HostProbe<PermissionsState> => ({
  of: 'host',
  keys: [],
  timeoutSeconds: 120,
  script: () => sh`[ ! -L ${path} ] || { echo 'it is a symbolic link: name its target' >&2; exit 1; }
[ -e ${path} ] || { echo absent; exit 0; }
${raw(rules.map(rule => listScript(find, rule)).join('\n'))}`,
  parse: output => {
    if (output === 'absent') return absent
    const lines = [...output.matchAll(/^(\w+) (\d+) (.+)$/gm)]
    return present(Object.fromEntries(lines.map(([, name, count, value]) => [name, { value, entries: Number(count) }])))
  },
})
