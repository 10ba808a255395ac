import { isDeepStrictEqual } from 'node:util'
import { AndamioError } from '../errors.ts'
import type { Change } from '../report/events.ts'
import type { HostWriter } from '../resource/host.ts'
import { withSizeLimit } from '../resource/host-query.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type Answer, absent, type Declarer, everyRun, present, type Ref, type Resource } from '../resource/resource.ts'
import { flatRefs, inputsOf, type Refs, secondsToHash } from '../resource/stamp.ts'
import { asUser } from '../shell/as-user.ts'
import { withOutputPipe } from '../shell/output-pipe.ts'
import { withPipefail } from '../shell/pipefail.ts'
import { Secret, secretDigest } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import {
  parseRecord,
  readLegacyScript,
  readRecordsScript,
  recordFile,
  withRecord,
  writeRecordScript,
} from './command-records.ts'
import { describeDoubt, type Evidence, judgeByGuard, judgeByRecords, type Verdict } from './command-verdict.ts'
import { bytes, type Content, compare, sha256 } from './content.ts'
import { checkEnvironment, conceal, exportPublic, exportSecrets } from './environment.ts'
import { pathProbe } from './file.ts'
import { checkPath } from './names.ts'
import { isWithin } from './prerequisites.ts'
import { hashInputsScript } from './systemd-probe.ts'

interface Common {
  /** Description for people and plans: `unpack the CNI plugins`. */
  readonly id: string
  /** POSIX sh, under `set -eu`; a pipe fails if any of its programs does. Secrets and late values go in `env` or `stdin`. */
  readonly run: string
  /** Account that runs the command and its guard. Default `root`. */
  readonly user?: string
  /** Working directory. Default: the home of `user`, if that is given. */
  readonly cwd?: string
  /** Environment variables, also of `done` and `get`. Secrets appear in no command line or log. */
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
    | {
        /** It runs every time, like a dump or a smoke test. `--check` lists it, and `drift` does not. */
        readonly always: true
      }
    // Last, because the compiler recommends the last form for a command that has none.
    | {
        /** Path that the command creates, not a pattern; if it exists, the command does not run. What a failed command has left there stops the run. */
        readonly creates: string
      }
  )

type CommandState = string | { readonly [key: string]: string }
type Command = Resource<CommandState>
type Behaviour = Omit<Command, 'kind' | 'id'>

/**
 * A command, with a way to see that it has run. Use it only if no other resource fits. One that has begun and not
 * succeeded is never taken for done. A process that it leaves behind keeps running, and its output is discarded.
 */
export function command(options: CommandOptions): Command {
  const { id, run, env, after, alters } = options
  if (id === undefined || run === undefined) throw new TypeError('a command needs the options id and run')
  checkEnvironment(`command ${id}`, env)
  refuseSeveralGuards(options)
  return {
    kind: 'command',
    id,
    ...(after && { after }),
    ...(alters && { alters: flatRefs(alters) }),
    wish: wishOf(options),
    ...behaviourOf(options),
  }
}

const wishOf = (options: Common) => ({ run: options.run, digest: secretDigest(definitionOf(options) ?? '') })

const guardsOf = (options: CommandOptions): readonly string[] =>
  ['always', 'freshAfter', 'creates', 'done', 'get'].filter(name => (Reflect.get(options, name) ?? false) !== false)

function refuseSeveralGuards(options: CommandOptions): void {
  const guards = guardsOf(options)
  if (guards.length > 1) throw new TypeError(`the command ${options.id} has ${guards.join(' and ')}: keep one guard`)
}

function behaviourOf(options: CommandOptions): Behaviour {
  const [guard] = guardsOf(options)
  if (guard === 'always')
    return {
      ...everyRun,
      probe: { of: 'host', keys: [], script: () => ':', parse: () => absent },
      apply(on) {
        return execute(on, options, scriptOf(options, this))
      },
    }
  if (guard === 'freshAfter' && 'freshAfter' in options) return guardByInputs(options, options.freshAfter)
  if (guard === 'creates' && 'creates' in options) return guardByPath(options, checkPath(options.creates))
  if (guard === 'done' && 'done' in options) return guardByScript(options, options.done)
  if (guard === 'get' && 'get' in options) return guardByValue(options, options.get, options.want)
  throw new TypeError(
    `the command ${options.id} needs creates, done or freshAfter, or get with want, to show whether it must run (freshAfter: [] runs it once, always: true every time)`,
  )
}

/** A way to see whether a command must run. */
interface Guard {
  /** Names its records on the host. */
  readonly key: string
  /** Its records belong to this path, whichever role and id the command has. */
  readonly creates?: string
  /** Shell text that sets `$answer`, or exits. It prints nothing, and so needs no subshell. */
  script(): string
  parse(output: string): Answer<CommandState>
  diff(current: Answer<CommandState>): readonly Change[]
  /** The hash of what it wants, if the command's definition does not cover that. */
  wanted?(): string
  /** Shell text that sets `$andamio_inputs`. If it is given, the records alone show whether the command is done. */
  readonly hashInputs?: string
  readonly timeoutSeconds?: number
}

const diffDone = ({ is }: Answer<CommandState>): readonly Change[] =>
  compare({ done: true }, { done: is === 'present' })
const parseYes = (output: string): Answer<CommandState> => (output === 'yes' ? present('done') : absent)

function guardByPath(options: Common, creates: string): Behaviour {
  // The shell's own test cannot tell a missing path from an I/O error.
  const script = () => sh`if [ -e ${creates} ] || [ -L ${creates} ]; then answer=yes
elif LC_ALL=C stat -- ${creates} 2>&1 | grep -qE 'No such file|Not a directory'; then answer=no
else stat -- ${creates} >&2 || exit; answer=yes; fi`
  const behaviour = recordAttempts(options, {
    key: `creates\0${creates}`,
    creates,
    script,
    parse: parseYes,
    diff: diffDone,
  })
  const probe = pathProbe(creates)
  const mayRemove = ({ kind, id }: Ref) => (kind === 'file' || kind === 'directory') && isWithin(creates, id)
  return {
    ...behaviour,
    creates,
    ...(/[*?[{]/.test(creates) && {
      adviseOn: () => `creates takes ${creates} literally, not as a pattern. Name one path, or use done as the guard.`,
    }),
    // Only the existence of the path matters, so the type of its state is irrelevant.
    probe: probe as Command['probe'] & typeof probe,
    refuse: (current, will) => (will.earlier?.().some(mayRemove) ? undefined : behaviour.refuse?.(current, will)),
  }
}

const guardScriptOf = (options: Common, fragment: string): string =>
  conceal(exportSecrets(options.env)) + inContext(options, `set +eu\n${fragment}`)

function guardByScript(options: Common, done: string): Behaviour {
  // In a subshell, so that an `exit` in the fragment does not end the script.
  const script = () => `(\n${guardScriptOf(options, done)}\n) >/dev/null
case $? in (0) answer=yes ;; (1) answer=no ;; (*) exit 2 ;; esac`
  return recordAttempts(options, { key: `guard\0${options.id}`, script, parse: parseYes, diff: diffDone })
}

function guardByValue(options: Common, get: string, want: Eventual<string | number | Secret>): Behaviour {
  if (want === undefined || want === null) throw new TypeError(`the command ${options.id} has get, and needs want too`)
  const textOf = (value: string | number | Secret = ''): string =>
    (value instanceof Secret ? value.reveal() : String(value)).replace(/\n+$/, '')
  const comparable = (value: string | number | Secret): string =>
    known(want) instanceof Secret ? secretDigest(textOf(value)) : textOf(value)
  const desired = want instanceof Late ? want.map(comparable) : comparable(want)
  return recordAttempts(options, {
    key: `guard\0${options.id}`,
    // After a failure, the output is dropped: it may be a secret.
    script: () => `answer=$(\n${withSizeLimit(guardScriptOf(options, get))}\n) || exit`,
    // A late value may turn out to be a secret.
    parse: output => (known(want) === undefined ? absent : present(comparable(output))),
    diff: current => compare({ value: desired }, current.is === 'present' ? { value: current.state } : {}),
    wanted: () => sha256(textOf(known(want))),
  })
}

function guardByInputs(options: Common, freshAfter: Refs): Behaviour {
  const watches = flatRefs(freshAfter)
  const inputs = inputsOf(watches)
  const hashInputs = `${hashInputsScript(inputs)}
andamio_inputs=none; [ -z "$sums" ] || andamio_inputs=$(printf %s "$sums" | sha256sum)
andamio_inputs=\${andamio_inputs%% *}`
  const script = () => `${hashInputs}\n${readLegacyScript(options.id)}\nanswer="$andamio_inputs\n$legacy"`
  const guard: Guard = {
    key: options.id,
    hashInputs,
    script,
    parse: () => absent,
    diff: diffDone,
    timeoutSeconds: secondsToHash(inputs),
  }
  const behaviour = recordAttempts(options, guard)
  return {
    ...behaviour,
    after: [...watches, ...(options.after ?? [])],
    watches,
    probe: probeWithRecords(options, guard, declaredBy('')),
    diff: (current, will) =>
      behaviour.diff(current.is === 'present' && watches.some(will.change) ? absent : current, will),
    refuse: (current, will) => (watches.some(will.change) ? undefined : behaviour.refuse?.(current, will)),
  }
}

/** The guard's answer, and what the records add to it. */
type Judged = Answer<CommandState> & { readonly verdict?: Verdict }

const verdictOf = (answer: Judged): Verdict | undefined => answer.verdict
const declaredBy = (role: string): Declarer => ({ role, listAll: () => [] })
const fileOf = ({ key, creates }: Guard, role: string): string => recordFile(key, creates ? '' : role)

/**
 * Adds the host's records to a guard, for a command in a user's role. The lab's own commands need none: each satisfies
 * its guard only by its last step, so an interrupted `up` resumes by itself.
 */
function recordAttempts(options: Common, guard: Guard): Behaviour {
  const { id } = options
  const { creates, hashInputs = '' } = guard
  return {
    probe: { of: 'host', keys: [], script: () => `${guard.script()}\nprintf %s "$answer"`, parse: guard.parse },
    probeFor: declarer => probeWithRecords(options, guard, declarer),
    diff(current) {
      const [state, changes] = [verdictOf(current)?.is, guard.diff(current)]
      if (state !== 'unfinished' && state !== 'running') return changes
      return [...changes.filter(({ attribute }) => attribute !== 'done'), ...compare({ done: true }, { done: state })]
    },
    refuse(current) {
      const doubt = verdictOf(current)?.doubt
      return doubt && describeDoubt(id, doubt, creates)
    },
    adviseOn: () =>
      'Check that the command satisfies its guard, and that nothing undoes it later. To run it every time, replace the guard by always: true.',
    async adopt(writer, current) {
      const { adopted, obsolete = [] } = verdictOf(current) ?? {}
      if (obsolete.length > 0) await (await writer()).run(sh`rm -f -- ${obsolete}`, { what: `record ${id}` })
      if (!adopted) return
      const script = writeRecordScript(fileOf(guard, adopted.role), adopted, 'succeeded')
      await execute(await writer(), options, `${hashInputs}\n${script}`)
    },
    // After a rescue the guard counts again, unless it would find just what the failed command has left.
    async onRescued(on, before) {
      const role = verdictOf(before)?.header.role
      if (role === undefined || hashInputs) return
      const file = fileOf(guard, role)
      const isLeft = creates ? sh`[ -z "$(find ${creates} -cnewer ${file} -print -quit 2>&1)" ]` : 'false'
      await on.run(`${isLeft} || ${sh`rm -f -- ${file}`}`, { what: `record the rescue of ${id}` })
    },
    async apply(on, current) {
      let verdict = verdictOf(current)
      if (verdict?.is === 'running') {
        verdict = await awaitEarlierRun(on, options, guard, verdict.header.role)
        if (verdict.is === 'done') return ''
      }
      if (!verdict) return execute(on, options, scriptOf(options, this))
      const { header, obsolete } = verdict
      const script = withRecord(scriptOf(options, this), {
        file: fileOf(guard, header.role),
        header,
        obsolete,
        creates,
      })
      // Hash the inputs first: the command may miss a change that happens while it runs.
      return execute(on, options, `${hashInputs}\n${script}`, guard.wanted?.())
    },
  }
}

/** The guard comes first: the output of a failed probe is shown, and a record has hashes of secrets. */
const probeScript = ({ key, script }: Guard): string => `${script()}
${readRecordsScript(key)}
printf 'answer\\n%s\\n.' "$answer"`

const probeWithRecords = (options: Common, guard: Guard, declarer: Declarer): HostProbe<CommandState> => ({
  of: 'host',
  keys: [],
  script: () => probeScript(guard),
  ...(guard.timeoutSeconds && { timeoutSeconds: guard.timeoutSeconds }),
  parse(output): Judged {
    const { answer, verdict, isLocked } = judge(options, guard, declarer, output)
    const isRunning = isLocked && verdict.is === 'unfinished'
    return { ...answer, verdict: isRunning ? { is: 'running', header: verdict.header } : verdict }
  },
})

function judge(options: Common, guard: Guard, { role, listAll }: Declarer, output: string) {
  const lines = output.split('\n')
  const [head, body] = [lines.slice(0, lines.indexOf('answer')), lines.slice(lines.indexOf('answer') + 1, -1)]
  const [inputs = guard.wanted?.(), ...legacy] = guard.hashInputs ? body.filter(Boolean) : []
  const evidence: Evidence = {
    role,
    file: fileOf(guard, role),
    version: { definition: definitionOf(options), inputs },
    records: [...head.filter(line => line !== 'locked'), ...legacy].map(parseRecord),
    findNamesakes: () =>
      listAll().flatMap(({ role: other, resource: { kind, id, watches, wish } }) =>
        kind === 'command' && id === options.id && watches && other !== role
          ? { role: other, isSame: isDeepStrictEqual(wish, wishOf(options)) }
          : [],
      ),
  }
  const found = guard.parse(body.join('\n'))
  const verdict = guard.hashInputs ? judgeByRecords(evidence) : judgeByGuard(evidence, guard.diff(found).length === 0)
  const answer = guard.hashInputs && verdict.is === 'done' ? present('done') : found
  return { answer, verdict, isLocked: head.includes('locked') }
}

/** Probes again under the host's lock, which a command holds to its end, also after its connection was lost. */
async function awaitEarlierRun(on: HostWriter, options: Common, guard: Guard, role: string): Promise<Verdict> {
  const output = await on.run(`set +eu; export LC_ALL=C\n${probeScript(guard)}`, { what: `look at ${options.id}` })
  const { verdict } = judge(options, guard, declaredBy(role), output)
  if (verdict.doubt) throw new AndamioError(describeDoubt(options.id, verdict.doubt, guard.creates))
  return verdict
}

/** Hash of everything that decides what the command does; undefined while a part of it is late. */
function definitionOf({ run, user, cwd, env = {}, stdin = '' }: Common): string | undefined {
  const names = Object.keys(env).sort()
  const values = [stdin, ...names.map(name => env[name])].map(value => known<Content | number | undefined>(value))
  if (values.includes(undefined)) return undefined
  const hashes = values.map(value => sha256(typeof value === 'number' ? String(value) : bytes(value as Content)))
  return sha256(JSON.stringify([run, user, cwd, names, hashes]))
}

/** The lab's own scripts are written for plain sh. */
const scriptOf = (options: Common, { site }: Behaviour): string =>
  withOutputPipe(inContext(options, site ? withPipefail(options.run, 'action') : options.run))

/** Adds the user, the directory and the public variables. Exits 1 if the user or the directory does not exist yet. */
function inContext({ user, cwd, env = {} }: Common, script: string): string {
  const text = [...exportPublic(env), ...(cwd === undefined ? [] : [sh`cd -- ${cwd} || exit 1`]), script].join('\n')
  return user === undefined ? text : asUser(user, text)
}

/**
 * Runs `script` with the secret variables and those of its record set. Secrets, and hashes that may depend on them,
 * travel in the first line of the input, because scripts are logged.
 */
async function execute(on: HostWriter, options: Common, script: string, inputs = ''): Promise<string> {
  const { id: what, env = {}, stdin, timeoutSeconds = 120 } = options
  for (const value of Object.values(env)) if (value instanceof Late) value.now()
  const secrets = exportSecrets(env)
  const variables = [`andamio_definition=${definitionOf(options)} andamio_inputs=${inputs}`, ...secrets].join('\n')
  const run = (text: string, input?: Buffer) =>
    on.run(text, { what, timeoutSeconds, ...(input && { stdin: input }) }).then(applyCarriageReturns, adviseOnTimeout)
  if (secrets.length === 0 && stdin === undefined && !(known(Reflect.get(options, 'want')) instanceof Secret))
    return run(`${variables}\n${script}`)
  const input = [`${Buffer.from(variables).toString('base64')}\n`, bytes(stdin ?? '')].map(part => Buffer.from(part))
  const readVariables = 'read -r andamio_line; eval "$(echo "$andamio_line" | base64 -d)"'
  return run(`${readVariables}\n${script}`, Buffer.concat(input))
}

function adviseOnTimeout(error: unknown): never {
  if (!(error instanceof AndamioError) || error.failure.code !== 'command-timeout') throw error
  const next = `${error.failure.next} If a command of your role needs more time, raise its timeoutSeconds.`
  throw new AndamioError({ ...error.failure, next }, error.exit)
}

/** Shows output as a terminal would: text after a carriage return replaces the text before it. */
const applyCarriageReturns = (output: string): string => output.replace(/^.*\r(?!$)/gm, '')
