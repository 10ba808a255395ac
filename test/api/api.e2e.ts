/**
 * Tests kube/ against a real kube-apiserver and etcd on loopback: apply, diff, drift, refusals, readiness, pruning,
 * tokens, draining, kubeadm's addons, an unhealthy control plane, a restart of the API, changed credentials. Needs the
 * mirror's programs; `npm run e2e -- api`.
 */
import { setFlagsFromString } from 'node:v8'
import { addonsOf } from '../support/api/addons.ts'
import { controlPlaneOf } from '../support/api/control-plane.ts'
import { fileManager } from '../support/api/file-manager.ts'
import { manifests } from '../support/api/manifests.ts'
import { nodes } from '../support/api/nodes.ts'
import { own } from '../support/api/own-manifests.ts'
import { pruning } from '../support/api/pruning.ts'
import { begin, end, session } from '../support/api/stage.ts'
import { trouble } from '../support/api/trouble.ts'
import { figure, proof, prove } from '../support/proof.ts'

// The same small heap as playbooks; with a larger one, the memory figure would be higher.
setFlagsFromString('--optimize-for-size')

await proof(
  'kube/ against a real API server',
  async () => {
    await begin()
    await prove('the API server starts', () =>
      session.writer.until(
        'the API',
        60,
        async () => (await session.reader.readiness()).ready || 'the API server is ready',
      ),
    )
    await manifests()
    await pruning()
    await nodes()
    await controlPlaneOf()
    await own()
    await fileManager()
    await addonsOf()
    await trouble()
    figure('memory', process.memoryUsage().rss / 1e6, { atMost: 150 }, 'MB')
  },
  end,
)
