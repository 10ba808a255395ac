/**
 * Applies, changes and prunes manifests on a real control plane with simulated kubelets: order, replacement, restarts,
 * autoscalers, early failures, and the objects and plans of earlier releases. Every case must leave nothing behind.
 * Needs root, the mirror's programs, Helm, kustomize, and a clone with its history.
 */
import { afterAll, afterEach, test } from 'vitest'
import { changing, installing } from '../support/manifests/applying.ts'
import { apps } from '../support/manifests/apps.ts'
import { Cluster } from '../support/manifests/cluster.ts'
import { failing } from '../support/manifests/failing.ts'
import { pruning } from '../support/manifests/pruning.ts'
import { storedFiles } from '../support/manifests/stored-files.ts'
import { upgrading } from '../support/manifests/upgrading.ts'

const cluster = await Cluster.start()
const empty = await cluster.listAll()

for (const [title, run] of Object.entries({
  ...installing,
  ...changing,
  ...apps,
  ...failing,
  ...pruning,
  ...storedFiles,
  ...upgrading,
}))
  test(title, () => run(cluster))

afterEach(async () => {
  await cluster.up({ pruneData: true })
  await cluster.expectOnly(empty)
  cluster.notices.length = 0
})
afterAll(() => cluster.stop())
