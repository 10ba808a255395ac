import { ask } from '../../../engine/resource/ask.ts'
import { present } from '../../../engine/resource/resource.ts'
import { equal, holds, prove } from '../proof.ts'
import { startControlPlane } from '../real-control-plane.ts'

import { controlPlane, list, namespaceRef, open, refusal, session } from './stage.ts'

/** A restart of the API, changed credentials, a missing API. */
export async function trouble(): Promise<void> {
  await prove('reads wait while the API server restarts', async () => {
    const restarted = controlPlane.restartApi()
    await session.writer.until(
      'state of the API after its restart',
      60,
      async () => (await session.reader.readiness()).ready || 'the API server is not ready',
    )
    await restarted
    holds((await session.reader.get(namespaceRef)) !== undefined, 'its data are still there')
  })

  await prove('changed credentials are read again, and a server with another authority gets no request', async () => {
    const other = await startControlPlane('other')
    try {
      let reads = 0
      const renewed = await open(() =>
        ++reads === 1 ? other.adminConf.replace(/server: .*/, serverLine()) : controlPlane.adminConf,
      )
      holds((await renewed.reader.get(namespaceRef)) !== undefined, 'the API answers in the end')
      equal(reads, 2, 'number of times that admin.conf was read')
      await renewed.close()
      const wrong = await open(() => other.adminConf.replace(/server: .*/, serverLine()))
      equal((await refusal(wrong.reader.get(namespaceRef))).failure.code, 'cluster-unreachable', 'the code')
      await wrong.close()
    } finally {
      await other.stop()
    }
  })

  await prove('an unreachable API is unknown, not absent', async () => {
    await controlPlane.stopApi()
    const [resource] = list()
    holds(resource !== undefined, 'there is a resource')
    const answers = await ask([resource], { session: async () => present(session) })
    equal(answers.get(resource)?.is, 'unknown', 'the answer')
  })
}

const serverLine = (): string => controlPlane.adminConf.match(/server: .*/)?.[0] ?? ''
