import { type Eventual, known, Late } from '../resource/late.ts'
import type { Absent, Present, Resource } from '../resource/resource.ts'
import { compare, removal } from './content.ts'
import { partBlocker, partText, partWarnings, removalBlocker, rootFile } from './file-part.ts'
import { checkName, checkPath } from './names.ts'
import { type Mounted, type UnitState, unitProbe } from './systemd-probe.ts'
import { applyUnit, type UnitSpec, unitChanges, unitRemoval } from './unit.ts'

export interface MountOptions {
  /** `/dev/sdb1`, `10.0.0.5:/srv/share`, or a path with `type: 'none', options: ['bind']`. */
  readonly what: Eventual<string>
  readonly where: string
  readonly type: string
  readonly options?: readonly string[]
}

const networkTypes = new Set(['nfs', 'nfs4', 'cifs', 'ceph', 'glusterfs'])

/** Returns the unit name that systemd requires for a mount: `/mnt/nfs-share` is `mnt-nfs\x2dshare.mount`. */
export function mountUnit(where: string): string {
  const hex = (char: string) => `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`
  const name = where.slice(1).replace(/^\.|[^A-Za-z0-9:_./]/g, hex)
  return `${name.replaceAll('/', '-')}.mount`
}

/**
 * A file system that is mounted now and at boot by its own mount unit, because fstab belongs to the installer and would
 * have to be edited in place. A change of any setting remounts it.
 */
export function mount({ what, where, type, options = [] }: MountOptions): Resource<UnitState> {
  checkWhere(where)
  checkName('file system type', type, /^[a-z0-9._-]+$/)
  for (const option of options) checkName('mount option', option, /^[A-Za-z0-9_.=:/-]+$/)
  const text = (source: string): string => {
    checkName('mount source', source, /^[A-Za-z0-9_.:/[\]@-]+$/)
    return [
      `[Unit]\nDescription=${source} on ${where}\n`,
      `[Mount]\nWhat=${source}\nWhere=${where}\nType=${type}`,
      options.length > 0 ? `Options=${options.join(',')}\n` : '',
      `[Install]\nWantedBy=${networkTypes.has(type) ? 'remote-fs.target' : 'local-fs.target'}\n`,
    ].join('\n')
  }
  const unit = mountUnit(where)
  const file = rootFile(`/etc/systemd/system/${unit}`, what instanceof Late ? what.map(text) : text(what))
  const desired: UnitSpec = { unit, inputs: [], enabled: true, running: true, file }
  const isBind = options.includes('bind') || options.includes('rbind')
  /** Reported only if something else is mounted there; without any mount, `running` differs. */
  const diffSource = (mounted: Mounted) => compare({ source: what }, { source: mounted.source })
  return {
    kind: 'mount',
    id: where,
    probe: unitProbe({ unit, inputs: [], file: file.path, where, bindOf: isBind ? known(what) : undefined }),
    diff: (current, will) => [
      ...unitChanges(desired, current, will),
      ...(current.is === 'present' && current.state.mounted ? diffSource(current.state.mounted) : []),
    ],
    refuse: partBlocker(file),
    warnings: partWarnings(file),
    texts: current => [partText('file', file, current.is === 'present' ? current.state.file : null)],
    apply: (on, current) => applyUnit(on, desired, hasOtherSource(current, diffSource) ? markStale(current) : current),
  }
}

const checkWhere = (where: string) => checkName('mount point', checkPath(where), /^[A-Za-z0-9_.:/@-]+$/)

const hasOtherSource = (current: Present<UnitState> | Absent, diffSource: (mounted: Mounted) => readonly unknown[]) =>
  current.is === 'present' && current.state.mounted !== null && diffSource(current.state.mounted).length > 0

/** Marks the unit as stale, which forces a remount. */
const markStale = (current: Present<UnitState> | Absent): Present<UnitState> | Absent =>
  current.is === 'present' ? { ...current, state: { ...current.state, stale: ['source'] } } : current

/** Removes the mount, now and at boot. Fails if it is in use. */
export function mountAbsent(where: string): Resource<UnitState> {
  const unit = mountUnit(checkWhere(where))
  const path = `/etc/systemd/system/${unit}`
  return {
    kind: 'mount',
    id: where,
    probe: unitProbe({ unit, inputs: [], file: path, where }),
    diff: current => (current.is === 'present' && current.state.file ? removal() : []),
    refuse: removalBlocker(path),
    apply: async on => {
      await on.run(unitRemoval(unit, path), { what: `unmount ${where}`, timeoutSeconds: 180 })
    },
  }
}
