import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import * as z from 'zod'
import { AndamioError, type ExitCode, exitCode, usageError } from '../../engine/errors.ts'
import { commandFor, flagsOf, type LabSelection } from '../../engine/inventory/command-for.ts'
import type { Options } from '../../engine/play/arguments/options.ts'
import type { Json, Reporter } from '../../engine/report/events.ts'
import { type Plan, PlanCollector, type PlannedChange, planFormat } from '../../engine/report/plan.ts'
import { counted, truncateList } from '../../engine/report/text.ts'
import { isCondition, type Ref } from '../../engine/resource/resource.ts'
import { keyOfDigest } from '../../engine/shell/secret.ts'
import { createFile, fileDamaged } from '../../engine/state/atomic.ts'
import { labsFolder } from '../../engine/state/folders.ts'
import { decodeText } from '../../engine/state/text-file.ts'

const name = { host: z.string(), role: z.string(), kind: z.string(), id: z.string() }
const asked = z.strictObject({
  inventory: z.string(),
  limit: z.string().optional(),
  only: z.string().optional(),
  skip: z.string().optional(),
  var: z.array(z.string()).optional(),
  source: z.enum(['mirror', 'upstream']).optional(),
  takeOver: z.array(z.string()),
  pruneData: z.boolean(),
})
const shape = z.strictObject({
  format: z.literal(planFormat),
  madeAt: z.string(),
  asked,
  playbook: z.string(),
  lab: z.string(),
  hosts: z.array(z.string()),
  losses: z.array(z.json()).optional(),
  changes: z.array(z.strictObject({ ...name, attribute: z.string(), before: z.json(), after: z.json() })),
  unknown: z.array(z.strictObject({ ...name, why: z.string() })),
})

type PlanFile = z.infer<typeof shape>

/** Options of the run, saved in its plan: it may be applied from another folder. */
export function optionsToSave(options: Options): Json {
  const { inventory, limit, only, skip, var: variables, source, takeOver, pruneData } = options
  const isPath = /[/\\]|\.ya?ml$/.test(inventory)
  return {
    inventory: isPath ? resolve(inventory) : inventory,
    ...(limit === undefined ? {} : { limit }),
    ...(only === undefined ? {} : { only }),
    ...(skip === undefined ? {} : { skip }),
    ...(variables === undefined ? {} : { var: [...variables] }),
    ...(source === undefined ? {} : { source }),
    takeOver: [...takeOver],
    pruneData,
  }
}

const keyBytes = 32

/**
 * Reads or creates the key with which plans hash secret content (`$XDG_STATE_HOME/andamio-plans/key`). The runs that
 * write and apply a plan share it; someone who only has the plan does not.
 */
export function planKey(): Uint8Array {
  const file = `${labsFolder()}-plans/key`
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
  try {
    createFile(file, randomBytes(keyBytes), 0o600)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
  }
  const key = readFileSync(file)
  // Hashes with a known key would let a reader of the plan guess the secrets.
  if (key.length < keyBytes || key.every(byte => byte === 0)) throw fileDamaged(file)
  return key
}

/** Throws `plan-unreadable` (exit 64) for a file that is not a plan of this playbook. */
export async function readPlan(file: string, playbook: string): Promise<PlanFile> {
  // An unreadable plan does not name its lab: a command without an inventory would check the default lab.
  const unusable = (cause: string, asked: LabSelection = { inventory: 'ITS_INVENTORY' }) =>
    usageError({
      code: 'plan-unreadable',
      message: `${file} is not a plan of ${playbook}`,
      cause,
      // The file may be anything, even the inventory: do not suggest overwriting it.
      next: `Make one: ${replanCommand(playbook, 'plan.json', asked)}`,
    })
  const text = await readFile(file).then(decodeText, error => {
    throw unusable((error as Error).message)
  })
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch (error) {
    throw unusable(`it is not JSON: ${(error as Error).message}`)
  }
  const read = shape.safeParse(value)
  if (!read.success) {
    const [issue] = read.error.issues
    const savedOptions = z.object({ asked }).safeParse(value)
    throw unusable(`${issue?.path.join('.') || 'it'}: ${issue?.message}`, savedOptions.data?.asked)
  }
  if (read.data.playbook !== playbook) throw unusable(`it is a plan of ${read.data.playbook}`, read.data.asked)
  return read.data
}

/** Merges the options saved in the plan over the given options. */
export const optionsOfPlan = (options: Options, { asked }: PlanFile): Options => ({ ...options, ...asked }) as Options

/** Arguments of the run that this plan belongs to. */
export function argvOfPlan(argv: readonly string[], { asked }: PlanFile): readonly string[] {
  const at = argv.findIndex(word => /^--plan(=|$)/.test(word))
  const rest = argv.filter((_, i) => i !== at && !(i === at + 1 && argv[at] === '--plan'))
  return [...rest, ...flagsOf(asked)]
}

/** Command that makes this plan again, with the same options. */
const replanCommand = (playbook: string, file: string, asked: LabSelection): string =>
  commandFor({ asked }, playbook, '--check', '--out', file)

export interface PlanRuns {
  /** Runs the same playbook in check mode with these reporters. */
  check(reporters: readonly Reporter[]): Promise<ExitCode>
  /** Runs the playbook, calling `permits` before it applies each resource. */
  apply(permits: (host: string, resource: Ref) => void): Promise<ExitCode>
}

/**
 * Applies a plan: repeats its check, and continues only if the result is the same. Nothing is applied that the plan
 * does not name. Throws `plan-outdated`, and every problem that the check itself meets.
 */
export async function performPlan(
  file: string,
  plan: PlanFile,
  { check, apply }: PlanRuns,
  print: (text: string) => void,
): Promise<ExitCode> {
  const collector = new PlanCollector()
  const exit = await check([collector])
  const found = collector.collected()
  if (found.failure) throw new AndamioError(found.failure, exit)
  if (exit !== exitCode.done && exit !== exitCode.changesFound && exit !== exitCode.unknownsFound) return exit
  const mismatches = differences(plan, found.plan)
  if (mismatches.length > 0) throw planOutdatedError(file, plan, mismatches)
  const changedResources = new Set(plan.changes.map(change => keyOf(change.host, change)))
  print(`${file} of ${plan.madeAt}: ${counted(changedResources.size, 'change')}, still up to date.\n`)
  return apply(createPlanGuard(file, plan))
}

const keyOf = (host: string, { kind, id }: Ref): string => JSON.stringify([host, kind, id])

/** Also permits resources whose state was unknown when the plan was made. */
function createPlanGuard(file: string, plan: PlanFile): (host: string, resource: Ref) => void {
  const named = new Set([...plan.changes, ...plan.unknown].map(each => keyOf(each.host, each)))
  return (host, resource) => {
    if (!named.has(keyOf(host, resource)))
      throw planOutdatedError(file, plan, [`+ ${host} ${resource.kind} ${resource.id}: would change now`])
  }
}

const maxShown = 10

function planOutdatedError(
  file: string,
  { playbook, madeAt, asked }: PlanFile,
  mismatches: readonly string[],
): AndamioError {
  return new AndamioError({
    code: 'plan-outdated',
    message: `The plan ${file} is out of date`,
    place: `${file}, of ${madeAt}`,
    cause: [
      'planned changes that no longer apply (-), and new changes (+):',
      ...truncateList(mismatches, maxShown),
    ].join('\n'),
    next: `Make a new plan: ${replanCommand(playbook, file, asked)}`,
  })
}

type Compared = Pick<Plan, 'lab' | 'hosts' | 'changes' | 'unknown'>

/** One attribute of a resource with its change: compared as a whole, and printed with the resource's other changes. */
interface AttributeChange {
  /** The resource: `cp file /etc/hosts`. */
  readonly of: string
  /** The change: `+mode 0644`. */
  readonly how: string
}

/**
 * Lists changes that only the plan has (`-`) and that only the new check has (`+`), one line per resource:
 * `- cp file /etc/hosts: +mode 0644, +content (known after create)`.
 */
export function differences(before: Compared, after: Compared): readonly string[] {
  const old = listAttributeChanges(withCurrentSecretDigests(before, after))
  const fresh = listAttributeChanges(after)
  return [...listMissing(old, fresh).map(line => `- ${line}`), ...listMissing(fresh, old).map(line => `+ ${line}`)]
}

/**
 * The plan with its digests of secrets replaced by current ones if the two cannot be compared: the plan was made on
 * another machine, under another key.
 */
function withCurrentSecretDigests<T extends Compared>(plan: T, now: Compared): T {
  const found = new Map(now.changes.map(change => [placeOf(change), change]))
  const comparable = (value: Json, current: Json) => {
    const [planned, present] = [value, current].map(each => (typeof each === 'string' ? keyOfDigest(each) : undefined))
    return planned && present && planned !== present ? current : value
  }
  const changes = plan.changes.map(change => {
    const current = found.get(placeOf(change))
    if (!current) return change
    const [before, after] = [comparable(change.before, current.before), comparable(change.after, current.after)]
    return { ...change, before, after }
  })
  return { ...plan, changes }
}

const placeOf = ({ host, kind, id, attribute }: PlannedChange): string => JSON.stringify([host, kind, id, attribute])

function listMissing(
  from: ReadonlyMap<string, AttributeChange>,
  to: ReadonlyMap<string, AttributeChange>,
): readonly string[] {
  const byResource = new Map<string, string[]>()
  for (const [key, { of, how }] of from) if (!to.has(key)) byResource.set(of, [...(byResource.get(of) ?? []), how])
  return [...byResource].map(([of, all]) => `${of}: ${all.join(', ')}`)
}

function listAttributeChanges({ lab, hosts, changes, unknown }: Compared): ReadonlyMap<string, AttributeChange> {
  const parts = [
    { of: `lab ${lab}`, how: hosts.join(', ') },
    ...changes
      .filter(change => !isCondition(change))
      .map(change => ({ of: labelOf(change), how: showChange(change), exact: [change.before, change.after] })),
    // The reason is compared as text: rewording one outdates the saved plans that contain it.
    ...unknown.filter(each => each.kind !== 'wait').map(each => ({ of: labelOf(each), how: `unknown, ${each.why}` })),
  ]
  return new Map(parts.map(part => [JSON.stringify(part), part]))
}

const labelOf = ({ host, kind, id }: Pick<PlannedChange, 'host' | 'kind' | 'id'>): string => `${host} ${kind} ${id}`

function showChange({ attribute, before, after }: PlannedChange): string {
  if (after !== null && typeof after === 'object' && 'late' in after)
    return `${before === null ? '+' : ''}${attribute} (known after create)`
  if (before === null) return `+${attribute} ${show(after)}`
  return after === null ? `-${attribute} ${show(before)}` : `${attribute} ${show(before)} -> ${show(after)}`
}

const hash = /\b([\da-f]{12})[\da-f]{52}\b/g
const show = (value: Json): string =>
  (typeof value === 'string' && value !== '' ? value : JSON.stringify(value)).replace(hash, '$1…')
