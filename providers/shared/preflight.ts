import { mkdir } from 'node:fs/promises'
import { AndamioError } from '../../engine/errors.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Failure, Json } from '../../engine/report/events.ts'
import type { Answer } from '../../engine/resource/resource.ts'
import { predictFirstBootProbe } from '../local/pristine.ts'
import { once } from './call-tool.ts'
import { keyOf } from './image-record.ts'

/** Collects problems once, for both uses: `--check` reports all of them, a run ends with the first. */
export function preflightChecks(
  stateFolder: string,
  findAll: () => Promise<readonly Failure[]>,
): Required<Pick<Provider, 'preflight' | 'findBlockers'>> {
  const findBlockers = once(findAll)
  return {
    async preflight() {
      const [failure] = await findBlockers()
      if (failure) throw new AndamioError(failure)
      await mkdir(stateFolder, { recursive: true, mode: 0o700 })
    },
    findBlockers,
  }
}

/** The offset of a machine's clock does not depend on its image. */
export const clockAssertion = /^assertion clock /

/** Resource kinds whose first-boot state is the same on Debian 12, where it was recorded, and any other image. */
const sameOnAllImages = ['apt-repository', 'assertion', 'nfs-export']
/** Assertions about disks: their size depends on the image. All other assertions hold for every image. */
const diskAssertions = /^(disk|free space) /
/** Parts that only some images have: clients for shared folders and volumes, and home folders. */
const imageDependent =
  /^(nfs-common|open-iscsi|rpcbind\.service|nfs-mountd\.service|\/etc\/nfs\.conf\.d(\/.*)?|\/(home|opt|root)(\/.*)?)$/

/**
 * Predicts probe results for a new machine from a published Debian 12 or Ubuntu 24.04 image, without a recording: the
 * lab's files, packages and package sources are absent. The rest (packages in some images, swap, modules, settings,
 * names) stays unknown until the first machine with that image exists.
 */
export function predictStockImageProbe(host: string, kind: string, id: string): Answer<Json> | undefined {
  if (imageDependent.test(id) || diskAssertions.test(id)) return undefined
  const answer = predictFirstBootProbe(host, kind, id)
  return answer?.is === 'absent' || sameOnAllImages.includes(kind) ? answer : undefined
}

/** For a custom image: predicts only the clock, which is never recorded and would stay unknown in every plan. */
export const predictCustomImageProbe = (host: string, kind: string, id: string): Answer<Json> | undefined =>
  clockAssertion.test(keyOf(kind, id)) ? predictFirstBootProbe(host, kind, id) : undefined
