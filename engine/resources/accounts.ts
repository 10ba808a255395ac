import type { Failure, Json } from '../report/events.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type Absent, absent, type Present, present, type Resource } from '../resource/resource.ts'
import { asUser } from '../shell/as-user.ts'
import type { Secret } from '../shell/secret.ts'
import { raw, sh } from '../shell/sh.ts'
import { compare, type DesiredState, removal } from './content.ts'
import { checkName, checkPath } from './names.ts'
import type { MissingPrerequisite } from './obstacles.ts'
import { hashedPassword, type Password, plainPassword } from './password.ts'
import { heading, section } from './path-state.ts'
import { findMissingPrerequisite, parseMissing, prerequisitesScript } from './prerequisites.ts'

export type UserState = {
  readonly uid: number
  /** Name of the primary group, or its number if no group has it. */
  readonly group: string
  readonly home: string
  readonly shell: string
  /** Names of the supplementary groups, sorted. */
  readonly groups: readonly string[]
  readonly comment?: string
  /** Whether the user has the declared password. Unset if none is declared. */
  readonly hasPassword?: boolean
}
export type GroupState = { readonly gid: number }

/** As useradd(8) accepts them: `Debian-snmp`, `_apt`, `ana@example.org`, and Samba's `pc1$`. A number would be an ID. */
export const checkAccount = (name: string): string => checkName('account name', name, /^(?!\d+$)\w[\w.@-]{0,31}\$?$/)

/**
 * Reads the host's own accounts from its files: directory services are slow, and these resources must not change them.
 */
const accounts = <S extends UserState | GroupState>(
  parse: HostProbe<S>['parse'],
  keys: readonly string[] = [],
): HostProbe<S> => ({
  of: 'host',
  merge: 'accounts',
  keys,
  script: needed =>
    [
      ...[heading('passwd'), sh`cat /etc/passwd || exit`, heading('group'), sh`cat /etc/group || exit`],
      ...[heading('missing'), prerequisitesScript(needed.filter(key => key.startsWith('group '))), ':'],
      ...needed.filter(key => key.startsWith('password ')).map(storedHashScript),
      ...(needed.includes('processes') ? [heading('processes'), processesScript] : []),
    ].join('\n'),
  parse,
})

const storedHashScript = (key: string): string =>
  `${heading(key)}; ${sh`sed -n ${`s/^${key.slice('password '.length).replace(/[.$]/g, '[$&]')}:\\([^:]*\\):.*/\\1/p`} /etc/shadow || exit`}`

/** Like usermod and userdel, it ignores processes with another root directory, such as those of containers. */
const processesScript = sh`set --; for process in /proc/[0-9]*; do [ ! "$process/root" -ef / ] || set -- "$@" "$process/status"; done
grep -sE '^(Name|Uid):' "$@" /dev/null; :`

/** Reports a process that runs as the user, which blocks usermod and userdel. */
function findProcess(output: string, name: string, uid: string): readonly MissingPrerequisite[] {
  const processes = section(output, 'processes').matchAll(
    /^\/proc\/(\d+)\/status:Name:\t(.*)\n.*:Uid:\t(\d+\t\d+\t\d+)/gm,
  )
  const [, pid, program] = [...processes].find(([, , , uids]) => uids?.split('\t').includes(uid)) ?? []
  return pid ? [{ kind: 'idle-user', id: name, detail: `process ${pid} (${program})` }] : []
}

interface Entry {
  readonly name: string
  readonly fields: readonly string[]
}

function entries(output: string, name: 'passwd' | 'group'): readonly Entry[] {
  const lines = section(output, name).split('\n').filter(Boolean)
  if (lines.length === 0) throw new Error(`/etc/${name} is empty`)
  return lines.map(line => line.split(':')).map(([first = '', ...fields]) => ({ name: first, fields }))
}

/** Reports a declared uid or gid that already belongs to another account. */
function findIdClash(
  accounts: readonly Entry[],
  name: string,
  label: string,
  id: number | undefined,
): readonly MissingPrerequisite[] {
  const holders = accounts.filter(({ fields }) => fields[1] === String(id)).map(entry => entry.name)
  return holders.includes(name) ? [] : holders.map(detail => ({ kind: 'free-id', id: `${label} ${id}`, detail }))
}

const groupProbe = (
  name: string,
  findObstacles: (output: string, gid?: string) => readonly MissingPrerequisite[],
): HostProbe<GroupState> =>
  accounts(output => {
    const gid = entries(output, 'group').find(entry => entry.name === name)?.fields[1]
    const lacks = findObstacles(output, gid)
    return { ...(gid === undefined ? absent : present({ gid: Number(gid) })), ...(lacks.length > 0 && { lacks }) }
  })

interface UserProbeOptions {
  /** Groups that the host must have. */
  readonly needed?: readonly string[]
  readonly password?: Password | undefined
  readonly uid?: number | undefined
  /** Whether the change from this state needs a user without processes. */
  readonly needsIdle?: ((state: UserState) => boolean) | undefined
}

/** The members of these groups can become root, or read its password hash. */
const findPrivilegedGroup = (name: string): Failure | undefined =>
  ['admin', 'disk', 'docker', 'lxd', 'shadow', 'sudo', 'wheel'].includes(name)
    ? {
        code: 'account-conflict',
        message: `The new user ${name} would get the rights of root through the existing group ${name}`,
        next: `Declare another group, such as group: 'users'. If you want those rights, declare group: '${name}'.`,
      }
    : undefined

/** For a missing user, the probe also reports `namesakeGid`: the gid of an existing group with the user's name. */
const userProbe = (name: string, options: UserProbeOptions): HostProbe<UserState> => {
  const { needed = [], password, uid: declaredUid, needsIdle } = options
  const keys = needed.map(group => `group ${group}`)
  const parse: HostProbe<UserState>['parse'] = output => {
    const found = entries(output, 'passwd').find(entry => entry.name === name)
    const groups = entries(output, 'group')
    const lacks = parseMissing(
      section(output, 'missing'),
      keys.map(key => `? ${key}`),
    ).concat(findIdClash(entries(output, 'passwd'), name, 'uid', declaredUid))
    const missing = lacks.length > 0 && { lacks }
    const namesakeGid = groups.find(entry => entry.name === name)?.fields[1]
    if (!found) return { ...absent, ...missing, ...(namesakeGid && { namesakeGid }) }
    const [, uid = '', gid = '', comment, home = '', shell = ''] = found.fields
    const group = groups.find(entry => entry.fields[1] === gid)?.name ?? gid
    const supplementary = groups.filter(entry => entry.fields[2]?.split(',').includes(name)).map(entry => entry.name)
    const state = { uid: Number(uid), group, home, shell, groups: supplementary.sort(), ...(comment && { comment }) }
    const login = password && { hasPassword: password.matches(section(output, `password ${name}`)) }
    const busy = needsIdle?.(state) ? findProcess(output, name, uid) : []
    return { ...present({ ...state, ...login }), ...missing, ...(busy.length > 0 && { lacks: [...lacks, ...busy] }) }
  }
  return accounts(parse, [...keys, ...(password ? [`password ${name}`] : []), ...(needsIdle ? ['processes'] : [])])
}

export interface GroupOptions {
  readonly name: string
  /** By default chosen by the host. */
  readonly gid?: number
  /** Use an ID from the host's range for system accounts. */
  readonly system?: boolean
}

/** A group of accounts. */
export function group({ name, gid, system = false }: GroupOptions): Resource<GroupState> {
  checkAccount(name)
  const gidArgs = gid === undefined ? [] : ['--gid', gid]
  return {
    kind: 'group',
    id: name,
    probe: groupProbe(name, output => findIdClash(entries(output, 'group'), name, 'gid', gid)),
    refuse: (current, will) => findMissingPrerequisite(`group ${name}`, current.lacks, will),
    warnings: (current, changes) =>
      current.is === 'present' && changes.length > 0
        ? [`The files of the group ${name} keep the gid ${current.state.gid}. Change their group with permissions().`]
        : [],
    diff: current => {
      if (current.is === 'absent') return compare({ gid: gid ?? 'chosen by the host' }, {})
      return gid === undefined ? [] : compare({ gid }, current.state)
    },
    apply: async (on, current) => {
      const script =
        current.is === 'absent'
          ? sh`groupadd ${gidArgs} ${system ? ['--system'] : []} -- ${name}`
          : sh`groupmod ${gidArgs} -- ${name}`
      await on.run(script, { what: `${current.is === 'absent' ? 'add' : 'change'} group ${name}` })
    },
  }
}

/** Removes a group. */
export function groupAbsent(name: string): Resource<GroupState> {
  return {
    kind: 'group',
    id: checkAccount(name),
    probe: groupProbe(name, (output, gid) =>
      entries(output, 'passwd')
        .filter(({ fields }) => fields[2] === gid)
        .map(user => ({ kind: 'unused-group', id: name, detail: user.name })),
    ),
    refuse: (current, will) => findMissingPrerequisite(`group ${name}`, current.lacks, will),
    diff: current => (current.is === 'present' ? removal() : []),
    apply: async on => {
      await on.run(sh`groupdel -- ${name}`, { what: `remove group ${name}` })
    },
  }
}

/** UID_MIN and GID_MIN of login.defs(5). */
const firstUserId = 1000

export interface UserOptions {
  readonly name: string
  readonly uid?: number
  /** Name of the primary group, which must exist; default: the one with the user's name, created if it is missing. */
  readonly group?: string
  /**
   * Default `/home/NAME`. Created, unless it is a system user. After a change, files stay in the old home, and a home
   * that is created gets a copy of the authorized keys.
   */
  readonly home?: string
  /** Default `/usr/sbin/nologin` for a system user, else `/bin/sh`. */
  readonly shell?: string
  /** Supplementary groups, which must exist; the user's other memberships are kept. */
  readonly groups?: readonly string[]
  /** The full name or a description. */
  readonly comment?: string
  /** Stored as a bcrypt hash; the password itself does not reach the host. */
  readonly password?: Secret
  /** Instead of `password`: a hash as in /etc/shadow, or `!` to allow no password. */
  readonly passwordHash?: Secret | string
  /** Use an ID from the host's range for system accounts, and create no home. */
  readonly system?: boolean
}

/**
 * A user account; without a password, it can log in only with a key. Settings that are not given stay as they are.
 * Its uid and home cannot change while it has processes.
 */
export function user(options: UserOptions): Resource<UserState> {
  const { name, uid, group, home, shell, comment, groups = [], system = false } = options
  if (comment !== undefined) checkName('comment without a colon', comment, /^[^:\n]+$/)
  const password = passwordOf(options)
  for (const account of [name, ...groups, ...(group ? [group] : [])]) checkAccount(account)
  for (const path of [home, shell]) if (path !== undefined) checkPath(path)
  // useradd creates the user's own group, but cannot name it as a supplementary one.
  const otherGroups = groups.filter(one => one !== name || group !== undefined)
  const declared: Record<string, Json> = {}
  for (const [attribute, value] of Object.entries({ uid, group, home, shell, comment }))
    if (value !== undefined) declared[attribute] = value
  const changes = (current: Present<UserState> | Absent) => {
    if (current.is === 'absent')
      return compare(
        {
          uid: 'chosen by the host',
          ...('namesakeGid' in current && { group: name }),
          ...declared,
          ...(groups.length > 0 && { groups }),
        } as DesiredState,
        {},
      )
    const missing = groups.filter(group => !current.state.groups.includes(group))
    const desiredGroups = missing.length > 0 ? { groups: [...current.state.groups, ...missing].sort() } : {}
    return compare({ ...declared, ...desiredGroups }, current.state)
  }
  const newPassword = (current: Present<UserState> | Absent) =>
    current.is === 'present' && current.state.hasPassword ? undefined : password
  return {
    kind: 'user',
    id: name,
    probe: userProbe(name, {
      needed: [...(group === undefined ? [] : [group]), ...otherGroups],
      password,
      uid,
      needsIdle:
        (uid ?? home) === undefined ? undefined : state => differs(uid, state.uid) || differs(home, state.home),
    }),
    warnings: current => {
      if (current.is === 'present') return changeWarnings(options, current.state)
      return !system && group === undefined && 'namesakeGid' in current && Number(current.namesakeGid) < firstUserId
        ? [`The user ${name} gets the rights of the system group ${name}. To avoid that, declare another group.`]
        : []
    },
    diff: current => {
      const after = newPassword(current)?.digest()
      const before = current.is === 'present' ? 'different' : null
      return [...changes(current), ...(after ? [{ attribute: 'password', before, after }] : [])]
    },
    refuse: (current, will) =>
      (group === undefined && 'namesakeGid' in current ? findPrivilegedGroup(name) : undefined) ??
      findMissingPrerequisite(`user ${name}`, current.lacks, will),
    apply: async (on, current) => {
      const settings = flags({ '--uid': uid, '--gid': group, '--home': home, '--shell': shell, '--comment': comment })
      const creationArgs = () => [
        ...(shell === undefined ? ['--shell', system ? '/usr/sbin/nologin' : '/bin/sh'] : []),
        ...(system ? ['--system'] : ['--create-home']),
        ...(group !== undefined ? [] : 'namesakeGid' in current ? ['--gid', name] : ['--user-group']),
        ...(otherGroups.length > 0 ? ['--groups', otherGroups.join(',')] : []),
      ]
      const joinOwnGroup = otherGroups.length < groups.length ? sh`; usermod --append --groups ${name} -- ${name}` : ''
      const script =
        current.is === 'absent'
          ? sh`useradd ${settings} ${creationArgs()} -- ${name}` + joinOwnGroup
          : modifyScript(options, current.state)
      if (changes(current).length > 0)
        await on.run(script, { what: `${current.is === 'absent' ? 'add' : 'change'} user ${name}` })
      const hash = newPassword(current)?.hash().reveal()
      if (hash)
        await on.run('chpasswd --encrypted', { what: `set the password of ${name}`, stdin: `${name}:${hash}\n` })
    },
  }
}

const differs = <T>(declared: T | undefined, found: T): declared is T => declared !== undefined && declared !== found

const shouldCreateHome = ({ system }: UserOptions, { uid }: UserState): boolean => !system && uid >= firstUserId

/** Passes only the flags that differ: some versions of usermod reject even an unchanged value for a busy user. */
function modifyScript(options: UserOptions, found: UserState): string {
  const { name, home, groups = [] } = options
  const changed = (key: 'uid' | 'group' | 'home' | 'shell' | 'comment') =>
    options[key] === found[key] ? undefined : options[key]
  const settings = flags({
    '--uid': changed('uid'),
    '--gid': changed('group'),
    '--home': changed('home'),
    '--shell': changed('shell'),
    '--comment': changed('comment'),
  })
  const groupArgs = groups.length > 0 ? ['--append', '--groups', groups.join(',')] : []
  const usermod = sh`usermod ${settings} ${groupArgs} -- ${name}`
  return differs(home, found.home) && shouldCreateHome(options, found)
    ? `${newHomeScript(name, home, found.home)}\n${usermod}`
    : usermod
}

/** The keys are copied as the user: as root, a symlink that the user has planted could expose any file. */
function newHomeScript(name: string, home: string, old: string): string {
  const copyKeys = sh`[ -r .ssh/authorized_keys ] || exit 0
umask 077; mkdir ${`${home}/.ssh`}; cp .ssh/authorized_keys ${`${home}/.ssh/`}`
  return sh`if [ ! -e ${home} ]; then
  (umask 022; mkdir -p -m "$(stat -Lc %a -- ${old} 2>/dev/null || echo 700)" -- ${home})
  chown -h -- ${`${name}:`} ${home}
  ${raw(asUser(name, copyKeys))}
fi`
}

/** Warns of the side effects of usermod, and of files that it does not update. */
function changeWarnings(options: UserOptions, found: UserState): readonly string[] {
  const { name, uid, group, home } = options
  const ids = [
    ...(differs(uid, found.uid) ? [`uid ${found.uid}`] : []),
    ...(differs(group, found.group) ? [`group ${found.group}`] : []),
  ].join(' and ')
  const newHome = shouldCreateHome(options, found) ? 'is created, with a copy of the authorized keys' : 'is not created'
  return [
    ...(ids ? [`Files in the home of ${name} get the new owner; those elsewhere keep the ${ids}.`] : []),
    ...(differs(home, found.home)
      ? [`The files of ${name} stay in ${found.home}. If ${home} is missing, it ${newHome}.`]
      : []),
  ]
}

function passwordOf({ password, passwordHash }: UserOptions): Password | undefined {
  if (passwordHash === undefined) return password === undefined ? undefined : plainPassword(password)
  if (password !== undefined) throw new TypeError('give a user either password or passwordHash')
  return hashedPassword(passwordHash)
}

const flags = (values: Readonly<Record<string, string | number | undefined>>): readonly (string | number)[] =>
  Object.entries(values).flatMap(([flag, value]) => (value === undefined ? [] : [flag, value]))

export interface UserAbsentOptions {
  /** Also removes the user's home directory and mail spool. */
  readonly removeHome?: boolean
}

// The first overload lets it be passed to `map`.
/** Removes a user who has no processes. By default its files stay, including its home. */
export function userAbsent(name: string): Resource<UserState>
export function userAbsent(name: string, options?: UserAbsentOptions): Resource<UserState>
export function userAbsent(name: string, { removeHome = false }: UserAbsentOptions = {}): Resource<UserState> {
  return {
    kind: 'user',
    id: checkAccount(name),
    probe: userProbe(name, { needsIdle: () => true }),
    refuse: (current, will) => findMissingPrerequisite(`user ${name}`, current.lacks, will),
    wish: { removeHome },
    diff: current => {
      if (current.is === 'absent') return []
      const loses = [{ what: `the home of ${name}`, consent: 'given' }] as const
      return [
        ...removal(),
        ...(removeHome ? [{ attribute: 'home', before: current.state.home, after: null, loses }] : []),
      ]
    },
    apply: async on => {
      await on.run(sh`userdel ${removeHome ? ['--remove'] : []} -- ${name}`, { what: `remove user ${name}` })
    },
  }
}
