import assert from 'node:assert'
import { expect } from 'vitest'
import { probeResources } from '../../../engine/resource/probe-runner.ts'
import { present } from '../../../engine/resource/resource.ts'
import { startControlPlane } from '../real-control-plane.ts'
import { step } from '../step.ts'

import { controlPlane, list, namespaceRef, open, refusal, session } from './stage.ts'

/** A restart of the API, changed credentials, a missing API. */
export function trouble(): void {
  step('reads wait while the API server restarts', async () => {
    const restarted = controlPlane.restartApi()
    await session.writer.until(
      'state of the API after its restart',
      60,
      async () => (await session.reader.readiness()).ready || 'the API server is not ready',
    )
    await restarted
    assert((await session.reader.get(namespaceRef)) !== undefined, 'its data are still there')
  })

  step('changed credentials are read again, and a server with another authority gets no request', async () => {
    const other = await startControlPlane('other')
    try {
      let reads = 0
      const renewed = await open(() =>
        ++reads === 1 ? other.adminConf.replace(/server: .*/, serverLine()) : controlPlane.adminConf,
      )
      assert((await renewed.reader.get(namespaceRef)) !== undefined, 'the API answers in the end')
      expect(reads, 'number of times that admin.conf was read').toBe(2)
      await renewed.close()
      const wrong = await open(() => other.adminConf.replace(/server: .*/, serverLine()))
      expect((await refusal(wrong.reader.get(namespaceRef))).failure.code, 'the code').toBe('cluster-unreachable')
      await wrong.close()
    } finally {
      await other.stop()
    }
  })

  step('an unreachable API is unknown, not absent', async () => {
    await controlPlane.stopApi()
    const [resource] = list()
    assert(resource !== undefined, 'there is a resource')
    const answers = await probeResources([resource], { session: async () => present(session) })
    expect(answers.get(resource)?.is, 'the answer').toBe('unknown')
  })
}

const serverLine = (): string => controlPlane.adminConf.match(/server: .*/)?.[0] ?? ''
