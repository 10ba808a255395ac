/** What an existing lab keeps of its MetalLB. */
import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { inventoryVarsOf } from '../../../engine/play/roles/role.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { ApiUnreachable } from '../../../kube/api/errors.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { announcesDefaultRangeFact, defaultRangeFor, isInRanges } from '../../../systems/metallb/pool.ts'
import { keepsMetalLbFact } from '../../../systems/metallb/presence.ts'
import metalLb from '../../../systems/metallb/system.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'

/** Its tokens are stored for as long as the lab has it, and follow a restore or a revert. No host need run to ask. */
const tokensOf = ({ stateFolder }: Run): string => join(stateFolder, `${metalLb.name}.json`)

const usesMetalLb = (run: Run): boolean => systemsIn(run).some(({ system }) => system.name === metalLb.name)

/** Precedes the steps of every playbook, so that all of them agree on the lab's systems. */
export const keepMetalLb = (): Step =>
  defineStep({
    title: 'Look for MetalLB',
    offline: true,
    async perform(run: Run): Promise<void> {
      const [host = ''] = run.lab.groups.get(controlPlaneGroup) ?? []
      const isTurnedOff = inventoryVarsOf(run.lab, host, metalLb.name).installed === false
      run.facts.set(keepsMetalLbFact, () => !isTurnedOff && existsSync(tokensOf(run)))
    },
  })

/** After its objects are pruned, so that the next LoadBalancer does not bring it back. */
export const forgetMetalLb = (): Step =>
  defineStep({
    title: 'Forget a MetalLB that is removed',
    async perform(run: Run): Promise<void> {
      const { options, hosts, ending } = run
      const hasPruned = !options.check && !options.onlyRoles && !hosts.isPartial && ending.reportedFailures.length === 0
      if (hasPruned && !usesMetalLb(run)) await rm(tokensOf(run), { force: true })
    },
  })

/** A lab whose MetalLB announces the default range goes on doing so, because its clients use those addresses. */
export const keepAnnouncedAddresses = (): Step =>
  defineStep({
    title: 'Keep the addresses that MetalLB announces',
    async perform(run: Run): Promise<void> {
      if (!usesMetalLb(run) || run.facts.get(announcesDefaultRangeFact) !== false) return
      const { lab } = run.view(cluster.name)
      const address = lab.addressOf(lab.hostsOf(controlPlaneGroup)[0] ?? '').value
      try {
        const session = await run.hosts.api(cluster)
        if (session.is === 'present' && address !== undefined)
          run.facts.set(announcesDefaultRangeFact, await announces(session.state.reader, defaultRangeFor(address)))
      } catch (error) {
        // The play of the manifests reports it.
        if (!(error instanceof ApiUnreachable)) throw error
      }
    },
  })

/** Whether the lab's pool is announced, and lies within this range. */
async function announces(reader: ClusterReader, range: string): Promise<boolean> {
  const [pool, advertisement] = await Promise.all(
    ['IPAddressPool', 'L2Advertisement'].map(kind =>
      reader.find({ apiVersion: 'metallb.io/v1beta1', kind, namespace: metalLb.name, name: 'lab' }),
    ),
  )
  const ends = stringsAt(pool, 'spec.addresses').flatMap(part => part.split('-'))
  return advertisement !== undefined && ends.every(end => isInRanges(end, [range]))
}
