import { didYouMean } from '../suggest.ts'
import { declaring } from './declaring.ts'
import * as functions from './index.ts'

type Functions = typeof functions
type Name = { [N in keyof Functions]: Functions[N] extends (...args: never) => unknown ? N : never }[keyof Functions]
type KeysOf<T> = T extends unknown ? keyof T : never
/** The options in argument number `at` of a function. */
type Options<N extends Name, At extends number> = KeysOf<NonNullable<Parameters<Functions[N]>[At]>>

/** Result of `typeof`; `list` for an array, `any` for values that may also be late, secret or bytes. */
type Kind = 'string' | 'number' | 'boolean' | 'string|number' | 'list' | 'any'
interface Taken {
  readonly at: number
  readonly options: Readonly<Record<string, Kind>>
}

/** The type requires every option of the function, so that a new one cannot be forgotten here. */
const taken = <N extends Name, At extends number>(_: N, at: At, options: Record<Options<N, At>, Kind>): Taken => ({
  at,
  options,
})

const refs = 'list'
const checks: { readonly [N in Name]?: Taken } = {
  aptPackages: taken('aptPackages', 1, { starts: 'list', alters: refs, id: 'string' }),
  aptPackagesAbsent: taken('aptPackagesAbsent', 1, { id: 'string' }),
  aptRepository: taken('aptRepository', 0, {
    ...{ name: 'string', uri: 'any', suite: 'any', components: 'list', key: 'any', pin: 'any' },
  }),
  assertion: taken('assertion', 0, { id: 'string', script: 'string', expect: 'any', next: 'string', after: refs }),
  attempt: taken('attempt', 1, { rescue: 'list' }),
  command: taken('command', 0, {
    user: 'string',
    cwd: 'string',
    env: 'any',
    stdin: 'any',
    alters: refs,
    ...{ id: 'string', run: 'string', timeoutSeconds: 'number', after: refs },
    ...{ creates: 'string', done: 'string', reason: 'string', freshAfter: refs },
  }),
  directory: taken('directory', 0, { path: 'string', owner: 'string|number', mode: 'string' }),
  file: taken('file', 0, {
    ...{ path: 'string', content: 'any', mode: 'string', owner: 'string|number', validate: 'string', after: refs },
  }),
  folder: taken('folder', 0, {
    ...{ path: 'string', from: 'any', owner: 'string|number', mode: 'string', fileMode: 'string' },
  }),
  group: taken('group', 0, { name: 'string', gid: 'number', system: 'boolean' }),
  kernelModules: taken('kernelModules', 1, { name: 'string' }),
  mount: taken('mount', 0, { what: 'any', where: 'string', type: 'string', options: 'list' }),
  nfsExport: taken('nfsExport', 0, { path: 'string', to: 'any', options: 'list', others: 'any' }),
  read: taken('read', 0, { id: 'string', script: 'string', user: 'string', after: refs, timeoutSeconds: 'number' }),
  reboot: taken('reboot', 0, { id: 'string', freshAfter: refs, ifRequired: 'boolean', timeoutSeconds: 'number' }),
  symlink: taken('symlink', 0, { path: 'string', target: 'string' }),
  sysctl: taken('sysctl', 1, { name: 'string' }),
  systemdUnit: taken('systemdUnit', 0, {
    ...{ name: 'string', enabled: 'boolean', running: 'boolean', unitFile: 'any' },
    ...{ freshAfter: refs, reload: 'boolean', validate: 'string' },
  }),
  user: taken('user', 0, {
    ...{ name: 'string', uid: 'number', group: 'string', home: 'string', shell: 'string', groups: 'list' },
    system: 'boolean',
  }),
  waitFor: taken('waitFor', 0, {
    ...{ id: 'string', script: 'string', limitSeconds: 'number', everySeconds: 'number', next: 'string', after: refs },
  }),
}

/**
 * The catalogue for playbooks, which have no type checker: a misspelt option, or a value of the wrong type, is an error
 * at its line instead of being ignored.
 */
export const resources: Functions = Object.fromEntries(
  Object.entries(functions).map(([name, make]) => [name, declaring(checked(name, make as Make))]),
) as unknown as Functions

type Make = (...args: readonly unknown[]) => unknown

function checked(name: string, make: Make): Make {
  const { at, options } = checks[name as Name] ?? {}
  if (at === undefined || !options) return make
  return (...args) => {
    const given = args[at]
    if (given !== undefined) refuseSlips(name, given, options)
    return make(...args)
  }
}

function refuseSlips(name: string, given: unknown, options: Taken['options']): void {
  if (given === null || typeof given !== 'object')
    throw new TypeError(`${name} takes its options as an object: { ... }`)
  for (const [option, value] of Object.entries(given)) {
    const kind = options[option]
    if (kind === undefined)
      throw new TypeError(`${name} has no option ${option}: ${didYouMean(option, Object.keys(options), 'it has')}`)
    const found = Array.isArray(value) ? 'list' : typeof value
    if (value === undefined || kind === 'any' || kind.split('|').includes(found)) continue
    throw new TypeError(`${name}: ${option} must be a ${kind.replace('|', ' or ')}, not ${JSON.stringify(value)}`)
  }
}
