import { Late } from '../resource/late.ts'
import { type Purpose, withPipefail } from '../shell/pipefail.ts'
import { Secret } from '../shell/secret.ts'
import { didYouMean } from '../suggest.ts'
import { withCallSite } from './call-site.ts'
import type { FirewallRule } from './firewall-rules.ts'
import { fromUser } from './host-defaults.ts'
import { refuseIgnoredOptions } from './ignored-options.ts'
import * as functions from './index.ts'
import type { Edit } from './text-edits.ts'

type Functions = typeof functions
type Name = { [N in keyof Functions]: Functions[N] extends (...args: never) => unknown ? N : never }[keyof Functions]
type KeysOf<T> = T extends unknown ? keyof T : never
/** The option names in argument number `At` of a function. */
type Options<N extends Name, At extends number> = KeysOf<NonNullable<Parameters<Functions[N]>[At]>>

/**
 * Result of `typeof`; `list` for an array, `any` for values that may also be late, secret or bytes. A function checks
 * each item of a list.
 */
type Kind =
  | 'string'
  | 'number'
  | 'boolean'
  | 'string|number'
  | 'RegExp'
  | 'string|RegExp'
  | 'list'
  | 'any'
  | ((item: unknown) => void)
interface Spec {
  readonly argumentIndex: number
  readonly options: Readonly<Record<string, Kind>>
  /** Required options for which the function itself has no clear error. */
  readonly required: readonly string[]
}

/**
 * The options that are scripts, and what each is for. The function of an `action` applies the rule for pipes itself,
 * because it also keeps the text as the user wrote it.
 */
export const scriptOptions: { readonly [N in Name]?: Readonly<Record<string, Purpose>> } = {
  assertion: { script: 'value' },
  command: { run: 'action', done: 'condition', get: 'value' },
  cronJob: { run: 'action' },
  editFile: { validate: 'condition' },
  file: { validate: 'condition' },
  read: { script: 'value' },
  readFrom: { script: 'value' },
  systemdUnit: { validate: 'condition' },
  waitFor: { script: 'condition' },
}

/** The type requires every option of the function, so that a new one cannot be forgotten here. */
const spec = <N extends Name, At extends number>(
  _: N,
  argumentIndex: At,
  options: Record<Options<N, At>, Kind>,
  required: readonly string[] = [],
): Spec => ({ argumentIndex, options, required })

const refs = 'list'
const writeOptions = { follow: 'boolean', inPlace: 'boolean', showDiff: 'boolean' } as const
const checks: { readonly [N in Name]?: Spec } = {
  aptPackages: spec('aptPackages', 1, {
    starts: 'list',
    alters: refs,
    id: 'string',
    release: 'string',
    downgrade: 'boolean',
    startServices: 'boolean',
  }),
  aptPackagesAbsent: spec('aptPackagesAbsent', 1, { id: 'string', purge: 'boolean' }),
  aptRepository: spec('aptRepository', 0, {
    name: 'string',
    uri: 'any',
    suite: 'any',
    components: 'list',
    key: 'any',
    pin: 'any',
  }),
  aptUpgrade: spec('aptUpgrade', 0, { only: 'list', maxAgeHours: 'number' }),
  archive: spec('archive', 0, {
    url: 'any',
    sha256: 'string',
    path: 'string',
    strip: 'number',
    only: 'list',
    exclude: 'list',
    owner: 'string|number',
    name: 'string',
  }),
  archiveAbsent: spec('archiveAbsent', 1, { name: 'string' }),
  around: spec('around', 1, { on: 'any', before: 'list', afterwards: 'list' }, ['on', 'before', 'afterwards']),
  assertion: spec('assertion', 0, { id: 'string', script: 'string', expect: 'any', next: 'string', after: refs }),
  attempt: spec('attempt', 1, { rescue: 'list' }),
  authorizedKeys: spec('authorizedKeys', 0, { user: 'string', keys: 'list', exclusive: 'boolean' }, ['user', 'keys']),
  authorizedKeysAbsent: spec('authorizedKeysAbsent', 0, { user: 'string', keys: 'list' }, ['user', 'keys']),
  command: spec('command', 0, {
    user: 'string',
    cwd: 'string',
    env: 'any',
    stdin: 'any',
    alters: refs,
    id: 'string',
    run: 'string',
    timeoutSeconds: 'number',
    after: refs,
    creates: 'string',
    done: 'string',
    reason: 'string',
    get: 'string',
    want: 'any',
    always: 'boolean',
    freshAfter: refs,
  }),
  composeProject: spec('composeProject', 0, {
    name: 'string',
    file: 'string',
    freshAfter: refs,
    jobs: 'list',
    timeoutSeconds: 'number',
  }),
  copy: spec('copy', 0, {
    preserve: 'boolean',
    from: 'string',
    path: 'string',
    mode: 'string',
    owner: 'string|number',
    once: 'boolean',
    backup: 'boolean',
    after: refs,
  }),
  cronJob: spec('cronJob', 0, { name: 'string', schedule: 'string', run: 'any', user: 'string', env: 'any' }, [
    'schedule',
    'run',
  ]),
  directory: spec('directory', 0, {
    path: 'string',
    owner: 'string|number',
    mode: 'string',
    preserve: 'boolean',
    follow: 'boolean',
  }),
  directoryAbsent: spec('directoryAbsent', 1, { recursive: 'boolean' }),
  download: spec('download', 0, {
    preserve: 'boolean',
    url: 'any',
    sha256: 'string',
    path: 'string',
    mode: 'string',
    owner: 'string|number',
    backup: 'boolean',
  }),
  editFile: spec(
    'editFile',
    0,
    {
      path: 'string',
      edits: refuseBadEdit,
      create: 'boolean',
      encoding: 'string',
      ...writeOptions,
      mode: 'string',
      owner: 'string|number',
      validate: 'string',
      backup: 'boolean',
      after: refs,
    },
    ['edits'],
  ),
  fetchFile: spec('fetchFile', 0, { from: 'string', into: 'any', name: 'string' }, ['from', 'into']),
  file: spec('file', 0, {
    path: 'string',
    content: 'any',
    preserve: 'boolean',
    ...writeOptions,
    mode: 'string',
    owner: 'string|number',
    validate: 'string',
    once: 'boolean',
    backup: 'boolean',
    after: refs,
  }),
  firewall: spec('firewall', 0, { allow: refuseBadRule, deny: refuseBadRule }, ['allow']),
  folder: spec('folder', 0, {
    preserve: 'boolean',
    follow: 'boolean',
    path: 'string',
    from: 'any',
    owner: 'string|number',
    mode: 'string',
    fileMode: 'string',
    prune: 'boolean',
    keep: 'list',
    exclude: 'list',
  }),
  gitCheckout: spec('gitCheckout', 0, {
    repository: 'string',
    path: 'string',
    ref: 'string',
    user: 'string',
    depth: 'number',
    after: refs,
  }),
  group: spec('group', 0, { name: 'string', gid: 'number', system: 'boolean' }),
  kernelModules: spec('kernelModules', 1, { name: 'string' }),
  mount: spec('mount', 0, { what: 'any', where: 'string', type: 'string', options: 'list' }),
  nfsExport: spec('nfsExport', 0, { path: 'string', to: 'any', options: 'list', others: 'any' }),
  permissions: spec('permissions', 0, {
    path: 'string',
    owner: 'string|number',
    mode: 'string',
    recursive: 'boolean',
    fileMode: 'string',
    after: refs,
  }),
  pipPackages: spec('pipPackages', 1, { venv: 'string', user: 'string', index: 'string' }, ['venv']),
  pipPackagesAbsent: spec('pipPackagesAbsent', 1, { venv: 'string', user: 'string' }, ['venv']),
  read: spec('read', 0, { id: 'string', script: 'string', user: 'string', after: refs, timeoutSeconds: 'number' }),
  readFrom: spec(
    'readFrom',
    1,
    {
      id: 'string',
      script: 'string',
      secret: 'boolean',
      allowEmpty: 'boolean',
      user: 'string',
      after: refs,
      timeoutSeconds: 'number',
    },
    ['id', 'script'],
  ),
  reboot: spec('reboot', 0, { id: 'string', freshAfter: refs, ifRequired: 'boolean', timeoutSeconds: 'number' }),
  symlink: spec('symlink', 0, { path: 'string', target: 'string' }),
  sysctl: spec('sysctl', 1, { name: 'string' }),
  systemdUnit: spec('systemdUnit', 0, {
    name: 'string',
    enabled: 'boolean',
    running: 'boolean',
    unitFile: 'any',
    freshAfter: refs,
    reload: 'boolean',
    validate: 'string',
  }),
  user: spec('user', 0, {
    name: 'string',
    uid: 'number',
    group: 'string',
    home: 'string',
    shell: 'string',
    groups: 'list',
    comment: 'string',
    password: 'any',
    passwordHash: 'any',
    system: 'boolean',
  }),
  userAbsent: spec('userAbsent', 1, { removeHome: 'boolean' }),
  waitFor: spec('waitFor', 0, {
    id: 'string',
    script: 'any',
    env: 'any',
    limitSeconds: 'number',
    everySeconds: 'number',
    next: 'string',
    after: refs,
  }),
}

/**
 * The catalogue for playbooks, which have no type checker: a misspelt option, or a value of the wrong type, is an error
 * at its line instead of being ignored.
 */
export const resources: Functions = Object.fromEntries(
  Object.entries(functions).map(([name, make]) => [name, withCallSite(withValidation(name, make as Factory))]),
) as unknown as Functions

type Factory = (...args: readonly unknown[]) => unknown

function withValidation(name: string, make: Factory): Factory {
  const { argumentIndex, options, required = [] } = checks[name as Name] ?? {}
  if (argumentIndex === undefined || !options) return make
  return (...args) => {
    const given = args[argumentIndex]
    // `paths.map(directoryAbsent)` passes an index and the list.
    const isIndex = typeof given === 'number' && Array.isArray(args[argumentIndex + 1])
    if (!isIndex) checkOptions(name, given === undefined ? {} : given, options, required)
    const completed = withCheckedPipes(name, 'preserve' in options || name === 'systemdUnit' ? fromUser(given) : given)
    const result = make(...(completed === given ? args : args.with(argumentIndex, completed)))
    refuseIgnoredOptions(name, args)
    return result
  }
}

function withCheckedPipes(name: string, given: unknown): unknown {
  const purposes = scriptOptions[name as Name]
  if (!purposes) return given
  const entries = Object.entries(given as object).map(([option, value]) => {
    const purpose = purposes[option]
    return [option, purpose && purpose !== 'action' ? checkPipes(value, purpose) : value]
  })
  return Object.fromEntries(entries)
}

function checkPipes(script: unknown, purpose: Purpose): unknown {
  if (script instanceof Late) return script.map(value => checkPipes(value, purpose))
  if (script instanceof Secret) return new Secret(withPipefail(script.reveal(), purpose), { mixed: true })
  if (script instanceof Uint8Array) return withPipefail(Buffer.from(script).toString(), purpose)
  return typeof script === 'string' ? withPipefail(script, purpose) : script
}

function checkOptions(name: string, given: unknown, options: Spec['options'], required: readonly string[] = []): void {
  if (given === null || typeof given !== 'object')
    throw new TypeError(`${name} takes its options as an object: { ... }`)
  for (const [option, value] of Object.entries(given)) {
    const kind = options[option]
    if (kind === undefined)
      throw new TypeError(`${name} has no option ${option}: ${didYouMean(option, Object.keys(options), 'it has')}`)
    const found = Array.isArray(value) ? 'list' : value instanceof RegExp ? 'RegExp' : typeof value
    const allowed = typeof kind === 'function' ? ['list'] : kind.split('|')
    if (value === undefined || kind === 'any') continue
    if (!allowed.includes(found))
      throw new TypeError(`${name}: ${option} must be a ${allowed.join(' or ')}, not ${JSON.stringify(value)}`)
    if (typeof kind === 'function') value.forEach(kind)
  }
  const missing = required.find(option => Reflect.get(given, option) === undefined)
  if (missing) throw new TypeError(`${name} needs the option ${missing}`)
}

type OptionsOfEdit<Form extends string> = Record<keyof Extract<Edit, Record<Form, unknown>>, Kind>

const editOptions: { readonly [Form in 'line' | 'block' | 'key' | 'replace' | 'remove']: OptionsOfEdit<Form> } = {
  line: { line: 'any', match: 'RegExp', first: 'boolean', unique: 'boolean', after: 'RegExp', before: 'RegExp' },
  block: { block: 'any', name: 'string', comment: 'string', after: 'RegExp', before: 'RegExp' },
  key: { section: 'string', key: 'string', value: 'any', syntax: 'string' },
  replace: { replace: 'RegExp', with: 'any' },
  remove: { remove: 'string|RegExp' },
}

const ruleOptions: Record<keyof FirewallRule, Kind> = {
  port: 'string|number',
  protocol: 'string',
  from: 'any',
  interface: 'string',
}

function refuseBadEdit(edit: unknown): void {
  const [form, options] = Object.entries(editOptions).find(([name]) => Object.hasOwn(Object(edit), name)) ?? []
  if (!form || !options)
    throw new TypeError(
      'an edit is one of { line }, { block }, { section, key, value }, { replace, with } and { remove }',
    )
  checkOptions(`a ${form} edit`, edit, options, form === 'replace' ? [form, 'with'] : [form])
}

function refuseBadRule(rule: unknown): void {
  checkOptions('a firewall rule', rule, ruleOptions)
}
