import { randomInt } from 'node:crypto'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { CheckFailed } from '../../../engine/play/steps/checks.ts'
import { promptForLabName } from '../../../engine/play/steps/confirm.ts'
import type { Change, Notice } from '../../../engine/report/events.ts'
import { counted, duration, labelLab } from '../../../engine/report/text.ts'
import { operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { changeOf, faultTargetOf, isAnyFaultActive, undoFaults, untilRecovered } from '../../../kube/faults/faults.ts'
import { resumeDrill } from '../../../lab/commands/checkpoint/drill-faults.ts'
import { hasCluster } from '../../../lab/inventory/own-roles.ts'
import {
  type DrillRecord,
  endDrillHint,
  isDrillActive,
  readDrillRecord,
  removeDrillRecord,
  writeDrillRecord,
} from '../../../lab/state/drill-record.ts'
import { findPodData } from '../../../lab/steps/storage/pod-data.ts'
import { type Drill, drills } from './catalog.ts'
import { requireHealthyLab, startDrill, undoDrill, waitForHealthyLab } from './lifecycle.ts'

const actions: Readonly<Record<string, (run: Run) => Promise<void> | void>> = {
  list,
  random: run => start(run, undefined),
  hint,
  judge: checkRepair,
  undo: undoActiveDrill,
}

/** `what` is the name of a drill to start, or `list`, `random`, `hint`, `judge` or `undo`. */
export function drill(what: string): Step {
  const named = drills.find(({ name }) => name === what)
  const action = Object.hasOwn(actions, what) ? actions[what] : named && ((run: Run) => start(run, named))
  if (action) return defineStep({ title: 'Fault drill', perform: async run => action(run) })
  throw usageError({
    code: 'drill-unknown',
    message: `There is no drill ${JSON.stringify(what)}`,
    next: didYouMean(what, [...drills.map(({ name }) => name), ...Object.keys(actions)], 'there are'),
  })
}

const print = (run: Run, text: string, data?: Notice['data']): void =>
  run.emit({ type: 'notice', level: 'info', shown: true, text, ...(data && { data }) })

function findUnmetRequirement(run: Run, { findMissingRequirement }: Drill): string | undefined {
  if (run.lab.manualCluster) return 'a cluster that up has built'
  return hasCluster(run.lab) ? findMissingRequirement?.(run) : 'a cluster'
}

function list(run: Run): void {
  const width = Math.max(...drills.map(({ name }) => name.length))
  for (const each of drills) {
    const [{ name, summary }, needs] = [each, findUnmetRequirement(run, each)]
    print(run, `${name.padEnd(width)}  ${summary}${needs ? ` (needs ${needs})` : ''}`, {
      drill: name,
      summary,
      needs: needs ?? null,
    })
  }
  const next = `Start one by its name, or at random: ${commandFor(run.lab, 'drill', 'random')}`
  print(run, `\n${isDrillActive(run) ? `A drill is active.\n${endDrillHint(run)}` : next}`)
}

/** Throws `drill-impossible`. */
function choose(run: Run, named: Drill | undefined): Drill {
  const wanted = named ? [named] : drills
  const possible = wanted.filter(each => findUnmetRequirement(run, each) === undefined)
  if (possible.length > 0) return possible[randomInt(possible.length)] as Drill
  throw usageError({
    code: 'drill-impossible',
    message: `${named ? `The drill ${named.name}` : 'A drill'} needs ${findUnmetRequirement(run, wanted.at(-1) as Drill)}; nothing was changed`,
    place: run.lab.file,
    next: `Choose another: ${commandFor(run.lab, 'drill')}\nWith --inventory ha, every drill is possible.`,
  })
}

const consequence =
  'This breaks the lab until you repair it or undo the drill. Applications may be unavailable.\n' +
  'Volumes and etcd keep their data; pods that are replaced lose their emptyDir volumes.'

async function start(run: Run, named: Drill | undefined): Promise<void> {
  const chosen = choose(run, named)
  const faults = await chosen.plan(run, await requireHealthyLab(run))
  const losses = await findPodData(run)
  if (losses.length > 0) await run.gate.consent(losses, { reason: consequence, byName: true })
  else await promptForLabName(run, consequence, 'no drill was started')
  run.ending.remindIfEndedEarly(() =>
    isDrillActive(run)
      ? { text: `The drill may have begun. To undo it: ${commandFor(run.lab, 'drill', 'undo')}` }
      : undefined,
  )
  const changes = named ? faults.map(changeOf) : [{ attribute: 'fault', before: null, after: 'hidden' }]
  await playTask(run, 'Inject the fault', named?.name ?? 'random', changes, () => startDrill(run, chosen, faults))
  const subject = named ? `the drill ${named.name}` : 'a drill'
  if (run.options.check) return run.ending.conclude(`${subject} would break the lab "${run.lab.name}"`)
  print(run, `\n${chosen.symptom}`, { symptom: chosen.symptom })
  run.ending.suggest(commandFor(run.lab, 'drill', 'hint'), 'for a hint')
  run.ending.suggest(commandFor(run.lab, 'drill', 'judge'), 'after your repair')
  run.ending.suggest(commandFor(run.lab, 'drill', 'undo'), 'to give up')
  run.ending.conclude(`${subject} has broken the lab "${run.lab.name}", for you to repair`)
}

/** Runs `work` as a resource, so that it is reported, and skipped in check mode. */
async function playTask(run: Run, play: string, id: string, changes: readonly Change[], work: () => Promise<unknown>) {
  const resource = task({ kind: 'drill', id }, operator, changes, () =>
    work().catch(error => rethrowAsWaitTimeout(run, error)),
  )
  await playResources(run, play, cluster.name, [{ role: '', resource }])
}

function rethrowAsWaitTimeout(run: Run, error: unknown): never {
  if (!(error instanceof CheckFailed)) throw error
  throw new AndamioError({
    code: 'wait-timeout',
    message: 'Timed out waiting for the fault to take effect',
    cause: error.message,
    next: `Undo the drill: ${commandFor(run.lab, 'drill', 'undo')}`,
  })
}

/** Throws `no-drill`. */
async function requireRecord(run: Run): Promise<DrillRecord> {
  const record = await readDrillRecord(run)
  if (record) return record
  throw usageError({
    code: 'no-drill',
    message: `No drill is active on the ${labelLab(run.lab.name)}`,
    next: `Start one: ${commandFor(run.lab, 'drill', 'random')}`,
  })
}

/** Repeats the symptom and the earlier hints, and adds one. */
async function hint(run: Run): Promise<void> {
  const record = await requireRecord(run)
  const { symptom = '', hints = [] } = drills.find(({ name }) => name === record.name) ?? {}
  const hintsShown = Math.min(record.hintsShown + 1, hints.length)
  if (!run.options.check) await writeDrillRecord(run, { ...record, hintsShown })
  print(run, symptom, { symptom })
  for (const [index, text] of hints.slice(0, hintsShown).entries())
    print(run, `Hint ${index + 1} of ${hints.length}: ${text}`, { hint: text })
  if (hintsShown === hints.length - 1) print(run, 'The next hint gives the solution.')
  if (hintsShown === hints.length) print(run, `To locate the fault: ${commandFor(run.lab, 'status')}`)
}

const repairTimeoutSeconds = 180

/** Checks the user's repair. Throws `drill-not-repaired`. */
async function checkRepair(run: Run): Promise<void> {
  const record = await requireRecord(run)
  const { name, faults, hintsShown, startedAt } = record
  const seconds = Math.round((Date.now() - Date.parse(startedAt)) / 1000)
  const notRepaired = (cause: string): AndamioError =>
    new AndamioError({
      code: 'drill-not-repaired',
      message: 'The lab is not repaired yet',
      cause,
      next: `For a hint: ${commandFor(run.lab, 'drill', 'hint')}\n${endDrillHint(run)}`,
    })
  if (record.suspended?.some(({ host }) => run.hosts.found.get(host)?.is === 'running')) {
    await resumeDrill(run)
    throw notRepaired('An interrupted save or revert has removed the fault, so drill judge injects it again.')
  }
  if (await isAnyFaultActive(run, faults)) throw notRepaired('The fault is still there, or a part of it.')
  try {
    await untilRecovered(run, faults, repairTimeoutSeconds)
    await waitForHealthyLab(run, faults, repairTimeoutSeconds)
  } catch (error) {
    throw error instanceof CheckFailed ? notRepaired(`The fault is gone, but: ${error.message}`) : error
  }
  if (!run.options.check) {
    // A repair by `up` leaves the old manifest beside the new one, and `status` might later suggest the old one.
    await undoFaults(
      run,
      faults.filter(({ kind }) => kind === 'stopped'),
    )
    await removeDrillRecord(run)
  }
  const text = `Repaired, after ${duration(seconds)} and ${counted(hintsShown, 'hint')}. ${reveal(record)}`
  print(run, text, { drill: name, repaired: true, seconds, hints: hintsShown })
  run.ending.conclude(`you have solved the drill ${name}`)
}

function reveal({ name, faults }: DrillRecord): string {
  const summary = drills.find(each => each.name === name)?.summary
  return `The drill was ${name}${summary ? `: ${summary}` : ''} (${faults.map(faultTargetOf).join(', ')}).`
}

async function undoActiveDrill(run: Run): Promise<void> {
  const record = await readDrillRecord(run)
  if (!record) return print(run, `No drill is active on the ${labelLab(run.lab.name)}.`)
  const changes = record.faults
    .map(changeOf)
    .map(({ attribute, before, after }) => ({ attribute, before: after, after: before }))
  await playTask(run, 'Undo the fault', record.name, changes, () => undoDrill(run, record))
  run.ending.conclude(`the drill ${record.name} ${run.options.check ? 'would be' : 'is'} undone`)
  if (!run.options.check)
    print(run, `\nThe lab is healthy again. ${reveal(record)}`, { drill: record.name, undone: true })
}
