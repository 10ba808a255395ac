import type { Change, Failure } from '../report/events.ts'
import { type Eventual, known, Late } from '../resource/late.ts'
import type { HostProbe } from '../resource/probe.ts'
import {
  type Absent,
  type Declarer,
  type Present,
  present,
  type Resource,
  type WillChange,
} from '../resource/resource.ts'
import { compare, removal } from './content.ts'
import { partBlocker, partText, partWarnings, removalBlocker, rootFile, stateOf } from './file-part.ts'
import {
  adviseOnLine,
  decodePath,
  formatPlace,
  type LinePlace,
  mayBeEdited,
  readNumberedLines,
} from './foreign-lines.ts'
import { checkName, checkPath } from './names.ts'
import { section, unescapeMount } from './path-state.ts'
import { type Mounted, type UnitState, unitProbe } from './systemd-probe.ts'
import { applyUnit, type UnitSpec, unitChanges, unitRemoval } from './unit.ts'

export interface MountOptions {
  /**
   * `/dev/sdb1`, `UUID=...`, `LABEL=...`, `10.0.0.5:/srv/share`, or a path with `type: 'none', options: ['bind']`.
   */
  readonly what: Eventual<string>
  /** An absolute path without a backslash. */
  readonly where: string
  readonly type: string
  readonly options?: readonly string[]
}

/** `isManaged`: a role of the host declares fstab, and may remove the line later. */
type FstabLine = LinePlace & { readonly source: string; readonly atBoot: boolean; readonly isManaged: boolean }

/** `fstab` has the lines for this mount point, if there are any. */
type MountState = UnitState & { readonly fstab?: readonly FstabLine[] }

const networkTypes = new Set(['nfs', 'nfs4', 'cifs', 'ceph', 'glusterfs'])

const escapeBytes = (text: string): string => Buffer.from(text).toString('hex').replace(/../g, '\\x$&')

/** Replaces a tag by the link that udev makes for it, so that systemd waits for the device at boot. */
function resolveTag(source: string): string {
  const [, tag, , value] = /^((?:PART)?(?:UUID|LABEL))=("?)(.+)\2$/.exec(source) ?? []
  if (tag === undefined || value === undefined) return source
  return `/dev/disk/by-${tag.toLowerCase()}/${value.replace(/[^\w#+.:=@\x80-\uffff-]/g, escapeBytes)}`
}

/** In a unit file, a backslash may join two lines, and a space at either end of a value is dropped. */
const unitValue = /^(?! )[^\\\0-\x1f\x7f]+(?<! )$/

/** Returns the unit name that systemd requires for a mount: `/mnt/nfs-share` is `mnt-nfs\x2dshare.mount`. */
export function mountUnit(where: string): string {
  const name = where.slice(1).replace(/^\.|[^A-Za-z0-9:_./]+/g, escapeBytes)
  return `${name.replaceAll('/', '-')}.mount`
}

/**
 * A file system that is mounted now and at boot by its own mount unit, because fstab belongs to the installer and would
 * have to be edited in place. A change of any setting remounts it. A line of fstab with another source for the same
 * path stays, and gets a warning.
 */
export function mount({ what, where, type, options = [] }: MountOptions): Resource<MountState> {
  checkWhere(where)
  checkName('file system type', type, /^[a-z0-9._-]+$/)
  for (const option of options) checkName('mount option', option, /^[A-Za-z0-9_.=:/@+%-]+$/)
  const resolve = (given: string): string => resolveTag(checkName('mount source', given, unitValue))
  const source = what instanceof Late ? what.map(resolve) : resolve(what)
  const text = (source: string): string => {
    const lines = [
      `[Unit]\nDescription=${source} on ${where}\n`,
      `[Mount]\nWhat=${source}\nWhere=${where}\nType=${type}`,
      options.length > 0 ? `Options=${options.join(',')}\n` : '',
      `[Install]\nWantedBy=${networkTypes.has(type) ? 'remote-fs.target' : 'local-fs.target'}\n`,
    ]
    return lines.join('\n').replaceAll('%', '%%')
  }
  const unit = mountUnit(where)
  const file = rootFile(`/etc/systemd/system/${unit}`, source instanceof Late ? source.map(text) : text(source))
  const desired: UnitSpec = { unit, inputs: [], enabled: true, running: true, file }
  const isBind = options.includes('bind') || options.includes('rbind')
  /** Reported only if something else is mounted there; without any mount, `running` differs. */
  const diffSource = (mounted: Mounted) => compare({ source }, { source: mounted.source })
  const device = known(source)?.startsWith('/dev/') ? known(source) : undefined
  const probe = unitProbe({
    unit,
    inputs: [],
    file: file.path,
    where,
    bindOf: isBind ? known(source) : undefined,
    device,
  })
  return {
    kind: 'mount',
    id: where,
    probe: withFstab(probe, where),
    probeFor: declarer => withFstab(probe, where, declarer),
    diff: (current, will) => [
      ...unitChanges(desired, current, will),
      ...(current.is === 'present' && current.state.mounted ? diffSource(current.state.mounted) : []),
    ],
    refuse: partBlocker(file),
    warnings: current => [
      ...partWarnings(file)(current),
      ...linesAtBoot(current)
        .filter(line => known(source) !== undefined && resolveTag(line.source) !== known(source))
        .map(
          line =>
            `${formatPlace(line)} has ${line.source} for ${where}, which \`mount -a\` may mount on top. ${adviseRemoval(line)}`,
        ),
    ],
    texts: current => [partText('file', file, current.is === 'present' ? current.state.file : null)],
    apply: (on, current) => applyUnit(on, desired, hasOtherSource(current, diffSource) ? markStale(current) : current),
  }
}

const checkWhere = (where: string) => checkName('mount point', checkPath(where), unitValue)

const unknownUnit: UnitState = {
  load: 'not-found',
  active: 'inactive',
  enabled: '',
  stale: [],
  file: null,
  mounted: null,
}

/** Adds the lines of fstab for this mount point. systemd knows a new line only after a reload. */
function withFstab(probe: HostProbe<UnitState>, where: string, declarer?: Declarer): HostProbe<MountState> {
  const isDeclared = (path: string): boolean =>
    declarer?.listAll().some(({ resource }) => resource.kind === 'file' && resource.id === path) ?? false
  return {
    ...probe,
    parse: output => {
      const answer = probe.parse(output)
      if (answer.is === 'unknown' || output === 'no systemctl') return answer
      const fstab = readNumberedLines(section(output, 'fstab')).flatMap(({ text, file, line }) => {
        const [source = '', point = '', noauto] = text.split(' ')
        if (decodePath(point) !== where) return []
        return [{ file, line, source: unescapeMount(source), atBoot: noauto !== '1', isManaged: isDeclared(file) }]
      })
      return fstab.length > 0 ? present({ ...(stateOf(answer) ?? unknownUnit), fstab }) : answer
    },
  }
}

const linesAtBoot = (current: Present<MountState> | Absent): readonly FstabLine[] =>
  (stateOf(current)?.fstab ?? []).filter(({ atBoot }) => atBoot)

/** A role that edits fstab may edit only other lines. */
const adviseRemoval = ({ isManaged }: FstabLine): string =>
  isManaged ? 'Remove that line, unless your role already does.' : 'Remove that line.'

/** A file system in memory loses its files. Those of a mount that a role has declared are known to be temporary. */
function mountRemoval(where: string, state: MountState | null): readonly Change[] {
  const type = state?.mounted?.type
  if (state?.file || (type !== 'tmpfs' && type !== 'ramfs')) return removal()
  const loses = [{ what: `the files in the ${type} at ${where}`, consent: 'given' }] as const
  return removal().map(change => ({ ...change, loses }))
}

const hasOtherSource = (current: Present<UnitState> | Absent, diffSource: (mounted: Mounted) => readonly unknown[]) =>
  current.is === 'present' && current.state.mounted !== null && diffSource(current.state.mounted).length > 0

/** Marks the unit as stale, which forces a remount. */
const markStale = (current: Present<UnitState> | Absent): Present<UnitState> | Absent =>
  current.is === 'present' ? { ...current, state: { ...current.state, stale: ['source'] } } : current

/** Until a reload, nfs-server requires the mount of a folder that is no longer exported, and would stop with it. */
const forgetRemovedExports = 'if [ -d /run/systemd/generator/nfs-server.service.d ]; then systemctl daemon-reload; fi\n'

/**
 * Removes the mount, now and at boot, also one that was made by hand. Fails if it is in use. It is refused while a line
 * of fstab mounts it at boot, unless a role edits that file; the line then gets a warning. A tmpfs or ramfs that was
 * mounted by hand is reported as a loss of data.
 */
export function mountAbsent(where: string): Resource<MountState> {
  const unit = mountUnit(checkWhere(where))
  const path = `/etc/systemd/system/${unit}`
  const probe = unitProbe({ unit, inputs: [], file: path, where })
  const hasLinks = (state: MountState | null): boolean => Boolean(state?.file) || state?.enabled === 'enabled'
  const findLine = (current: Present<MountState> | Absent, will: WillChange): FstabLine | undefined =>
    stateOf(current)?.fstab?.find(({ file, atBoot, isManaged }) => atBoot && !isManaged && !mayBeEdited(file, will))
  return {
    kind: 'mount',
    id: where,
    probe: withFstab(probe, where),
    probeFor: declarer => withFstab(probe, where, declarer),
    diff: (current, will) =>
      hasLinks(stateOf(current)) || stateOf(current)?.mounted || findLine(current, will)
        ? mountRemoval(where, stateOf(current))
        : [],
    refuse: (current, will) => {
      const line = findLine(current, will)
      return line ? mountedAtBoot(where, line) : removalBlocker(path)(current, will)
    },
    warnings: current =>
      linesAtBoot(current).map(line => `${formatPlace(line)} mounts ${where} at boot. ${adviseRemoval(line)}`),
    apply: async (on, current) => {
      await on.run(forgetRemovedExports + unitRemoval(unit, path, hasLinks(stateOf(current))), {
        what: `unmount ${where}`,
        timeoutSeconds: 180,
      })
    },
  }
}

const mountedAtBoot = (where: string, line: FstabLine): Failure => ({
  code: 'declared-elsewhere',
  message: `${formatPlace(line)} mounts ${where} at boot`,
  cause: 'mountAbsent does not edit that file',
  next: adviseOnLine(line),
})
