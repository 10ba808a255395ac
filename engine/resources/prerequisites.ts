import type { Failure } from '../report/events.ts'
import type { Ref, WillChange } from '../resource/resource.ts'
import { sh } from '../shell/sh.ts'

/** Kinds whose changes provide nothing that another resource may need. */
const bringNothing = new Set([
  'apt-hold',
  'apt-repository',
  'assertion',
  'hostname',
  'nfs-export',
  'swap',
  'sysctl',
  'wait',
])

const isWithin = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`)

/** Packages, commands and services may provide anything; it is not known beforehand. */
export function mayBring(earlier: Ref, thing: Ref): boolean {
  switch (earlier.kind) {
    case 'directory':
      return thing.kind === 'directory' && isWithin(earlier.id, thing.id)
    case 'file':
      // A link may lead to a folder, and systemd reads units from files.
      return thing.kind === 'directory' ? isWithin(thing.id, earlier.id) : earlier.id.includes(`/${thing.id}`)
    case 'user':
      return thing.kind === 'directory' || thing.id === earlier.id
    case 'group':
      return thing.kind === 'group' && thing.id === earlier.id
    case 'kernel-modules':
      return thing.kind === 'kernel-setting'
    default:
      return !bringNothing.has(earlier.kind)
  }
}

const words: Readonly<Record<string, { readonly name: string; readonly next: (id: string) => string }>> = {
  directory: { name: 'folder', next: id => `directory({ path: '${id}' })` },
  user: { name: 'user', next: id => `user({ name: '${id}' })` },
  group: { name: 'group', next: id => `group({ name: '${id}' })` },
  'kernel-setting': { name: 'kernel setting', next: id => `the kernel module that has ${id}` },
  'kernel-module': { name: 'kernel module', next: id => `the package that has ${id}` },
  'systemd-unit': { name: 'unit', next: id => `the package that has ${id}` },
}

/**
 * Returns why `subject` cannot reach its desired state: a prerequisite is missing, and no earlier resource may provide
 * it.
 */
export function prerequisiteMissing(
  subject: string,
  lacks: readonly Ref[] | undefined,
  will: WillChange,
): Failure | undefined {
  const earlier = will.earlier?.() ?? []
  const thing = lacks?.find(one => !earlier.some(other => mayBring(other, one)))
  const { name, next } = words[thing?.kind ?? ''] ?? {}
  if (!thing || !name || !next) return undefined
  return {
    code: 'prerequisite-missing',
    message: `${subject} needs the ${name} ${thing.id}, which does not exist`,
    next: `Declare ${next(thing.id)} before it.`,
  }
}

/** Converts a probe's lines about missing things: `! /srv/site` is a folder, `? user web` an account. */
export function lackedBy(output: string, lines: readonly string[]): readonly Ref[] {
  const printed = new Set(output.split('\n'))
  return lines.flatMap(line => {
    const [mark, kind = '', id = ''] = line.split(' ')
    if (!printed.has(line)) return []
    return mark === '!' ? { kind: 'directory', id: line.slice(2) } : { kind, id }
  })
}

/** Returns the probe keys for the accounts in `owner`, a pair: `user www-data`. Numbers need no account. */
export function accountsOf(owner: string): readonly string[] {
  const [user, group] = owner.split(':')
  return [`user ${user}`, `group ${group}`].filter(key => !/ (\d+|root)$/.test(key))
}

/** Prints `? user www-data` for each account that the host does not have; directory services count, too. */
export const accountsScript = (keys: readonly string[]): string =>
  keys
    .map(key => {
      const [kind, name = ''] = key.split(' ')
      return sh`getent ${kind === 'user' ? 'passwd' : 'group'} ${name} >/dev/null; [ $? != 2 ] || echo ${`? ${key}`}`
    })
    .join('\n')
