import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { cluster, controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { ApiUnreachable } from '../../../kube/api/errors.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import { stringsAt } from '../../../kube/manifest/references.ts'
import { announcesDefaultRangeFact, defaultRangeFor, isInRanges } from '../../../systems/metallb/pool.ts'
import metalLb from '../../../systems/metallb/system.ts'
import { systemsIn } from '../../inventory/lab-systems.ts'

/** A lab whose MetalLB announces the default range goes on doing so, because its clients use those addresses. */
export const keepAnnouncedAddresses = (): Step =>
  defineStep({
    title: 'Keep the addresses that MetalLB announces',
    async perform(run: Run): Promise<void> {
      const isUsed = systemsIn(run).some(({ system }) => system.name === metalLb.name)
      if (!isUsed || run.facts.get(announcesDefaultRangeFact) !== false) return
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
