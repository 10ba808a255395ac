import type { HostWriter } from '../resource/host.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { absent, present, type Ref, type Resource } from '../resource/resource.ts'
import { flatRefs, inputsOf, type Refs } from '../resource/stamp.ts'
import { asUser } from '../shell/as-user.ts'
import { withOutputPipe } from '../shell/output-pipe.ts'
import { quote } from '../shell/quote.ts'
import { Secret, secretDigest } from '../shell/secret.ts'
import { raw, sh } from '../shell/sh.ts'
import { addRoleWarning } from './call-site.ts'
import { bytes, type Content, compare, sha256 } from './content.ts'
import { pathProbe } from './file.ts'
import { checkName, checkPath } from './names.ts'
import { hashInputsScript } from './systemd-probe.ts'

interface Common {
  /** Description for people and plans: `unpack the CNI plugins`. */
  readonly id: string
  /** POSIX sh, under `set -eu`. Secrets and late values go in `env` or `stdin`. */
  readonly run: string
  /** Account that runs the command and `done`. Default `root`. */
  readonly user?: string
  /** Working directory. Default: the home of `user`, if that is given. */
  readonly cwd?: string
  /** Environment variables. Secrets appear in no command line or log, and `done` does not get them. */
  readonly env?: Readonly<Record<string, Eventual<string | number | Secret>>>
  /** The command's standard input. */
  readonly stdin?: Content
  /** Default 120. */
  readonly timeoutSeconds?: number
  readonly after?: readonly Ref[]
  /** Later resources that it may modify: if it will run, check mode lists them as unknown instead of ok. */
  readonly alters?: Refs
}

export type CommandOptions = Common &
  (
    | {
        /** Path that the command creates; if it exists, the command does not run. */
        readonly creates: string
      }
    | {
        /** Read-only fragment that exits 0 if the command need not run, and 1 if it must; anything else is unknown. */
        readonly done: string
        /** Why neither a path nor another resource can show whether the command must run. */
        readonly reason: string
      }
    | {
        /** It runs once, and again after one of these resources, or its own text, `env` or `stdin`, has changed. */
        readonly freshAfter: Refs
      }
    | {
        /** Read-only fragment that prints the current value and exits 0. Plans show that value beside `want`. */
        readonly get: string
        /** The command runs if `get` prints anything else, apart from final newlines. A secret is shown as a keyed hash. */
        readonly want: Eventual<string | number | Secret>
      }
  )

type Command = Resource<string | { readonly [key: string]: string }>

/**
 * A command, with a way to see that it has run. Use it only if no other resource fits. A process that it leaves behind
 * keeps running, and its output is discarded.
 */
export function command(options: CommandOptions): Command {
  const { id, run, env = {}, after, alters } = options
  if (id === undefined || run === undefined) throw new TypeError('a command needs the options id and run')
  for (const [name, value] of Object.entries(env)) {
    checkName('environment variable', name, /^[A-Za-z_]\w*$/)
    if (value === undefined || value === null) throw new TypeError(`command ${id}: env.${name} is ${value}`)
  }
  noteIgnoredGuards(options)
  const common = {
    kind: 'command',
    id,
    ...(after && { after }),
    ...(alters && { alters: flatRefs(alters) }),
    wish: { run, digest: secretDigest(definitionOf(options) ?? '') },
  }
  if ('freshAfter' in options && options.freshAfter) return { ...common, ...guardByInputs(options, options.freshAfter) }
  if (guardsOf(options)[0] === 'get' && 'get' in options)
    return { ...common, ...guardByValue(options, options.get, options.want) }
  return {
    ...common,
    probe: guardOf(options),
    diff: current => compare({ done: true }, { done: current.is === 'present' }),
    warnings: () => describeUnsetSecrets(options),
    apply: on => execute(on, options, scriptOf(options)),
  }
}

/** Returns the guard options that are set, by priority. Only the first is used. */
const guardsOf = (options: CommandOptions): readonly string[] =>
  ['freshAfter', 'creates', 'done', 'get'].filter(name => ![undefined, null].includes(Reflect.get(options, name)))

function noteIgnoredGuards(options: CommandOptions): void {
  const [used, ...ignored] = guardsOf(options)
  if (ignored.length > 0)
    addRoleWarning(`the command ${options.id} has ${used}, so it ignores ${ignored.join(' and ')}. Keep one guard.`)
}

/** Probes are logged, so they get no secrets. */
function describeUnsetSecrets(options: CommandOptions): readonly string[] {
  const [guard = ''] = guardsOf(options)
  const script = guard === 'creates' ? '' : Reflect.get(options, guard)
  return Object.entries(options.env ?? {})
    .filter(([name, value]) => known(value) instanceof Secret && new RegExp(`\\$\\{?${name}\\b`).test(script))
    .map(
      ([name]) =>
        `$${name} is empty in ${guard}, which gets no secrets. Make get print the value, and pass the secret as want.`,
    )
}

function guardOf(options: CommandOptions): Command['probe'] {
  if ('creates' in options && options.creates !== undefined) {
    const probe = pathProbe(checkPath(options.creates))
    // Only the existence of the path matters, so the type of its state is irrelevant.
    return probe as Command['probe'] & typeof probe
  }
  if ('done' in options && options.done !== undefined) return doneProbe(options, options.done)
  throw new TypeError(
    `the command ${options.id} needs creates, done or freshAfter, or get with want, to show whether it must run (freshAfter: [] runs it once)`,
  )
}

/** In a subshell, so that an `exit` in the fragment does not end the script. */
const doneProbe = (options: Common, fragment: string): HostProbe<string> => ({
  of: 'host',
  keys: [],
  script: () => `(\n${inContext(options, `set +eu\n${fragment}`)}\n) >/dev/null
case $? in (0) echo yes ;; (1) echo no ;; (*) exit 2 ;; esac`,
  parse: output => (output === 'yes' ? present('done') : absent),
})

function guardByValue(
  options: CommandOptions,
  get: string,
  want: Eventual<string | number | Secret>,
): Omit<Command, 'kind' | 'id'> {
  if (want === undefined || want === null) throw new TypeError(`the command ${options.id} has get, and needs want too`)
  const comparable = (value: string | number | Secret): string => {
    const text = (value instanceof Secret ? value.reveal() : String(value)).replace(/\n+$/, '')
    return known(want) instanceof Secret ? secretDigest(text) : text
  }
  const desired = want instanceof Late ? want.map(comparable) : comparable(want)
  return {
    probe: {
      of: 'host',
      keys: [],
      // After a failure, the output is dropped: it may be a secret.
      script: () => `value=$(\n${inContext(options, `set +eu\n${get}`)}\n) && printf %s "$value"`,
      // A late value may turn out to be a secret.
      parse: output => (known(want) === undefined ? absent : present(comparable(output))),
    },
    diff: current => compare({ value: desired }, current.is === 'present' ? { value: current.state } : {}),
    warnings: () => describeUnsetSecrets(options),
    apply: on => execute(on, options, scriptOf(options)),
  }
}

/** For each command: the checksums of its inputs at its last success, and beside them the hash of its definition. */
const markerFolder = '/var/lib/andamio/ran'

function guardByInputs(options: Common, freshAfter: Refs): Omit<Command, 'kind' | 'id'> {
  const watches = flatRefs(freshAfter)
  const inputs = inputsOf(watches)
  const marker = `${markerFolder}/${sha256(options.id).slice('sha256:'.length, 'sha256:'.length + 16)}`
  const definitionFile = `${marker}.definition`
  const store = (variable: string, path: string) => sh`
(umask 077; mkdir -p -- ${markerFolder}; printf '%s\n' "$${raw(variable)}" >${`${path}.new`})
mv -fT -- ${`${path}.new`} ${path}`
  const storeDefinition = store('andamio_definition', definitionFile)
  return {
    after: [...watches, ...(options.after ?? [])],
    watches,
    probe: {
      of: 'host',
      keys: [],
      script: () => sh`${raw(hashInputsScript(inputs))}
if [ ! -f ${marker} ] || [ "$sums" != "$(cat ${marker})" ]; then echo stale
elif [ -f ${definitionFile} ]; then cat ${definitionFile}
else echo unrecorded; fi`,
      parse: output =>
        output === 'unrecorded' ? present(output) : output === definitionOf(options) ? present('done') : absent,
    },
    diff: (current, will) => compare({ done: true }, { done: current.is === 'present' && !watches.some(will.change) }),
    // Earlier releases recorded no definition: assume that the command ran with its current definition.
    async adopt(writer, current) {
      if (current.is === 'present' && current.state === 'unrecorded')
        await execute(await writer(), options, storeDefinition)
    },
    // Hash the inputs first: the command may miss a change that happens while it runs.
    apply: on =>
      execute(
        on,
        options,
        `${hashInputsScript(inputs)}\n${scriptOf(options)}${storeDefinition}${store('sums', marker)}`,
      ),
  }
}

/** Hash of everything that decides what the command does; undefined while a part of it is late. */
function definitionOf({ run, user, cwd, env = {}, stdin = '' }: Common): string | undefined {
  const names = Object.keys(env).sort()
  const values = [stdin, ...names.map(name => env[name])].map(value => known<Content | number | undefined>(value))
  if (values.includes(undefined)) return undefined
  const hashes = values.map(value => sha256(typeof value === 'number' ? String(value) : bytes(value as Content)))
  return sha256(JSON.stringify([run, user, cwd, names, hashes]))
}

const scriptOf = (options: Common): string => withOutputPipe(inContext(options, options.run))

/** Adds the user, the directory and the public variables. Exits 1 if the user or the directory does not exist yet. */
function inContext({ user, cwd, env = {} }: Common, script: string): string {
  const exports = Object.entries(env).flatMap(([name, eventual]) => {
    const value = known(eventual)
    return value === undefined || value instanceof Secret ? [] : `export ${name}=${quote(String(value))}`
  })
  const text = [...exports, ...(cwd === undefined ? [] : [sh`cd -- ${cwd} || exit 1`]), script].join('\n')
  return user === undefined ? text : asUser(user, text)
}

/**
 * Runs `script` with the secret variables and `$andamio_definition` set. Secrets, and a hash that depends on them,
 * travel in the first line of the input, because scripts are logged.
 */
async function execute(on: HostWriter, options: Common, script: string): Promise<string> {
  const { id: what, env = {}, stdin, timeoutSeconds = 120 } = options
  const secrets = Object.entries(env).flatMap(([name, eventual]) => {
    const value = eventual instanceof Late ? eventual.now() : eventual
    return value instanceof Secret ? `export ${name}=${quote(value.reveal())}` : []
  })
  const variables = [`andamio_definition=${definitionOf(options)}`, ...secrets].join('\n')
  if (secrets.length === 0 && stdin === undefined)
    return applyCarriageReturns(await on.run(`${variables}\n${script}`, { what, timeoutSeconds }))
  const input = [`${Buffer.from(variables).toString('base64')}\n`, bytes(stdin ?? '')].map(part => Buffer.from(part))
  const readVariables = 'read -r andamio_line; eval "$(echo "$andamio_line" | base64 -d)"'
  return applyCarriageReturns(
    await on.run(`${readVariables}\n${script}`, { what, timeoutSeconds, stdin: Buffer.concat(input) }),
  )
}

/** Shows output as a terminal would: text after a carriage return replaces the text before it. */
const applyCarriageReturns = (output: string): string => output.replace(/^.*\r(?!$)/gm, '')
