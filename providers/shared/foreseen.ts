import { mkdir } from 'node:fs/promises'
import { AndamioError } from '../../engine/errors.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Failure, Json } from '../../engine/report/events.ts'
import type { Answer } from '../../engine/resource/resource.ts'
import { pristineAnswer } from '../local/pristine.ts'
import { once } from './call-tool.ts'
import { keyOf } from './image-record.ts'

/** Collects problems once, for both uses: `--check` reports all of them, a run ends with the first. */
export function foreseen(
  stateFolder: string,
  troubles: () => Promise<readonly Failure[]>,
): Required<Pick<Provider, 'preflight' | 'findBlockers'>> {
  const findBlockers = once(troubles)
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
export const neverOfAnImage = /^assertion clock /

/** Kinds that answer alike on the first boot of Debian 12, where the answers were recorded, and of any other image. */
const alike = ['apt-repository', 'assertion', 'nfs-export']
/** Assertions about disks: their size depends on the image. All other assertions hold for every image. */
const ofDisks = /^(disk|free space) /
/** Parts that only some images have: clients for shared folders and volumes, and home folders. */
const perhaps =
  /^(nfs-common|open-iscsi|rpcbind\.service|nfs-mountd\.service|\/etc\/nfs\.conf\.d(\/.*)?|\/(home|opt|root)(\/.*)?)$/

/**
 * Predicts the answers of a machine that will be made from a published image of Debian 12 or Ubuntu 24.04, without a
 * recording: files and packages of the lab are missing, and so are its package sources. The rest (packages in some
 * images, swap, modules, settings, names) stays unknown until the first machine with that image exists.
 */
export function pristineGuest(host: string, kind: string, id: string): Answer<Json> | undefined {
  if (perhaps.test(id) || ofDisks.test(id)) return undefined
  const answer = pristineAnswer(host, kind, id)
  return answer?.is === 'absent' || alike.includes(kind) ? answer : undefined
}

/** For an image of the user's choice. No record has the clock, which would otherwise stay unknown in every plan. */
export const pristineCustomGuest = (host: string, kind: string, id: string): Answer<Json> | undefined =>
  neverOfAnImage.test(keyOf(kind, id)) ? pristineAnswer(host, kind, id) : undefined
