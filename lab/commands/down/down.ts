import { hasLabToRemove } from '../../../engine/play/confirm.ts'
import { diskLoss, hostsToRemove, sharedTarget } from '../../../engine/play/hosts.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step } from '../../../engine/play/step.ts'
import type { HostLoss } from '../../../engine/report/events.ts'
import { listCheckpoints } from '../../../engine/state/layout.ts'
import { checkpointLoss } from '../../state/checkpoints.ts'
import { removeExportMarkers } from '../../steps/storage/export-move.ts'
import { findDiskLosses, findEtcdLosses } from '../../steps/storage/host-data.ts'

const keys: HostLoss = { host: sharedTarget, what: 'its keys and certificates on this machine', consent: 'yes' }

/** Lists what `down` destroys, and asks for the lab's name. */
export const confirmDown = (): Step =>
  defineStep({
    title: 'Ask before anything is removed',
    async perform(run: Run): Promise<void> {
      if (!(await hasLabToRemove(run))) return
      const { isPartial: limited, options, lab } = run
      const hosts = hostsToRemove(run)
      // `down --yes` must not wait for hosts that do not answer.
      const skipsDiskInspection = options.yes && !options.check && !limited
      const disks = skipsDiskInspection ? hosts.map(host => diskLoss(host, 'yes')) : await findDiskLosses(run, hosts)
      const place = options.yes || options.check ? undefined : await run.provider.place?.()
      const reason = `This removes ${limited ? `${hosts.join(', ')} from ` : ''}the lab ${lab.name}${place ? `, in ${place}` : ''}.`
      const shared = limited ? [] : [keys, ...listCheckpoints(run.stateFolder).map(checkpointLoss)]
      await run.consent([...disks, ...(await findEtcdLosses(run, hosts)), ...shared], {
        reason,
        byName: true,
      })
      removeExportMarkers(run, hosts)
      // The loss checks and any backup have opened connections to hosts that are about to be removed.
      await run.lease?.release()
      await run.disconnect()
    },
  })
