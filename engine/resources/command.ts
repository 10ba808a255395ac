import { isDeepStrictEqual } from 'node:util'
import { AndamioError } from '../errors.ts'
import type { HostWriter, RunOptions } from '../resource/host.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import { type Answer, absent, type Declarer, everyRun, type Ref, type Resource } from '../resource/resource.ts'
import { flatRefs, type Refs } from '../resource/stamp.ts'
import { asUser } from '../shell/as-user.ts'
import { withOutputPipe } from '../shell/output-pipe.ts'
import { withPipefail } from '../shell/pipefail.ts'
import { Secret, secretDigest } from '../shell/secret.ts'
import { sh } from '../shell/sh.ts'
import {
  bothOf,
  type CommandState,
  type Guard,
  guardByInputs,
  guardByPath,
  guardByScript,
  guardByValue,
} from './command-guards.ts'
import { parseRecord, readRecordsScript, recordFile, withRecord, writeRecordScript } from './command-records.ts'
import { describeDoubt, type Evidence, judgeByGuard, judgeByRecords, type Verdict } from './command-verdict.ts'
import { bytes, type Content, compare, sha256 } from './content.ts'
import { checkEnvironment, conceal, exportPublic, exportSecrets } from './environment.ts'
import { pathProbe } from './file.ts'
import { checkPath } from './names.ts'
import { isWithin } from './prerequisites.ts'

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

type Command = Resource<CommandState>
type Behaviour = Omit<Command, 'kind' | 'id'>

/**
 * A command, with a way to see that it has run. Use it only if no other resource fits. The forms may be combined, apart from
 * `always`: it then runs if any of them says so. One that has begun and not
 * succeeded is never taken for done. A process that it leaves behind keeps running, and its output is discarded.
 */
export function command(options: CommandOptions): Command {
  const { id, run, env, after, alters } = options
  if (id === undefined || run === undefined) throw new TypeError('a command needs the options id and run')
  checkEnvironment(`command ${id}`, env)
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

/** The options of all guards. */
interface Guards {
  readonly always?: boolean
  readonly creates?: string
  readonly done?: string
  readonly get?: string
  readonly want?: Eventual<string | number | Secret>
  readonly freshAfter?: Refs
}

/** With several guards, the command runs if any of them says so. */
function behaviourOf(options: Common & Guards): Behaviour {
  const { id, always, creates, done, get, want, freshAfter } = options
  const inGuard = (fragment: string) => () =>
    conceal(exportSecrets(options.env)) + inContext(options, `set +eu\n${fragment}`)
  const guards = [
    creates !== undefined && guardByPath(checkPath(creates)),
    done !== undefined && guardByScript(id, inGuard(done)),
    get !== undefined && guardByValue(id, inGuard(get), want),
  ].filter(guard => guard !== false)
  const guard = guards.length > 0 ? guards.reduceRight((second, first) => bothOf(first, second)) : undefined
  if (always && (guard || freshAfter))
    throw new TypeError(`the command ${id} has always, so its other guard would have no effect: keep one of them`)
  if (always)
    return {
      ...everyRun,
      probe: { of: 'host', keys: [], script: () => ':', parse: () => absent },
      apply(on) {
        return execute(on, options, scriptOf(on, options, this))
      },
    }
  const behaviour = freshAfter ? watchInputs(options, freshAfter, guard) : guard && recordAttempts(options, guard)
  if (behaviour)
    return creates === undefined ? behaviour : withPath(behaviour, creates, !freshAfter && guards.length === 1)
  throw new TypeError(
    `the command ${id} needs creates, done or freshAfter, or get with want, to show whether it must run (freshAfter: [] runs it once, always: true every time)`,
  )
}

function withPath(behaviour: Behaviour, creates: string, isOnlyGuard: boolean): Behaviour {
  const probe = pathProbe(creates)
  const mayRemove = ({ kind, id }: Ref) => (kind === 'file' || kind === 'directory') && isWithin(creates, id)
  return {
    ...behaviour,
    creates,
    ...(/[*?[{]/.test(creates) && {
      adviseOn: () => `creates takes ${creates} literally, not as a pattern. Name one path, or use done as the guard.`,
    }),
    // Only the existence of the path matters, so the type of its state is irrelevant.
    ...(isOnlyGuard && { probe: probe as Command['probe'] & typeof probe }),
    refuse: (current, will) => (will.earlier?.().some(mayRemove) ? undefined : behaviour.refuse?.(current, will)),
  }
}

function watchInputs(options: Common, freshAfter: Refs, other: Guard | undefined): Behaviour {
  const watches = flatRefs(freshAfter)
  const guard = guardByInputs(options.id, watches, other)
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
      if (!verdict) return execute(on, options, scriptOf(on, options, this))
      const { header, obsolete } = verdict
      const script = withRecord(scriptOf(on, options, this), {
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
  const [inputs = guard.wanted?.(), ...legacy] = guard.hashInputs ? body.splice(0, 2).filter(Boolean) : []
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
  const [isSatisfied, isLocked] = [guard.diff(found).length === 0, head.includes('locked')]
  if (!guard.hashInputs) return { answer: found, verdict: judgeByGuard(evidence, isSatisfied), isLocked }
  const recorded = judgeByRecords(evidence)
  const verdict: Verdict = recorded.is === 'done' && !isSatisfied ? { is: 'due', header: recorded.header } : recorded
  return { answer: recorded.is === 'done' ? found : absent, verdict, isLocked }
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
function scriptOf(on: HostWriter, options: Common, { site }: Behaviour): string {
  const script = inContext(options, site ? withPipefail(options.run, 'action') : options.run)
  return isLive(on, options) ? `${withOutputPipe(script, { isUnbuffered: true })} >&2` : withOutputPipe(script)
}

/** Whether its output is printed line by line. A secret of several lines could not be masked then. */
const isLive = (on: HostWriter, { env = {}, stdin }: Common): boolean =>
  on.printLine !== undefined &&
  ![stdin, ...Object.values(env)]
    .map(known<unknown>)
    .some(value => value instanceof Secret && /\n./.test(value.reveal()))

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
  function run(text: string, input?: Buffer): Promise<string> {
    const request = { what, timeoutSeconds, ...(input && { stdin: input }) }
    const running = isLive(on, options) ? runLive(on, text, request) : on.run(text, request)
    return running.then(applyCarriageReturns, adviseOnTimeout)
  }
  if (secrets.length === 0 && stdin === undefined && !(known(Reflect.get(options, 'want')) instanceof Secret))
    return run(`${variables}\n${script}`)
  const input = [`${Buffer.from(variables).toString('base64')}\n`, bytes(stdin ?? '')].map(part => Buffer.from(part))
  const readVariables = 'read -r andamio_line; eval "$(echo "$andamio_line" | base64 -d)"'
  return run(`${readVariables}\n${script}`, Buffer.concat(input))
}

/** The output of a command that ends sooner is shown with its result. */
const quietSeconds = 2

/** Prints the lines of stderr as they arrive, once the command has taken a while. Returns those that it has not printed. */
async function runLive(on: HostWriter, script: string, request: RunOptions): Promise<string> {
  const lines: string[] = []
  let isLong = false
  function flush(): void {
    isLong = true
    for (const line of lines.splice(0))
      if (line !== '') on.printLine?.(`${request.what}: ${applyCarriageReturns(line)}`)
  }
  using _ = setTimeout(flush, quietSeconds * 1000)
  function onStderrLine(line: string): void {
    lines.push(line)
    if (isLong) flush()
  }
  await on.run(script, { ...request, onStderrLine })
  return lines.join('\n').trimEnd()
}

function adviseOnTimeout(error: unknown): never {
  if (!(error instanceof AndamioError) || error.failure.code !== 'command-timeout') throw error
  const next = `${error.failure.next} If a command of your role needs more time, raise its timeoutSeconds.`
  throw new AndamioError({ ...error.failure, next }, error.exit)
}

/** Shows output as a terminal would: text after a carriage return replaces the text before it. */
const applyCarriageReturns = (output: string): string => output.replace(/^.*\r(?!$)/gm, '')
