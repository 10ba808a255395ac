import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { brokerPort } from '../../../../images/file-manager/protocol/limits.ts'
import type { ClusterReader } from '../../../../kube/api/reader.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import type { FileManagerFixture } from './fixture.ts'
import { namespace, podsOf } from './pods.ts'

/** Lines of the broker's log to read from its start; up to 0.7.0, each client added one. */
const maxLogLines = 100_000

/** A7: the broker has logged that it listens, and that all servers are registered. */
export const brokerLog = ({ run, variant }: FileManagerFixture): Check => ({
  id: 'S1-A7',
  title: 'The broker listens, and knows the servers',
  async look() {
    const lines = await readBrokerLog(await clusterOf(run))
    const started = lines.some(line => line.includes(`broker started, listening on ${brokerPort}`))
    expect(started, `its log has no line about listening on ${brokerPort}: ${lines.at(0) ?? 'it is empty'}`)
    const last = lines.findLast(line => parseServerCount(line) !== undefined)
    expect(last !== undefined && parseServerCount(last) === variant.replicas, last ?? 'no server has registered')
    const names = lines.flatMap(line => /server registered: (\S+)/.exec(line)?.[1] ?? [])
    return `listening on ${brokerPort}, ${parseServerCount(last)} servers registered: ${[...new Set(names)].slice(-variant.replicas).join(', ')}`
  },
})

export async function readBrokerLog(reader: ClusterReader): Promise<readonly string[]> {
  const [pod] = await podsOf(reader, 'broker')
  expect(pod !== undefined, 'there is no broker pod')
  return (await reader.logs(namespace, pod.metadata.name, 'broker', maxLogLines)).split('\n')
}

/** Number of registered servers, from the last line about a server that registered or left. */
export function parseServerCount(line: string): number | undefined {
  const [, count] = /server .* \((\d+) servers?\)$/.exec(line) ?? []
  return count === undefined ? undefined : Number(count)
}
