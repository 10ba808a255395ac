import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { Late } from '../../engine/resource/late.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { directory } from '../../engine/resources/directory.ts'
import { file } from '../../engine/resources/file.ts'
import { nfsExport, nfsExportAbsent } from '../../engine/resources/nfs-export.ts'
import { template } from '../../engine/resources/template.ts'
import { systemdUnit, systemdUnitAbsent } from '../../engine/resources/unit.ts'
import { sh } from '../../engine/shell/sh.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { saveScript, scheduledSnapshotFolder } from '../../kube/backup/snapshot.ts'
import { externalEtcdHostsOf } from '../../kube/control-plane/etcd.ts'
import { keepNewestScript } from '../../kube/control-plane/snapshot-rotation.ts'

const here = (name: string): URL => new URL(name, import.meta.url)
const script = '/usr/local/sbin/etcd-snapshot'
const [service, timer] = ['etcd-snapshot.service', 'etcd-snapshot.timer']

export const etcdSnapshots = defineRole({
  name: 'etcd-snapshots',
  summary: 'Saves snapshots of etcd on the storage host, by a timer on the hosts of etcd.',
  vars: {
    /** Number of snapshots that are kept; 0 takes none. */
    keep: 0,
    /** As OnCalendar in systemd.time(7). */
    schedule: 'hourly',
  },
  resources({ keep, schedule }, view) {
    if (!Number.isInteger(keep) || keep < 0) throw new TypeError(`keep is ${keep}, not a number of snapshots`)
    if (!/^[\w*:,./~ -]+$/.test(schedule)) throw new TypeError(`${schedule} is not a systemd calendar event`)
    if (keep === 0 || !timerHosts(view).includes(view.host)) return [snapshotTimerAbsent]
    return [
      file({
        path: script,
        mode: '0755',
        content: template(here('etcd-snapshot.eta'), { saveScript, keepNewestScript, keep }),
      }),
      systemdUnit({ name: 'etcd-snapshot', unitFile: template(here(service), { script, source: mountSource(view) }) }),
      systemdUnit({
        name: timer,
        unitFile: template(here(timer), { schedule }),
        enabled: true,
        running: true,
        validate: sh`systemd-analyze calendar ${schedule}`,
      }),
    ]
  },
})

/** The timer does nothing on a host without etcd, so both groups get it, whether etcd is stacked or external. */
const timerHosts = ({ lab }: Pick<RoleView, 'lab'>): readonly string[] => [
  ...lab.hostsOf(controlPlaneGroup),
  ...externalEtcdHostsOf(lab),
]

function mountSource({ host, lab }: RoleView) {
  const [storage] = lab.hostsOf('storage')
  if (storage === undefined)
    throw new TypeError('the snapshots are kept on a host in the group storage, and there is none')
  if (storage === host) return `--bind ${scheduledSnapshotFolder}`
  return lab.addressOf(storage).map(address => `-t nfs -o nfsvers=4.1 ${address}:${scheduledSnapshotFolder}`)
}

const timerAbsent = systemdUnitAbsent(timer)
export const snapshotTimerAbsent: AnyResource = {
  ...timerAbsent,
  async apply(on, current) {
    await on.run(sh`rm -f ${script} /etc/systemd/system/${service}`, { what: `remove ${service}` })
    await timerAbsent.apply(on, current)
  },
}

/** A separate UID, so that pods cannot read the snapshots. */
const uid = 10002

export const etcdSnapshotStore = defineRole({
  name: 'etcd-snapshot-store',
  summary:
    "Exports a folder for etcd's snapshots to the control planes and an external etcd alone. Snapshots stay when the timer is removed.",
  vars: {},
  resources(_, { lab }) {
    const isUsed = timerHosts({ lab }).some(host => lab.varsOf(host, etcdSnapshots).keep > 0)
    if (!isUsed) return [nfsExportAbsent(scheduledSnapshotFolder)]
    const to = Late.all('addresses of the control planes', timerHosts({ lab }).map(lab.addressOf))
    const options = ['rw', 'sync', 'no_subtree_check', 'all_squash', `anonuid=${uid}`, `anongid=${uid}`]
    return [
      directory({ path: scheduledSnapshotFolder, owner: uid, mode: '0700' }),
      nfsExport({ path: scheduledSnapshotFolder, to, options }),
    ]
  },
})
