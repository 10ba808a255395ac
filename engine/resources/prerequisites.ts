import type { Failure, Json } from '../report/events.ts'
import type { HostProbe } from '../resource/probe.ts'
import type { Ref, WillChange } from '../resource/resource.ts'
import { raw, sh } from '../shell/sh.ts'
import { type MissingPrerequisite, obstacles, readOnlyScript, untrustedLinkScript } from './obstacles.ts'
import { readMark } from './path-state.ts'

/** Kinds whose changes provide nothing that another resource may need. */
const kindsProvidingNothing = new Set([
  'apt-autoremove',
  'apt-hold',
  'apt-lists',
  'apt-repository',
  'assertion',
  'authorized-keys',
  'fetch',
  'firewall',
  'folder-pruned',
  'hostname',
  'nfs-export',
  'permissions',
  'read',
  'reboot',
  'swap',
  'sysctl',
  'wait',
])

export const isWithin = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`)

/** Whether one of two paths contains the other. The id of an archive or of pip's packages is `PATH (NAMES)`. */
function overlap(id: string, path: string): boolean {
  const folder = id.replace(/ \(.*\)$/, '')
  return isWithin(path, folder) || isWithin(folder, path)
}

/** Whether an earlier change may provide a prerequisite. Packages, commands and services may provide anything. */
export function mayProvide(earlier: Ref, needed: Ref): boolean {
  if (needed.kind in obstacles) return mayRemoveObstacle(earlier, needed)
  if (needed.kind === 'path') return ['file', 'directory'].some(kind => mayProvide(earlier, { kind, id: needed.id }))
  const isPath = needed.kind === 'file' || needed.kind === 'directory'
  switch (earlier.kind) {
    case 'directory':
      return needed.kind === 'directory' && isWithin(earlier.id, needed.id)
    case 'file':
      // A link may lead to a folder, and systemd reads a unit from its file or from its template.
      if (isPath) return isWithin(needed.id, earlier.id)
      return [needed.id, needed.id.replace(/@.*\./, '@.')].some(name => earlier.id.includes(`/${name}`))
    case 'archive':
    case 'git':
    case 'pip':
      return isPath ? overlap(earlier.id, needed.id) : needed.kind === 'program' || needed.kind === 'systemd-unit'
    case 'user':
      // A new home has the dotfiles of /etc/skel.
      return needed.kind === 'directory' || needed.id === earlier.id || (isPath && needed.id.includes('/.'))
    case 'group':
      return needed.kind === 'group' && needed.id === earlier.id
    case 'kernel-modules':
      return needed.kind === 'kernel-setting'
    default:
      return !kindsProvidingNothing.has(earlier.kind)
  }
}

function mayRemoveObstacle(earlier: Ref, { kind, id, detail }: MissingPrerequisite): boolean {
  if (kind === 'idle-user') return !['file', 'directory', 'user', 'group', 'authorized-keys'].includes(earlier.kind)
  if (earlier.kind === 'user' || earlier.kind === 'group') return earlier.id === detail
  const kinds = kind === 'trusted-path' ? ['file', 'directory', 'permissions'] : ['mount']
  return earlier.kind === 'command' || (kinds.includes(earlier.kind) && isWithin(id, earlier.id))
}

/** Whether an earlier change may create, alter or remove something at or below `path`. */
export function mayWriteTo(earlier: Ref, path: string): boolean {
  if (earlier.kind === 'file' || earlier.kind === 'directory') return isWithin(earlier.id, path)
  return earlier.kind !== 'systemd-unit' && mayProvide(earlier, { kind: 'file', id: path })
}

/** Whether an earlier change may alter the installed or the available packages. */
export const mayAlterPackages = (earlier: Ref): boolean =>
  earlier.kind.startsWith('apt-') || (earlier.kind !== 'compose' && mayWriteTo(earlier, '/etc/apt'))

/** For `unsure`: names the last earlier change that `matters`. */
export function whyUnpredictable(will: WillChange, matters: (earlier: Ref) => boolean): string | undefined {
  const cause = will.earlier?.().findLast(matters)
  return cause && `${cause.kind} ${cause.id} may change it`
}

const packageOf: Readonly<Record<string, string>> = {
  docker: 'docker.io',
  nft: 'nftables',
  python3: 'python3-venv',
  xz: 'xz-utils',
}

const descriptions: Readonly<Record<string, { readonly name: string; readonly next: (id: string) => string }>> = {
  directory: { name: 'folder', next: id => `directory({ path: '${id}' })` },
  file: { name: 'file', next: id => `the package or resource that creates ${id}` },
  path: { name: 'path', next: id => `the package or resource that creates ${id}` },
  program: { name: 'program', next: id => `aptPackages(['${packageOf[id] ?? id}'])` },
  user: { name: 'user', next: id => `user({ name: '${id}' })` },
  group: { name: 'group', next: id => `group({ name: '${id}' })` },
  'kernel-setting': { name: 'kernel setting', next: id => `the kernel module that provides ${id}` },
  'kernel-module': { name: 'kernel module', next: id => `the package that provides ${id}` },
  'systemd-unit': { name: 'unit', next: id => `the package that provides ${id}` },
}

/**
 * Returns why `subject` cannot reach its desired state: a prerequisite is missing, and no earlier resource may provide
 * it.
 */
export function findMissingPrerequisite(
  subject: string,
  lacks: readonly Ref[] | undefined,
  will: WillChange,
): Failure | undefined {
  // Check for a resource with the same id first: that is the usual case, and fast even with thousands of files.
  const willBeProvided = (one: Ref) => will.change(one) || will.earlier?.().some(other => mayProvide(other, one))
  const needed = lacks?.find(one => !willBeProvided(one))
  const describe = obstacles[needed?.kind ?? '']
  if (needed && describe) return describe(subject, needed)
  const { name, next } = descriptions[needed?.kind ?? ''] ?? {}
  if (!needed || !name || !next) return undefined
  return {
    code: 'prerequisite-missing',
    message: `${subject} needs the ${name} ${needed.id}, which does not exist`,
    next: `Declare ${next(needed.id)} before it.`,
  }
}

/** Parses a probe's lines about missing prerequisites: `! /srv/site` is a folder, `? user web` an account. */
export function parseMissing(output: string, lines: readonly string[]): readonly MissingPrerequisite[] {
  return lines.flatMap(line => {
    const detail = readMark(output, line)
    if (detail === undefined) return []
    const ref = line.startsWith('!') ? { kind: 'directory', id: line.slice(2) } : refOf(line.slice(2))
    return detail === '' ? ref : { ...ref, detail }
  })
}

const refOf = (key: string): Ref => ({ kind: key.slice(0, key.indexOf(' ')), id: key.slice(key.indexOf(' ') + 1) })

/** Returns the probe keys for the accounts in `owner` (`user:group`), e.g. `user www-data`. Skips numeric IDs. */
export function accountsOf(owner: string): readonly string[] {
  const [user, group] = owner.split(':')
  return [`user ${user}`, `group ${group}`].filter(key => !/ (\d+|root)$/.test(key))
}

/**
 * Prints `? KEY` for each of `user NAME`, `group NAME`, `program NAME` and `file PATH` that the host does not have.
 * Accounts of directory services count, too. `writable PATH` and `trusted-path PATH` check for `obstacles`.
 */
export const prerequisitesScript = (keys: readonly string[]): string => keys.map(checkScript).join('\n')

function checkScript(key: string): string {
  const { kind, id } = refOf(key)
  if (kind in obstacles) return sh`path=${id}; ${raw(kind === 'writable' ? readOnlyScript : untrustedLinkScript)}`
  // For a missing group, report the primary group of the user with that name.
  const detail = kind === 'group' ? sh`"$(id -gn -- ${id} 2>/dev/null)"` : "''"
  return sh`${raw(existenceTest({ kind, id }))} || printf '? %s\t%s\n' ${key} ${raw(detail)}`
}

function existenceTest({ kind, id }: Ref): string {
  if (kind === 'program') return sh`command -v ${id} >/dev/null`
  if (kind === 'file') return sh`[ -f ${id} ]`
  return sh`getent ${kind === 'user' ? 'passwd' : 'group'} ${id} >/dev/null; [ $? != 2 ]`
}

/** Extends a probe to report which of these prerequisites are missing. The probe must not be a merged one. */
export const withPrerequisites = <S extends Json>(probe: HostProbe<S>, keys: readonly string[]): HostProbe<S> => ({
  ...probe,
  script: own => `${prerequisitesScript(keys)}\n${probe.script(own)}`,
  parse: output => {
    const [missing = ''] = /^(\? .*\n?)*/.exec(output) ?? []
    const result = probe.parse(output.slice(missing.length))
    const lacks = parseMissing(
      missing,
      keys.map(key => `? ${key}`),
    )
    return lacks.length > 0 ? { ...result, lacks } : result
  },
})
