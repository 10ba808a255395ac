// What a changed image means for the pods and the images that exist.

import { AndamioError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import type { Loss } from '../../../engine/report/events.ts'
import { type ImageVersion, type LoadedImage, qualifyName, shortenName, stripTag } from '../../../kube/images/loaded.ts'
import type { ImageUser } from '../../../kube/images/users.ts'
import { indexBy } from '../../../kube/manifest/catalog.ts'
import { describeAge } from '../backup/history.ts'

type Advised = Pick<Run, 'emit' | 'lab' | 'ending'>

const formatUsers = (users: readonly ImageUser[]): string =>
  [
    ...new Set(
      users.map(({ workload, namespace }) => (namespace === 'default' ? workload : `${workload} in ${namespace}`)),
    ),
  ].join(', ')

/** `users` were read before the names got their new images. */
export function adviseOnAdded(
  run: Advised,
  added: readonly ImageVersion[],
  earlier: readonly ImageVersion[],
  users: readonly ImageUser[],
): void {
  // A container that lacks its image would try again by itself, but only after up to five minutes.
  const outdated = added.flatMap(({ name, digest }) =>
    users.filter(user => user.name === name && (user.isMissing || (user.imageId && !user.imageId.endsWith(digest)))),
  )
  const foreign = outdated.filter(({ name, imageId }) => imageId && !earlier.some(image => image.name === name))
  for (const [name, group] of indexBy(foreign, user => [user.name]))
    run.ending.remind(
      `${formatUsers(group)} got ${shortenName(name)} from elsewhere, and will get your image at the next restart. ` +
        `To undo that: ${commandFor(run.lab, 'image', 'remove', shortenName(name))}`,
    )
  suggestRestarts(run, outdated)
  const [first] = added
  if (first && !users.some(user => added.some(({ name }) => name === user.name))) {
    const deployment = stripTag(first.name).replace(/.*\//, '').replace(/[._]+/g, '-')
    const args = ['create', 'deployment', deployment, '--image', shortenName(first.name)]
    run.ending.suggest(commandFor(run.lab, 'kubectl', ...args), 'to run it')
  }
}

function suggestRestarts(run: Advised, outdated: readonly ImageUser[]): void {
  const workloads = outdated.filter(({ workload }) => !workload.startsWith('pod/'))
  const pods = outdated.filter(user => !workloads.includes(user) && !user.isMissing)
  if (pods.length > 0) run.ending.summarize('to recreate', formatUsers(pods))
  if (workloads.length > 0) run.ending.summarize('to restart', formatUsers(workloads))
  for (const [namespace, group] of indexBy(workloads, user => [user.namespace])) {
    const args = ['rollout', 'restart', '-n', namespace, ...new Set(group.map(({ workload }) => workload))]
    run.ending.suggest(commandFor(run.lab, 'kubectl', ...args), 'to run the new image')
  }
}

/** Tutorials load what they have built, but `image build` leaves nothing in Docker. */
export function adviseOnNotFound(error: AndamioError, source: string, loaded: readonly LoadedImage[]): AndamioError {
  const image = loaded.find(({ name }) => name === qualifyName(source))
  if (!image) return error
  const age = describeAge(Date.now() - Date.parse(image.time))
  const next = `The lab got ${shortenName(image.name)} ${age}. After \`image build\`, skip the load and go on with kubectl.`
  return new AndamioError({ ...error.failure, next }, error.exit)
}

/** For the same reason, Docker's image may be older than the lab's. */
export function warnIfOlder(
  run: Advised,
  added: ImageVersion,
  created: number | undefined,
  loaded: readonly LoadedImage[],
): void {
  const replaced = loaded.find(({ name, digest }) => name === added.name && digest !== added.digest)
  if (!replaced || created === undefined || created >= Date.parse(replaced.time)) return
  run.ending.remind(
    `This ${shortenName(added.name)} was built ${describeAge(Date.now() - created)}, before the lab got its previous one. ` +
      'If that came from `image build`, build it again, and skip the load.',
  )
}

/** Only the removal of an image that pods use needs consent. */
export function describeRemoval(name: string, users: readonly ImageUser[]): Loss {
  const [what, using] = [`the image ${shortenName(name)}`, formatUsers(users.filter(user => user.name === name))]
  return using ? { what, detail: `which is in use by ${using}`, consent: 'yes' } : { what, consent: 'given' }
}
