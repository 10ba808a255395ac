import { existsSync, lstatSync, readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { parseDocument } from 'yaml'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { playResources } from '../../../engine/play/plays/play.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import type { Change, HostLoss, Notice } from '../../../engine/report/events.ts'
import { formatNameRanges, formatSize, labelLab } from '../../../engine/report/text.ts'
import { operator } from '../../../engine/resource/resource.ts'
import { task } from '../../../engine/resource/task.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { checkpointsFolder, foldersIn, labLayout } from '../../../engine/state/layout.ts'
import { decodeTextFile } from '../../../engine/state/text-file.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { pinnedVersion } from '../../../kube/source.ts'
import { findPartsDamage, readLabParts } from '../../../mirror/lab-parts.ts'
import { isHostRunning } from '../../../providers/local/host-process.ts'
import { migrateSavedDrill } from '../../migrations/04-drill-faults.ts'
import { type CopyOptions, findSymbolicLink, measureState } from '../../state/checkpoint-store/state-copy.ts'
import {
  CheckpointStore,
  type Draft,
  type Manifest,
  requireValidName,
  type SavedHost,
} from '../../state/checkpoint-store/store.ts'
import { checkpointLoss, listLossesOfRevert } from '../../state/losses.ts'
import { hasWarning, remindOfUnfinished } from '../../state/unfinished.ts'
import { storeProtection } from '../../steps/hosts/protect.ts'
import { partsOfRun } from '../../steps/sources/parts.ts'
import { describeAge, listAncestorBackups, rewriteHistory } from '../backup/history.ts'
import { suspendDrill } from './drill-faults.ts'
import { confirmEndedPods } from './ended-pods.ts'
import { findBootBlocker, powerOff, requireStartable, shutDown, start } from './power.ts'
import { listWorkingParts, requestsPart } from './working-parts.ts'

type Action = (run: Run, store: CheckpointStore, name: string) => Promise<void>

const actions: ReadonlyMap<string, Action> = new Map(Object.entries({ list, save, revert, delete: remove }))

export function checkpoint(verb: string, name = ''): readonly Step[] {
  const action = actions.get(verb)
  if (!action)
    throw usageError({
      message: `checkpoint has no action ${JSON.stringify(verb)}`,
      next: didYouMean(verb, [...actions.keys()], 'there are'),
    })
  if (action === list && name) throw usageError({ message: 'checkpoint list takes no name', next: 'Leave it out.' })
  if (action !== list && !name)
    throw usageError({ message: `checkpoint ${verb} needs a name`, next: `Add it: checkpoint ${verb} NAME` })
  if (name) requireValidName(name)
  return [
    defineStep({ title: 'Require local hosts', offline: true, perform: requireLocalLab }),
    defineStep({ title: 'Checkpoint', perform: run => action(run, new CheckpointStore(run.stateFolder), name) }),
  ]
}

async function requireLocalLab({ lab }: Run): Promise<void> {
  if (lab.provider === 'local') return
  throw usageError({
    code: 'checkpoint-impossible',
    message: `Only local labs have checkpoints; with the provider ${lab.provider}, use: ${commandFor(lab, 'backup')}`,
  })
}

async function list(run: Run, store: CheckpointStore): Promise<void> {
  const rows = store.names.map(name => summarize(store, name)).sort((a, b) => `${a.time}`.localeCompare(`${b.time}`))
  if (rows.length === 0)
    return print(run, `The ${labelLab(run.lab.name)} has no checkpoint. To save one: ${commandTo(run, 'save', 'NAME')}`)
  const width = Math.max(...['NAME', ...store.names].map(name => name.length))
  const format = (name: string, age: string, size: string, hosts: string): string =>
    [name.padEnd(width), age.padEnd(14), size.padStart(9), hosts].join('  ')
  print(run, format('NAME', 'SAVED', 'SIZE', 'HOSTS'))
  for (const row of rows) {
    const hosts = row.problem ? `unusable: ${row.problem}` : formatNameRanges(row.hosts)
    print(run, format(row.checkpoint, row.time ? ageOf(row.time) : '', formatSize(row.bytes), hosts), row)
  }
}

function summarize(store: CheckpointStore, name: string) {
  const known = { checkpoint: name, bytes: store.measure(name) }
  try {
    const { time, hosts } = store.read(name)
    return { ...known, time, hosts: hosts.map(host => host.name), problem: null }
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    return { ...known, time: null, hosts: [], problem: error.failure.cause ?? error.message }
  }
}

async function save(run: Run, store: CheckpointStore, name: string): Promise<void> {
  const { lab, stateFolder, options } = run
  if (store.names.includes(name))
    throw usageError({
      code: 'checkpoint-exists',
      message: `The ${labelLab(lab.name)} already has a checkpoint ${name}`,
      next: `Choose another name, or delete it first: ${commandTo(run, 'delete', name)}`,
    })
  refuseLinkedStore(run)
  const hosts = await describeHosts(run)
  const running = hosts.filter(({ wasRunning }) => wasRunning)
  const inventory = decodeTextFile(readFileSync(lab.file))
  const bytes = measureState(stateFolder)
  await requireRoom(run, bytes, hosts)
  await requireStartable(run, running)
  const blocker = findBootBlocker(run, running)
  if (blocker) throw new AndamioError(blocker)
  await confirmEndedPods(run, listRunning(hosts))
  const [working, backups] = [await listWorkingParts(run), await listAncestorBackups(run)]
  await suspendDrill(run, listRunning(hosts))

  let outcome = 'No checkpoint was saved.'
  if (running.length > 0) remindIfEndedEarly(run, () => outcome)
  await shutDown(run)
  const copy = (copying: CopyOptions) => store.draftSave(name, { hosts, working, backups, inventory }, copying)
  const draft = await copyDisks(run, copy).catch(async (error: unknown) => {
    await store.removeDrafts()
    // The copy's error is the one to report; the reminder covers hosts that stay stopped.
    if (!run.signal.aborted) await start(run, running, working).catch(() => undefined)
    throw error
  })
  const change = { attribute: 'disks', before: null, after: formatNameRanges(hosts.map(host => host.name)) }
  await playChange(run, 'Save the checkpoint', name, change, async () => {
    await draft?.commit()
    outcome = `The checkpoint ${name} is saved.`
    run.ending.isRepeatable = false
  }).finally(() => draft && store.removeDrafts())
  remindOfUnfinished(run, 'checkpoint')
  await start(run, running, working)
  if (options.check) return run.ending.conclude(`the checkpoint ${name} would take up to ${formatSize(bytes)}`)
  run.ending.suggest(commandTo(run, 'revert', name), 'to go back to it')
  const state = running.length === 0 ? 'stopped and saved' : 'saved'
  run.ending.conclude(
    `the lab "${lab.name}" is ${state} as the checkpoint ${name}, of ${formatSize(store.measure(name))}`,
  )
}

const listRunning = (hosts: readonly SavedHost[]): readonly string[] =>
  hosts.flatMap(({ name, wasRunning }) => (wasRunning ? name : []))

/** A revert moves the disks by renaming them. Across file systems it could be neither completed nor undone. */
function refuseLinkedStore({ stateFolder }: Run): void {
  const folder = checkpointsFolder(stateFolder)
  if (!lstatSync(folder, { throwIfNoEntry: false })?.isSymbolicLink()) return
  throw usageError({
    code: 'checkpoint-impossible',
    message: "Checkpoints must be in the lab's state folder",
    cause: `${folder} is a symbolic link`,
    next: 'Move its target into its place.',
  })
}

/** Throws `checkpoint-impossible` unless all disks can be copied, and their hosts started again. */
async function describeHosts({ lab, stateFolder }: Run): Promise<SavedHost[]> {
  const impossible = (cause: string, next: string) =>
    usageError({ code: 'checkpoint-impossible', message: `The ${labelLab(lab.name)} cannot be saved`, cause, next })
  const existing = listHostsWithDisk(stateFolder)
  if (existing.length === 0)
    throw impossible(
      'it has no hosts',
      `If you meant another lab, give its --inventory. To build this one: ${commandFor(lab, 'up')}`,
    )
  const unlisted = existing.filter(host => !lab.selected.includes(host)).join(', ')
  if (unlisted)
    throw impossible(
      `the inventory no longer lists ${unlisted}, which therefore could not be started again`,
      `Put ${unlisted} back into ${lab.file} until the checkpoint is saved.`,
    )
  const damage = findPartsDamage(stateFolder)
  if (damage) throw impossible(`${damage.place} is damaged, and a revert would need it`, damage.next ?? '')
  const link = findSymbolicLink(stateFolder)
  if (link) throw impossible(`${link} is a symbolic link`, 'Move its target into its place.')
  const hosts = lab.hosts.filter(({ name }) => existing.includes(name))
  return Promise.all(
    hosts.map(async ({ name, groups, size }) => ({
      name,
      groups,
      size: size as SavedHost['size'],
      wasRunning: await isHostRunning(labLayout(stateFolder).host(name)),
    })),
  )
}

function listHostsWithDisk(stateFolder: string): readonly string[] {
  const layout = labLayout(stateFolder)
  return foldersIn(layout.hosts).filter(host => existsSync(layout.host(host).disk))
}

async function revert(run: Run, store: CheckpointStore, name: string): Promise<void> {
  const { lab, options } = run
  refuseLinkedStore(run)
  const manifest = store.read(name)
  const starting = chooseHostsToStart(run, manifest)
  const saved = `the checkpoint ${name}, saved ${ageOf(manifest.time)}`
  await requireRoom(run, store.measure(name), manifest.hosts)
  await requireStartable(run, starting)
  const inventoryChange = describeInventoryChange(run, store, name)
  // Not refused, because `up` can start the lab in another way, and nothing else gets at the checkpoint's data.
  const blocker = findBootBlocker(run, starting, store.stateOf(name))
  if (blocker) run.warnOnce(`The revert will leave the hosts stopped, because ${blocker.cause}. ${blocker.next}`)
  await consent(run, [...listLosses(run, manifest), ...listLossesOfRevert(run, store.stateOf(name))], {
    reason: `The ${labelLab(lab.name)} returns to ${saved}.`,
    next: `To keep the present state too: ${commandTo(run, 'save', 'NAME')}`,
  })

  const history = await rewriteHistory(run, manifest)
  const drill = await migrateSavedDrill({ lab, stateFolder: store.stateOf(name) }, listRunning(manifest.hosts))
  const draft = await copyDisks(run, copying => store.draftRevert(name, copying, { ...history, ...drill }))
  let outcome = 'The revert was not completed.'
  remindIfEndedEarly(run, () => outcome)
  try {
    await powerOff(run)
    await playChange(
      run,
      'Revert the disks',
      name,
      { attribute: 'disks', before: 'current', after: name },
      async () => {
        await draft?.commit()
        outcome = `All disks are back at ${saved}.`
        partsOfRun(run).reload()
      },
    )
  } finally {
    if (draft) await store.removeDrafts()
  }
  if (inventoryChange) run.ending.remind(inventoryChange)
  if (!options.check) remindOfUnfinished(run, 'checkpoint')
  const wasStopped = listRunning(manifest.hosts).length === 0
  const working = wasStopped ? guessWorkingParts(run, starting) : manifest.working
  // Requests follow the inventory, so they may ask for what this lab never had.
  const expected = working.filter(part => !inventoryChange || part !== requestsPart)
  await start(run, starting, expected).catch((error: unknown) => {
    if (!wasStopped || !(error instanceof AndamioError) || error.failure.code !== 'lab-not-ready') throw error
    run.ending.remind(
      `The cluster does not work, and perhaps did not before the save: ${error.failure.cause}. ${error.failure.next}`,
    )
  })
  if (options.check) return run.ending.conclude(`the lab "${lab.name}" would go back to ${saved}`)
  if (starting.length === 0) run.ending.suggest(commandFor(lab, 'up'), 'to start it, and apply the inventory')
  else if (expected.length === 0)
    run.ending.suggest(commandFor(lab, 'status'), 'to see whether its services have started')
  run.ending.conclude(`the lab "${lab.name}" is ${starting.length === 0 ? 'stopped and ' : ''}back at ${saved}`)
}

/** Nobody knows what worked in a lab that was saved stopped. A cluster that `up` has finished probably did. */
function guessWorkingParts(run: Run, hosts: readonly SavedHost[]): readonly string[] {
  const nodes = run.hosts.inGroup('cluster').filter(node => hosts.some(({ name }) => name === node))
  if (nodes.length === 0 || run.lab.manualCluster || hasWarning(run, 'checkpoint')) return []
  return [...nodes.map(name => `Node ${name}`), requestsPart]
}

/** Those that ran at the save. A checkpoint of a stopped lab does not stop one that runs now. */
function chooseHostsToStart({ hosts: { found } }: Run, { hosts }: Manifest): readonly SavedHost[] {
  const running = hosts.filter(({ wasRunning }) => wasRunning)
  const runsNow = [...found.values()].some(({ is }) => is === 'running' || is === 'unknown')
  return running.length === 0 && runsNow ? hosts : running
}

const listLosses = ({ stateFolder }: Run, { hosts }: Manifest): readonly HostLoss[] =>
  listHostsWithDisk(stateFolder).map(host =>
    hosts.some(({ name }) => name === host)
      ? { host, what: 'all changes to its disk since the checkpoint', consent: 'yes' }
      : { host, what: 'the whole host', detail: 'which was added since the checkpoint', consent: 'yes' },
  )

/** Without comments, layout and `protect`, which a revert does not concern. */
const readInventory = (file: string): unknown =>
  existsSync(file) && { ...parseDocument(decodeTextFile(readFileSync(file))).toJS(), protect: undefined }

/** An inventory that was edited before the save, and applied after it, is unchanged but differs from the lab too. */
function describeInventoryChange(run: Run, store: CheckpointStore, name: string): string | undefined {
  const { selected, file } = run.lab
  const saved = store.read(name).hosts.map(host => host.name)
  const [pinned, version] = [
    pinnedVersion(run.view(sharedTarget)),
    readLabParts(store.stateOf(name))?.versions.kubernetes,
  ]
  const effects = Object.entries({
    create: formatNameRanges(selected.filter(host => !saved.includes(host))),
    remove: formatNameRanges(saved.filter(host => !selected.includes(host))),
    'move to Kubernetes': version && pinned !== version && pinned,
  }).flatMap(([verb, object]) => (object ? `, and ${verb} ${object}` : []))
  const [earlier, consequence] = [store.inventoryOf(name), `The next up would apply it${effects.join('')}.`]
  if (!isDeepStrictEqual(readInventory(earlier), readInventory(file)))
    return `The inventory has changed since the checkpoint. ${consequence} The earlier one is ${earlier}`
  return effects.length > 0 ? `The inventory differs from the checkpoint. ${consequence}` : undefined
}

async function remove(run: Run, store: CheckpointStore, name: string): Promise<void> {
  const size = formatSize(store.measure(name))
  await consent(run, [checkpointLoss(name)], { ignoresBackups: true })
  const change = { attribute: 'size', before: size, after: null }
  await playChange(run, 'Delete the checkpoint', name, change, () => store.delete(name))
  run.ending.conclude(`the checkpoint ${name}, of ${size}, ${run.options.check ? 'would be' : 'is'} deleted`)
}

/** As in a restore, `protect: false` in the inventory lifts the protection at once. */
async function consent(run: Run, ...question: Parameters<Run['gate']['consent']>): Promise<void> {
  run.gate.storesProtection = true
  await run.gate.consent(...question)
  await storeProtection().perform(run)
}

/** A shutdown and a boot write to each disk. */
const spareBytesPerHost = 2e8

/** Also with reflinks, whose blocks are copied as the hosts write to them. */
async function requireRoom(run: Run, bytes: number, hosts: readonly SavedHost[]): Promise<void> {
  const [needed, free] = [bytes + hosts.length * spareBytesPerHost, await freeBytesAt(run.stateFolder)]
  if (needed <= free) return
  throw new AndamioError({
    code: 'disk-full',
    message: 'This machine has no room for a copy of the disks; nothing was changed',
    place: run.stateFolder,
    cause: `about ${formatSize(needed)} are needed, and ${formatSize(free)} are available`,
    next: `Free some space. To look for a checkpoint that you no longer need: ${commandTo(run, 'list')}`,
  })
}

/** Reports the progress of the copy. Undefined in check mode. */
async function copyDisks(run: Run, copy: (options: CopyOptions) => Promise<Draft>): Promise<Draft | undefined> {
  if (run.options.check) return undefined
  const began = performance.now()
  const event = () => ({ type: 'progress', task: 'copy disks', seconds: (performance.now() - began) / 1000 }) as const
  const onProgress = (done: number, total: number) =>
    run.emit({ ...event(), done: Math.round(done / 1e6), total: Math.round(total / 1e6), unit: 'MB' })
  const draft = await copy({ signal: run.signal, onProgress }).catch((error: unknown) => {
    run.emit({ ...event(), ended: 'failed' })
    throw error
  })
  run.emit({ ...event(), ended: 'ok' })
  return draft
}

const playChange = (run: Run, title: string, id: string, change: Change, apply: () => Promise<void>): Promise<void> =>
  playResources(run, title, sharedTarget, [
    { role: 'checkpoint', resource: task({ kind: 'checkpoint', id }, operator, [change], apply) },
  ])

function remindIfEndedEarly(run: Run, describeOutcome: () => string): void {
  const advice = `If hosts are stopped, start them: ${commandFor(run.lab, 'up')}`
  run.ending.remindIfEndedEarly(() => ({ text: `${describeOutcome()} ${advice}` }))
}

const ageOf = (time: string): string => describeAge(Date.now() - Date.parse(time))

const commandTo = ({ lab }: Run, ...args: readonly string[]): string => commandFor(lab, 'checkpoint', ...args)

const print = (run: Run, text: string, data?: Notice['data']): void =>
  run.emit({ type: 'notice', level: 'info', shown: true, text, ...(data && { data }) })
