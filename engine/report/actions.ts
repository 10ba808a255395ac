// Words a resource's changes as what is done: `installed nginx 1.22`, `stopped the host`. Events keep their attributes.
import { describeChanges, formatShort, isLate } from './changes.ts'
import type { Change, ResourceEnd } from './events.ts'
import { clip, gibibytes, oneLine } from './text.ts'

const pastTense = {
  add: 'added',
  build: 'built',
  check: 'checked',
  close: 'closed',
  configure: 'configured',
  create: 'created',
  delete: 'deleted',
  disable: 'disabled',
  enable: 'enabled',
  fetch: 'fetched',
  grow: 'grew',
  hold: 'held',
  install: 'installed',
  issue: 'issued',
  mount: 'mounted',
  open: 'opened',
  'power off': 'powered off',
  prepare: 'prepared',
  prune: 'pruned',
  pull: 'pulled',
  push: 'pushed',
  reboot: 'rebooted',
  refresh: 'refreshed',
  release: 'released',
  remove: 'removed',
  repair: 'repaired',
  'restart or reload': 'restarted or reloaded',
  restore: 'restored',
  'revert to': 'reverted to',
  run: 'ran',
  save: 'saved',
  set: 'set',
  start: 'started',
  stop: 'stopped',
  unpack: 'unpacked',
  update: 'updated',
  upgrade: 'upgraded',
  'wait for': 'waited for',
} as const
type Verb = keyof typeof pastTense

interface Action {
  readonly verbs: readonly Verb[]
  /** `%s` stands for the resource's id. */
  readonly object: string
  /** The changes that the verbs do not tell. */
  readonly rest: readonly Change[]
}

/** Undefined if the wording does not fit these changes. */
type Wording = (changes: readonly Change[]) => Action | undefined
type Test = (change: Change) => boolean

export const appears: Test = ({ before }) => before === null
export const disappears: Test = ({ attribute, after }) =>
  after === null || (attribute === 'state' && after === 'absent')
export const becomes =
  (attribute: string, value: Change['after']): Test =>
  change =>
    change.attribute === attribute && change.after === value
export const named =
  (...attributes: readonly string[]): Test =>
  ({ attribute }) =>
    attributes.includes(attribute)
export const any: Test = () => true

export const firstOf =
  (...wordings: readonly Wording[]): Wording =>
  changes =>
    wordings.map(wording => wording(changes)).find(Boolean)

/** Always fits. The verb tells the changes that pass `implied`. */
export const always =
  (verb: Verb, object: string, implied: Test = () => false): Wording =>
  changes => ({ verbs: [verb], object, rest: changes.filter(change => !implied(change)) })

/** Fits if any change passes a test. */
export const when =
  (tests: Partial<Record<Verb, Test>>, object: string): Wording =>
  changes => {
    const passed = (Object.entries(tests) as [Verb, Test][]).filter(([, test]) => changes.some(test))
    const rest = changes.filter(change => !passed.some(([, test]) => test(change)))
    return passed.length > 0 ? { verbs: passed.map(([verb]) => verb), object, rest } : undefined
  }

/** For attributes that are the names of things, such as packages. Fits if all changes pass the test. */
export const each =
  (verb: Verb, test: Test, noun = ''): Wording =>
  changes => {
    if (!changes.every(test)) return undefined
    const names = changes.map(({ attribute, after }) =>
      typeof after === 'string' && /^\d/.test(after) ? `${attribute} ${after}` : attribute,
    )
    return { verbs: [verb], object: `${noun} ${names.join(', ')}`.trim(), rest: [] }
  }

/** Something that is created, updated or removed. While it exists, it has one of the `essential` attributes. */
export const thing =
  (object: string, ...essential: readonly string[]): Wording =>
  changes => {
    const existence = changes.filter(named('state', ...essential))
    if (existence.some(disappears))
      return { verbs: ['remove'], object, rest: changes.filter(change => !named('state', 'fingerprint')(change)) }
    if (existence.length === 0 || !changes.every(appears)) return { verbs: ['update'], object, rest: changes }
    return { verbs: ['create'], object, rest: changes.filter(change => !becomes('type', 'directory')(change)) }
  }

const starts: Test = change => becomes('running', true)(change) || becomes('state', 'running')(change)
const stops: Test = change => becomes('running', false)(change) || becomes('state', 'stopped')(change)
const ends: Test = change => named('state', 'running')(change) && disappears(change)

/** The changes do not say whether that is a restart or a reload. */
const refreshed =
  (object: string): Wording =>
  changes => {
    const stale = changes.find(named('has read'))
    const reason = stale && `, which had read ${clip(String(stale.before), 80)}`
    return reason ? always('restart or reload', object + reason, named('has read'))(changes) : undefined
  }

/** If a command has begun before, `done` holds its state, which is the only reason for running it. */
const command: Wording = changes => {
  const state = changes.find(named('done'))?.before
  const reason = typeof state === 'string' ? `, which an earlier run left ${state}` : ''
  return always('run', `command %s${reason}`, named('done'))(changes)
}

export const runnable = (object: string): Wording =>
  firstOf(
    when(
      {
        create: change => named('state', 'file')(change) && appears(change),
        enable: becomes('enabled', true),
        disable: becomes('enabled', false),
        start: starts,
        stop: stops,
        remove: ends,
      },
      object,
    ),
    refreshed(object),
    always('update', object),
  )

const removable = (verb: Verb, object: string, implied?: Test): Wording =>
  firstOf(when({ remove: becomes('state', 'absent') }, object), always(verb, object, implied))

const packages = (noun: string): Wording =>
  firstOf(each('install', appears, noun), each('remove', disappears, noun), always('update', `${noun} packages`.trim()))

/** By kind. A kind that is not listed, such as a user's own, is shown with its attributes. */
export type Wordings = Readonly<Record<string, Wording>>

const catalogue: Wordings = {
  'apt-autoremove': packages(''),
  'apt-hold': firstOf(
    each('hold', ({ after }) => after === true, 'the version of'),
    each('release', any, 'the hold on'),
  ),
  'apt-lists': always('refresh', "apt's package lists", any),
  'apt-packages': packages(''),
  'apt-repository': thing('apt repository %s', 'source'),
  'apt-upgrade': always('upgrade', 'packages'),
  archive: removable('unpack', 'archive %s'),
  assertion: firstOf(
    changes => (changes.some(named('clock')) ? always('set', 'the clock')(changes) : undefined),
    always('check', 'that %s', named('holds')),
  ),
  'authorized-keys': always('update', 'authorized keys %s'),
  command,
  compose: runnable('Compose project %s'),
  directory: thing('directory %s', 'type'),
  fetch: always('fetch', '%s', any),
  file: thing('file %s', 'content', 'type', 'target'),
  'file-set': always('update', 'files of %s'),
  firewall: removable('configure', 'firewall %s'),
  'folder-pruned': always('prune', '%s'),
  git: thing('git checkout %s', 'commit'),
  group: thing('group %s', 'gid'),
  'host-names': always('update', 'host names %s'),
  hostname: always('set', 'the hostname'),
  'kernel-modules': removable('configure', 'kernel modules %s'),
  local: always('run', 'local %s', named('done')),
  mount: firstOf(when({ mount: starts }, '%s'), removable('update', 'mount %s')),
  'nfs-export': removable('configure', 'NFS export %s'),
  'operator-file': thing('%s', 'content'),
  permissions: always('set', 'permissions of %s'),
  pip: firstOf(
    each('install', appears, 'with pip'),
    each('remove', disappears, 'with pip'),
    always('update', 'pip %s'),
  ),
  reboot: always('reboot', '%s'),
  resolver: always('configure', 'the DNS resolver'),
  swap: always('disable', 'swap', any),
  sysctl: removable('set', 'sysctl %s'),
  'systemd-unit': runnable('%s'),
  tools: changes => ({ verbs: ['install'], object: changes.map(({ after }) => after).join(', '), rest: [] }),
  user: thing('user %s', 'uid', 'home'),
  wait: always('wait for', '%s', any),
}

/** Returns `created file /etc/motd` and `mode 0644`; in a plan, `create file /etc/motd`. */
export function describeAction(
  { kind, id, outcome, changes }: Pick<ResourceEnd, 'kind' | 'id' | 'outcome' | 'changes'>,
  arrow: string,
  more: Wordings = {},
): { readonly text: string; readonly details: readonly string[] } | undefined {
  const wording = [catalogue, more].find(wordings => Object.hasOwn(wordings, kind))?.[kind]
  // Deletions have lines of their own, so a pruning has no other change.
  const action = changes.length > 0 || kind.endsWith('-pruned') ? wording?.(changes) : undefined
  if (!action) return undefined
  const verbs = action.verbs.map(verb => (outcome === 'changed' ? pastTense[verb] : verb))
  const listed = verbs.join(', ').replace(/, (?=[^,]*$)/, ' and ')
  // Only an update needs to say whether an attribute comes or goes.
  const isUpdate = action.verbs.some(verb => ['update', 'configure', 'repair', 'set'].includes(verb))
  const isWhole = (change: Change): boolean =>
    appears(change) ? !isUpdate : disappears(change) && action.verbs.some(verb => ['remove', 'delete'].includes(verb))
  const details = action.rest
    .map(inGibibytes)
    .flatMap(change => (isWhole(change) ? describeProperty(change) : describeChanges([change], outcome, arrow)))
  return { text: oneLine(`${listed} ${action.object.replace('%s', () => id)}`), details }
}

/** `mode 0644`, of something that is created or removed. A hash, or a value that is not known yet, would not help. */
function describeProperty({ attribute, before, after }: Change): readonly string[] {
  const value = before ?? after
  const text = isLate(value) ? undefined : formatShort(value)
  return text === undefined ? [] : [`${attribute} ${text}`]
}

function inGibibytes(change: Change): Change {
  if (change.attribute !== 'bytes') return change
  const format = <T>(value: T): T | string => (typeof value === 'number' ? gibibytes(value) : value)
  return { attribute: 'size', before: format(change.before), after: format(change.after) }
}
