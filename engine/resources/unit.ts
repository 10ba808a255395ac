import type { Change } from '../report/events.ts'
import type { Health } from '../resource/health.ts'
import type { HostWriter } from '../resource/host.ts'
import type { Absent, Present, Ref, Resource, WillChange } from '../resource/resource.ts'
import { flatRefs, inputsOf, type Refs, withoutSharedStamp } from '../resource/stamp.ts'
import { raw, sh } from '../shell/sh.ts'
import { type Content, compare, type DesiredState, hasLine, removal } from './content.ts'
import {
  type FilePart,
  partBlocker,
  partChanges,
  partText,
  partWarnings,
  removalBlocker,
  rootFile,
  stateOf,
  withFile,
} from './file-part.ts'
import { isFromUser } from './host-defaults.ts'
import { checkName } from './names.ts'
import { findMissingPrerequisite } from './prerequisites.ts'
import {
  hashInputsScript,
  markerOf,
  missingLinksScript,
  type UnitState,
  unitFiles,
  unitProbe,
  writeMarker,
} from './systemd-probe.ts'
import { logScript, watchStartScript } from './unit-members.ts'

export interface UnitSpec {
  /** The unit's name with its suffix: `nginx.service`. */
  readonly unit: string
  readonly enabled?: boolean
  readonly running?: boolean
  /** Files that the unit reads at its start; it is stale if one has changed since. */
  readonly inputs: readonly string[]
  /** It has `freshAfter`, and so is restarted even if `running` is not declared. */
  readonly staysFresh?: boolean
  readonly file?: FilePart
  readonly reload?: boolean
  readonly validate?: string
  /** It counts as running only with its members, and is watched after its start. */
  readonly isWatched?: boolean
}

const running = (state: UnitState | undefined): boolean => state?.active === 'active' || state?.active === 'reloading'
/**
 * A unit without an [Install] section cannot be enabled, and starts when something needs it, so there is nothing to
 * change.
 */
const statesCountedAsEnabled = new Set(['enabled', 'static', 'alias', 'indirect', 'generated', 'transient'])
const isEnabled = (enabled: string, file: FilePart | undefined): boolean =>
  statesCountedAsEnabled.has(enabled) && !(file && isLostWithNewFile(enabled, file))

/** States that belong to another file, e.g. a link, and end when the resource's own file replaces it. */
const statesOfOtherFiles = new Set(['generated', 'alias', 'transient'])
const isLostWithNewFile = (enabled: string, { content }: FilePart): boolean =>
  statesOfOtherFiles.has(enabled) || (enabled === 'static' && hasLine(content, '[Install]', true))
const linkedStates = new Set(['enabled', 'partly-enabled', 'enabled-runtime', 'linked'])

/** The members that do not run although the unit does. */
const listDown = (state: UnitState | undefined): readonly string[] =>
  (running(state) ? (state?.members ?? []) : []).flatMap(({ id, isDown }) => (isDown ? id : []))

export function unitChanges(
  desired: UnitSpec,
  current: Present<UnitState> | Absent,
  will: WillChange,
): readonly Change[] {
  const state = current.is === 'present' ? current.state : undefined
  const file = desired.file ? partChanges('file', desired.file, state?.file ?? null) : []
  const attributes: Record<string, boolean> = {}
  if (desired.enabled !== undefined) attributes.enabled = desired.enabled
  if (desired.running !== undefined) attributes.running = desired.running
  const found = {
    enabled: desired.enabled ? isEnabled(state?.enabled ?? '', desired.file) : linkedStates.has(state?.enabled ?? ''),
    // A unit in a restart loop has neither started nor stopped.
    running: running(state) || (desired.running === false && /activating$/.test(state?.active ?? '')),
  }
  return [
    ...file,
    ...compare(attributes as DesiredState, found),
    ...(desired.running
      ? listDown(state).map(id => ({ attribute: `member ${id}`, before: 'down', after: 'running' }))
      : []),
    ...staleChanges(desired, state, will, file.length > 0),
  ]
}

/** A unit that still runs with older files must be restarted; the change names those files. */
function staleChanges(
  { running: shouldRun, staysFresh, inputs, file }: UnitSpec,
  state: UnitState | undefined,
  will: WillChange,
  fileChanges: boolean,
): readonly Change[] {
  if (!(shouldRun ?? staysFresh) || !state || !running(state)) return []
  const changing = inputs.filter(path => will.change({ kind: 'file', id: path }))
  const stale = new Set([...state.stale, ...changing, ...(fileChanges && file ? [file.path] : [])])
  // Without `running`, only what the role names is a reason for a restart.
  if (!shouldRun) stale.delete(unitFiles)
  if (stale.size === 0) return []
  return [
    {
      attribute: 'has read',
      before: `an older ${withoutSharedStamp([...stale].sort()).join(', ')}`,
      after: 'the current one',
    },
  ]
}

export const daemonReload = 'daemon-reload'
const atBoot = 'at boot'

export const unitExists = 'exists'

const isUnitPath = (path: string): boolean => /^\/(etc|run|(usr\/(local\/)?)?lib)\/systemd\/system\//.test(path)

/**
 * systemd keeps the files of a loaded unit in memory, also while it is inactive, so a timer would start the old
 * command. Any other change of the unit includes the reload.
 */
function reloadChanges({ unit }: UnitSpec, current: Present<UnitState> | Absent, will: WillChange): readonly Change[] {
  const state = stateOf(current)
  const names = [unit, unit.replace(/@.*\./, '@.')]
  const changing = (will.earlier?.() ?? []).filter(ref => ref.kind === 'file' && isUnitPath(ref.id) && will.change(ref))
  // A new unit is read when it is first used, unless a package has loaded it before its drop-in was written.
  const isOwn = ({ id }: Ref): boolean =>
    names.some(name => id.includes(`/${name}.d/`) || (state !== null && id.endsWith(`/system/${name}`)))
  const isNeeded = state?.stale.includes(unitFiles) || changing.some(isOwn)
  return isNeeded ? [{ attribute: daemonReload, before: 'needed', after: 'done' }] : []
}

/** `systemctl enable` succeeds for such a unit, and does nothing. */
const lacksInstallSection = ({ enabled, file }: UnitSpec): boolean =>
  enabled === true && file !== undefined && !hasLine(file.content, '[Install]', true)

const asStatic = (change: Change): Change =>
  change.attribute === 'enabled' ? { attribute: atBoot, before: null, after: 'not started' } : change

/** Changes only what differs; a running unit is restarted only if it is stale. */
export async function applyUnit(
  on: HostWriter,
  desired: UnitSpec,
  current: Present<UnitState> | Absent,
  unseen: WillChange = { change: () => false },
): Promise<void> {
  const state = current.is === 'present' ? current.state : undefined
  const changes = unitChanges(desired, current, unseen)
  const differs = (attribute: string) => changes.some(change => change.attribute.split(' ')[0] === attribute)
  // systemctl does not enable an alias, and disabling a unit removes its aliases.
  const unit = desired.file ? desired.unit : (state?.id ?? desired.unit)
  const steps = ['export LC_ALL=C']
  // A permanent mask and a runtime mask are independent, and both may exist.
  if (state?.load === 'masked' && (desired.enabled || desired.running))
    steps.push(sh`systemctl unmask --no-reload -- ${unit}; systemctl unmask --runtime -- ${unit}`)
  if (desired.enabled && linkedStates.has(state?.enabled ?? '') && (differs('enabled') || differs('file')))
    steps.push(sh`[ -z "$(${raw(missingLinksScript([unit]))})" ] || systemctl reenable --no-reload -- ${unit}`)
  const isNew = desired.running === true && isNotLoaded(state)
  if (differs('enabled') && !desired.enabled) steps.push(sh`systemctl disable --runtime --no-reload -- ${unit}`)
  if (differs('enabled'))
    steps.push(sh`systemctl ${desired.enabled ? 'enable' : 'disable'} ${isNew ? ['--no-reload'] : []} -- ${unit}`)
  if (!differs('enabled') || isNew) steps.push(reloadWhereNeeded(desired, state))
  if (differs('running') && !desired.running) steps.push(sh`systemctl stop -- ${unit}`)
  const startsUnit = (desired.running && differs('running')) || differs('has')
  const members = (state?.members ?? []).map(({ id }) => id)
  const verb = startVerb(desired, state)
  if (startsUnit || differs('member')) {
    steps.push(...validateCommands(desired))
    if (members.length > 0) steps.push(sh`systemctl reset-failed -- ${members} 2>/dev/null || :`)
    if (startsUnit) steps.push(...startCommands(desired, { id: unit, verb, isNew }))
    if (desired.isWatched) steps.push(watchStartScript(unit, members))
  }
  const what = startsUnit ? `systemctl ${verb} ${unit}` : `apply the declared state of ${unit}`
  await on.run(steps.join('\n'), { what, timeoutSeconds: 300, ...withFile(desired.file, state?.file ?? null) })
}

function validateCommands({ unit, validate }: UnitSpec): readonly string[] {
  if (validate === undefined) return []
  return [
    sh`(
${raw(validate)}
) >&2 || { echo ${`The configuration is not valid; ${unit} is unchanged.`} >&2; exit 1; }`,
  ]
}

/** systemd restarts a unit that cannot reload. Changes of the unit itself always need a restart. */
function startVerb({ running: shouldRun, reload, inputs }: UnitSpec, state: UnitState | undefined): string {
  if (!running(state)) return 'start'
  const reloadable = new Set(inputs)
  const verb = reload && state?.stale.every(path => reloadable.has(path)) ? 'reload-or-restart' : 'restart'
  // Someone may have stopped it since the probe.
  return shouldRun ? verb : `try-${verb}`
}

/**
 * Enabling makes systemd reload all of its units, which takes seconds on a small host. A unit that is not loaded yet is
 * read when it starts; its dependants matter only at the next boot.
 */
const isNotLoaded = (state: UnitState | undefined): boolean => state === undefined || state.load === 'not-found'

/**
 * Earlier resources may have changed the unit's files, so check again whether a daemon-reload is needed. If the
 * resource's file replaces a package's, systemd does not detect that by itself.
 */
function reloadWhereNeeded({ unit, file, inputs }: UnitSpec, state: UnitState | undefined): string {
  // An input may be the file of another unit, such as the service of a timer.
  if (state?.stale.includes(unitFiles) || inputs.some(isUnitPath)) return 'systemctl daemon-reload'
  return sh`case $(systemctl show --property=NeedDaemonReload,LoadState,FragmentPath -- ${unit}) in
  (*=yes*|*=not-found*) systemctl daemon-reload ;;
  (*${file ? `FragmentPath=${file.path}` : ''}*) ;;
  (*) systemctl daemon-reload ;;
esac`
}

/** Exit status of systemctl for a unit that does not run and whose file is invalid. */
const notLoadedExitCode = 5

/** Stops a unit, and removes its file and its marker. Fails if the unit is in use. */
export const unitRemoval = (unit: string, path: string, hasLinks = true): string => sh`
${raw(hasLinks ? sh`systemctl disable --no-reload -- ${unit}` : '')}
systemctl stop -- ${unit} || [ $? = ${notLoadedExitCode} ]
rm -f -- ${path} ${markerOf(unit)}
systemctl daemon-reload
systemctl reset-failed -- ${unit} 2>/dev/null || :`

function startCommands(
  { unit, inputs, file }: UnitSpec,
  { id, verb, isNew }: { readonly id: string; readonly verb: string; readonly isNew: boolean },
): readonly string[] {
  const watchedPaths = file ? [...inputs, file.path] : inputs
  return [
    ...(watchedPaths.length > 0 ? [hashInputsScript(watchedPaths)] : []),
    // Earlier failures count against the restart limit; an explicit start resets them.
    ...(isNew ? [] : [sh`systemctl reset-failed -- ${unit} 2>/dev/null || :`]),
    sh`systemctl ${verb} -- ${unit} || {
  ${raw(logScript(id))}; exit 1
}`,
    ...(watchedPaths.length > 0 ? [writeMarker(unit)] : []),
  ]
}

export interface SystemdUnitOptions {
  /** `nfs-server` or `nfs-server.service`; an instance of a template, such as `getty@tty2`. */
  readonly name: string
  /**
   * Starts at boot. Unchanged if undefined; a unit that cannot be enabled counts as enabled. A `unitFile` needs an
   * `[Install]` section.
   */
  readonly enabled?: boolean
  /**
   * Runs now, and so do the services that it groups, such as `postgresql@15-main`. One that dies within 3 s of its start
   * fails the run. Unchanged if undefined.
   */
  readonly running?: boolean
  /**
   * Files, packages or any other resources that it uses: if it runs, it is restarted when one has changed since its
   * start. Only `running: true` starts a stopped unit.
   */
  readonly freshAfter?: Refs
  /** `systemctl reload` makes it read those files again, so it needs no restart for them. */
  readonly reload?: boolean
  /**
   * POSIX sh that must succeed before the unit is started, restarted or reloaded: `nginx -t`. Otherwise it keeps
   * running unchanged.
   */
  readonly validate?: string
  /** Content of the unit file in /etc/systemd/system. With `running: true` or `freshAfter`, a change restarts it. */
  readonly unitFile?: Content
}

/** Like systemd, adds `.service` to a name without a suffix. */
function unitName(name: string): string {
  const suffixed = /\.(service|socket|target|timer|mount|automount|swap|path|slice|scope|device)$/.test(name)
    ? name
    : `${name}.service`
  return checkName('unit name', suffixed, /^[A-Za-z0-9@_:\\-][A-Za-z0-9@_.:\\-]{1,254}$/)
}

/** Refuses a template unit: `systemctl show` fails on one, which would break the probe of all units of the play. */
function instanceName(name: string): string {
  const unit = unitName(name)
  if (!/@\.\w+$/.test(unit)) return unit
  throw new TypeError(`${unit} is a template: declare it as the file ${ownFile(unit)}, and each instance as a unit`)
}

/** Refers to a unit, for `alters` of the resource that starts it. */
export const unitRef = (name: string): Ref => ({ kind: 'systemd-unit', id: unitName(name) })

const ownFile = (unit: string): string => `/etc/systemd/system/${unit}`

/**
 * A systemd unit: its state at boot, its current state, and whether it has read the current version of its files. A
 * restart follows from that state, not from an event. If its unit file or a drop-in has changed, systemd reads them
 * again, also for a unit that does not run.
 */
export function systemdUnit(options: SystemdUnitOptions): Resource<UnitState> {
  const unit = instanceName(options.name)
  const watches = flatRefs(options.freshAfter)
  const inputs = inputsOf(watches)
  const file: FilePart | undefined =
    options.unitFile === undefined ? undefined : rootFile(ownFile(unit), options.unitFile)
  const { enabled, running, reload, validate } = options
  const desired = {
    unit,
    inputs,
    ...(enabled !== undefined && { enabled }),
    ...(running !== undefined && { running }),
    ...(options.freshAfter && { staysFresh: true }),
    ...(file && { file }),
    ...(reload && { reload }),
    ...(validate !== undefined && { validate }),
    isWatched: isFromUser(options),
  }
  const readsMembers = desired.isWatched && running === true
  const probed = { unit, inputs, readsMembers, ...(file && { file: file.path }) }
  // With a misspelled name, `freshAfter` would restart nothing.
  const mustExist = (): boolean => Boolean(resource.site && options.freshAfter) && running === undefined
  const resource: Resource<UnitState> = {
    kind: 'systemd-unit',
    id: unit,
    after: [...watches, { kind: 'file', id: ownFile(unit) }],
    watches,
    probe: unitProbe(probed),
    ...(!running && { probeFor: () => unitProbe({ ...probed, verifiesReload: true }) }),
    ...(running && { health: unitHealth(unit, readsMembers) }),
    ...((reload || validate) && { wish: { reload: reload ?? false, validate: validate ?? '' } }),
    diff: (current, will) => {
      const changes = unitChanges(desired, current, will)
      if (changes.length === 0 && current.is === 'absent' && mustExist()) return compare({ [unitExists]: true }, {})
      // The lab's own units have a `unitFile`, or are restarted by their roles.
      if (changes.length === 0 && resource.site && !running) return reloadChanges(desired, current, will)
      return lacksInstallSection(desired) ? changes.map(asStatic) : changes
    },
    // A later resource may write a drop-in, which must not fail the run.
    ...(!running && { isSettled: current => unitChanges(desired, current, { change: () => false }).length === 0 }),
    refuse: (current, will) =>
      file
        ? partBlocker(file)(current, will)
        : current.is === 'absent' && (enabled || running || mustExist())
          ? findMissingPrerequisite(`systemd-unit ${unit}`, [{ kind: 'systemd-unit', id: unit }], will)
          : undefined,
    warnings(current, changes) {
      const skipped = this.site && running === undefined && explainSkippedRestart(desired, current, changes)
      // A drop-in may have the section.
      const isStatic = lacksInstallSection(desired) && (changes.length > 0 || stateOf(current)?.enabled === 'static')
      const notAtBoot =
        isStatic &&
        `${unit} will not start at boot: its unitFile has no [Install] section. Add one, with WantedBy=${bootTargetOf(unit)}.`
      return [...(file ? partWarnings(file)(current) : []), ...[skipped, notAtBoot].flatMap(text => text || [])]
    },
    texts: current => (file ? [partText('file', file, current.is === 'present' ? current.state.file : null)] : []),
    apply: async (on, current, unseen = { change: () => false }) => {
      const isReloadOnly = resource.diff(current, unseen).some(({ attribute }) => attribute === daemonReload)
      if (isReloadOnly) await on.run('systemctl daemon-reload', { what: `load ${unit} again`, timeoutSeconds: 300 })
      else await applyUnit(on, desired, current, unseen)
    },
    adviseOn(remaining) {
      const down = remaining.find(({ attribute }) => /^(running$|member )/.test(attribute))
      return running && down ? adviseOnExit(down.attribute.split(' ')[1] ?? unit) : undefined
    },
  }
  return resource
}

const bootTargetOf = (unit: string): string => (unit.endsWith('.timer') ? 'timers.target' : 'multi-user.target')

/** For a unit whose role does not declare `running`. One that was stopped on purpose needs no explanation. */
function explainSkippedRestart(
  { unit, staysFresh }: UnitSpec,
  current: Present<UnitState> | Absent,
  changes: readonly Change[],
): string | false {
  if (!staysFresh) {
    const hasOldFile =
      current.is === 'present' && running(current.state) && changes.some(({ attribute }) => attribute === 'file')
    return (
      hasOldFile && `${unit} keeps running with its old unit file. To restart it, add running: true or freshAfter: [].`
    )
  }
  return (
    stateOf(current)?.active === 'failed' &&
    `${unit} has failed, and only running: true would start it. See \`journalctl -u ${unit}\` on the host.`
  )
}

/** `systemctl start` succeeds for a simple service before its program has run. */
const adviseOnExit = (unit: string): string =>
  `The unit has exited: see \`journalctl -u ${unit}\` on the host. ` +
  'A service of Type=oneshot counts as running only with RemainAfterExit=yes.'

function unitHealth(unit: string, readsMembers: boolean): Health<UnitState> {
  return {
    probe: unitProbe({ unit, inputs: [], readsMembers }),
    findOutage(current, host) {
      const part = `${unit.replace(/\.service$/, '')} on ${host}`
      if (current.is === 'absent') return { part, state: 'is not installed' }
      const down = listDown(current.state)
      if (down.length > 0) return { part, state: `is not running (${down.join(', ')} is down)` }
      if (running(current.state)) return undefined
      return {
        part,
        state: current.state.active === 'inactive' ? 'is stopped' : `is not running (${current.state.active})`,
      }
    },
  }
}

/** Removes a unit file in /etc/systemd/system and stops the unit. A unit of a package is not changed. */
export function systemdUnitAbsent(name: string): Resource<UnitState> {
  const unit = instanceName(name)
  const path = ownFile(unit)
  return {
    kind: 'systemd-unit',
    id: unit,
    probe: unitProbe({ unit, inputs: [], file: path }),
    diff: current => (current.is === 'present' && current.state.file ? removal() : []),
    refuse: removalBlocker(path),
    apply: async on => {
      await on.run(unitRemoval(unit, path), { what: `remove ${unit}`, timeoutSeconds: 300 })
    },
  }
}
