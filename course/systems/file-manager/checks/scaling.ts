import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import type { ClusterWriter } from '../../../../kube/api/writer.ts'
import { until, writerOf } from '../../../../kube/checks/cluster-reader.ts'
import { connectToNamedServer, listFileNames } from './connections.ts'
import type { FileManagerFixture } from './fixture.ts'
import { deploymentOf, describePod, describeReplicas, podsOf, readyPods } from './pods.ts'
import { maxConnectionAttempts } from './replacement.ts'

const replicas = 5
const limitSeconds = 300

/** A23: additional servers see the same files; then the old number is restored. */
export const scaled = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A23',
  title: `${replicas} servers see the same files, and are scaled back to ${fixture.variant.replicas}`,
  async look() {
    const writer = await writerOf(fixture.run)
    const before = new Set((await podsOf(writer, 'server')).map(({ metadata }) => metadata.uid))
    let summary: string
    try {
      await scale(fixture, writer, replicas)
      const newPods = (await readyPods(writer, 'server')).filter(({ metadata }) => !before.has(metadata.uid))
      const count = fixture.files.map(({ name }) => name)
      for (const { metadata } of newPods) {
        const listed = await connectToNamedServer(fixture, metadata.name, maxConnectionAttempts, listFileNames)
        const missing = count.filter(name => !listed.includes(name))
        expect(missing.length === 0, `${metadata.name} does not list ${missing.join(', ')}`)
      }
      summary = `${await describeReplicas(writer, 'server')}; ${newPods.map(describePod).join(' and ')} list the same files`
      // Scales down one at a time. Kubernetes first removes pods from the fullest nodes, but ranks them only once per
      // step: it could remove both new pods from one node and leave other nodes crowded.
      for (let count = replicas - 1; count >= fixture.variant.replicas; count--) await scale(fixture, writer, count)
    } catch (error) {
      await writer.patch(deploymentOf('server'), { spec: { replicas: fixture.variant.replicas } })
      throw error
    }
    return `${summary}; then ${await describeReplicas(writer, 'server')}`
  },
})

async function scale({ run }: FileManagerFixture, writer: ClusterWriter, count: number): Promise<void> {
  await writer.patch(deploymentOf('server'), { spec: { replicas: count } })
  await until(run, `${count} servers`, limitSeconds, async () => {
    const [all, ready] = await Promise.all([podsOf(writer, 'server'), readyPods(writer, 'server')])
    return all.length === count && ready.length === count ? true : `${ready.length} of ${count} servers are ready`
  })
}
