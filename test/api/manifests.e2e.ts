/**
 * Applies, changes and prunes manifests on a real control plane with simulated kubelets: order, replacement, restarts,
 * autoscalers, early failures, and the objects and plans of earlier releases. Every case must leave nothing behind.
 * Needs root, the mirror's programs, Helm, kustomize, and a clone with its history.
 * npm run e2e -- manifests [PATTERN]
 */
import { changing, installing } from '../support/manifests/applying.ts'
import { apps, prepareRegistry } from '../support/manifests/apps.ts'
import { Cluster, isolate } from '../support/manifests/cluster.ts'
import { failing } from '../support/manifests/failing.ts'
import { pruning } from '../support/manifests/pruning.ts'
import { upgrading } from '../support/manifests/upgrading.ts'
import { proof, prove } from '../support/proof.ts'

await isolate(prepareRegistry)
const chosen = new RegExp(process.argv[2] ?? '')
const cases = Object.entries({ ...installing, ...changing, ...apps, ...failing, ...pruning, ...upgrading }).filter(
  ([title]) => chosen.test(title),
)
const cluster = await Cluster.start()

await proof(
  'the manifest pipeline',
  async () => {
    const empty = await cluster.listAll()
    for (const [title, run] of cases) {
      cluster.notices.length = 0
      // The cases are independent, and `prove` has counted a failure.
      await prove(title, () => run(cluster)).catch(() => undefined)
      await cluster.up({ pruneData: true })
      await cluster.expectOnly(empty)
    }
  },
  () => cluster.stop(),
)
