import { existsSync } from 'node:fs'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { labKey } from '../../../engine/inventory/lab.ts'
import { decide } from '../../../engine/play/consent/consent.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { hasLabToRemove } from '../../../engine/play/steps/confirm.ts'
import { diskLoss, hostsToRemove, noHosts } from '../../../engine/play/steps/hosts.ts'
import { counted, formatNameRanges, labelLab } from '../../../engine/report/text.ts'
import { stateFolder } from '../../../engine/state/folders.ts'
import { listCheckpoints } from '../../../engine/state/layout.ts'
import { describeLab, findProviders, listLabs } from '../../identity/record.ts'
import { isSameInventory, portableName } from '../../inventory/selected-inventory.ts'
import { listLossesOfDown } from '../../state/losses.ts'
import { noClients } from '../../steps/access/credentials.ts'
import { forgetLab } from '../../steps/hosts/state-folder.ts'
import { uninstall } from '../../steps/hosts/uninstall.ts'
import { noSupply } from '../../steps/sources/supply.ts'
import { removeExportMarkers } from '../../steps/storage/export-move.ts'
import { findDiskLosses, findEtcdLosses } from '../../steps/storage/host-data.ts'

/** With `hostsStay`, only what `up` has installed on them is removed. */
export const downSteps = ({ hostsStay }: { readonly hostsStay: boolean }): readonly Step[] => [
  ...(hostsStay ? [uninstall()] : [confirmDown(), noSupply(), noHosts()]),
  noClients(),
  forgetLab({ hostsStay }),
  explainUnknowns(),
]

/** Lists what `down` destroys, and asks for the lab's name. */
export const confirmDown = (): Step =>
  defineStep({
    title: 'Ask before anything is removed',
    async perform(run: Run): Promise<void> {
      if (!(await hasLabToRemove(run))) return warnOfCloudLabs(run)
      const { options, lab } = run
      const limited = run.hosts.isPartial
      const hosts = hostsToRemove(run)
      const hasConsent = decide(options, 'loss') === 'yes'
      // `down --yes` must not wait for hosts that do not answer.
      const skipsDiskInspection = hasConsent && !options.check && !limited
      const disks = skipsDiskInspection ? hosts.map(diskLoss) : await findDiskLosses(run, hosts)
      const place = hasConsent ? undefined : await run.provider.place?.()
      const reason = `This removes ${limited ? `${hosts.join(', ')} from ` : ''}the ${labelLab(lab.name)}${place ? `, in ${place}` : ''}.`
      const shared = listLossesOfDown(run, hosts)
      await run.gate.consent([...disks, ...(await findEtcdLosses(run, hosts)), ...shared], {
        reason,
        byName: true,
      })
      run.ending.conclude(describeRemoval(run, hosts))
      removeExportMarkers(run, hosts)
      // The loss checks and any backup have opened connections to hosts that are about to be removed.
      await run.lease?.release()
      await run.hosts.disconnect()
    },
  })

/** A user who reads that there is nothing to remove believes that nothing costs money any more. */
function warnOfCloudLabs({ lab, emit }: Run): void {
  // The provider writes its file just before it creates the first resource.
  const others = listLabs().filter(({ key }) => key !== labKey(lab) && findProviders(stateFolder(key)).includes('ec2'))
  for (const other of others.filter(({ provider }) => provider === 'ec2')) {
    const { inventory = '' } = other
    const next =
      existsSync(inventory) && !isSameInventory(inventory, lab.file)
        ? `To remove it: ${commandFor({ asked: { inventory: portableName(inventory) } }, 'down')}`
        : `To see its hosts: ${commandFor({}, 'list')}`
    const text = `The lab ${describeLab(other)} still exists, and may cost money. ${next}`
    // With `noLab`, the plays that have nothing to remove stay hidden.
    emit({ type: 'notice', level: 'warning', text, data: { noLab: true, otherLab: other.name } })
  }
}

function describeRemoval({ lab, options, stateFolder, hosts: { isPartial } }: Run, hosts: readonly string[]): string {
  const verb = options.check ? 'would be' : isPartial && hosts.length > 1 ? 'are' : 'is'
  if (isPartial) return `${formatNameRanges(hosts) || 'no host'} ${verb} removed from the lab "${lab.name}"`
  const { length: checkpoints } = listCheckpoints(stateFolder)
  const parts = [
    hosts.length > 0 && counted(hosts.length, 'host'),
    checkpoints > 0 && counted(checkpoints, 'checkpoint'),
  ]
  const contents = parts.filter(Boolean).join(' and ')
  return `the lab "${lab.name}" ${verb} removed${contents && `, with its ${contents}`}`
}

/** If the provider's program does not answer, a plan has only unknowns. This names the cause, such as a stopped daemon. */
export const explainUnknowns = (): Step =>
  defineStep({
    title: 'Explain what is unknown',
    async perform(run: Run): Promise<void> {
      if (!run.options.check || ![...run.results.counts.values()].some(({ unknown }) => unknown > 0)) return
      // The explanation must not fail the plan, and what blocks only the creation of hosts does not matter here.
      const blockers = (await run.provider.findBlockers?.().catch(() => undefined)) ?? []
      for (const blocker of blockers) if (/^tool-|daemon/.test(blocker.code)) run.ending.reportBlocker(blocker)
    },
  })
