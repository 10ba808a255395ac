import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { FileManagerError } from '../../../../images/file-manager/protocol/errors.ts'
import { brokerPort } from '../../../../images/file-manager/protocol/limits.ts'
import { connect, type Session } from '../../../../images/file-manager/protocol/session.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import type { FileManagerFixture } from './fixture.ts'
import { namespace, podsOf } from './pods.ts'

/** Connects to a server through the broker on `node`; the cluster chooses the server. The caller closes the session. */
async function connectToServer({ access, run }: FileManagerFixture, node: string): Promise<Session> {
  const { authority, token } = access
  const client = randomBytes(16).toString('hex')
  const hello = { role: 'client', host: node, client, ...(token !== undefined && { token }) } as const
  const broker = await connect({ ...(await run.ports.expose(node, brokerPort)), authority, hello })
  try {
    const server = await broker.request({ type: 'locate' })
    return await connect({ ...(await run.ports.expose(server.host, server.port)), authority, hello })
  } finally {
    await broker.close()
  }
}

/**
 * Connects through one node after the other until the server of this name answers; returns the result of `use`. A node
 * may not know the new endpoints yet, so a failed connection counts as one attempt.
 */
export async function connectToNamedServer<T>(
  fixture: FileManagerFixture,
  name: string,
  attempts: number,
  use: (session: Session) => Promise<T>,
): Promise<T> {
  const { nodes } = fixture
  const reached = new Set<string>()
  for (let attempt = 0; attempt < attempts && !fixture.run.signal.aborted; attempt++) {
    const session = await connectToServer(fixture, nodes[attempt % nodes.length] ?? '').catch(ignoreTransientError)
    if (session === undefined) continue
    try {
      if (session.welcome.name === name) return await use(session)
      reached.add(session.welcome.name)
    } finally {
      await session.close()
    }
  }
  expect(false, `${attempts} connections reached ${[...reached].join(', ') || 'no server'}, and never ${name}`)
}

function ignoreTransientError(error: unknown): undefined {
  if (error instanceof FileManagerError && ['unreachable', 'lost', 'not-ready'].includes(error.errorCode)) return
  throw error
}

/** All file names that a server lists. */
export async function listFileNames(session: Session): Promise<readonly string[]> {
  const names: string[] = []
  let after: string | undefined
  do {
    const { files, next } = await session.request({ type: 'list', ...(after !== undefined && { after }) })
    names.push(...files.map(({ name }) => name))
    after = next
  } while (after !== undefined)
  return names
}

const intervalMs = 1000

interface Attempt {
  /** Monotonic milliseconds. */
  readonly began: number
  readonly ended: number
  readonly succeeded: boolean
}

interface ConnectionStats {
  readonly connections: number
  readonly failed: number
  /** Longest time from the start of a failed connection to the end of the next successful one, seconds. */
  readonly longest: number
}

/**
 * Opens a connection every second, through one node after the other, without retries: what impatient users would see.
 * Continues until it is stopped.
 */
export function startConnectionProbe(fixture: FileManagerFixture): {
  stop(): void
  readonly stats: Promise<ConnectionStats>
} {
  const controller = new AbortController()
  const { nodes } = fixture
  const tryConnect = async (node: string): Promise<Attempt> => {
    const began = performance.now()
    const succeeded = await connectToServer(fixture, node).then(
      session => session.close().then(() => true),
      () => false,
    )
    return { began, ended: performance.now(), succeeded }
  }
  const connectUntilStopped = async (): Promise<ConnectionStats> => {
    const results: Promise<Attempt>[] = []
    while (!controller.signal.aborted) {
      results.push(tryConnect(nodes[results.length % nodes.length] ?? ''))
      await pause(intervalMs, undefined, { signal: controller.signal }).catch(() => undefined)
    }
    return summarizeAttempts(await Promise.all(results))
  }
  return { stop: () => controller.abort(), stats: connectUntilStopped() }
}

/** Expects attempts in the order in which they started. */
export function summarizeAttempts(results: readonly Attempt[]): ConnectionStats {
  const failures = results.flatMap(({ began, ended, succeeded }, index) => {
    if (succeeded) return []
    const next = results.slice(index + 1).find(later => later.succeeded)
    return [((next ?? { ended }).ended - began) / 1000]
  })
  return { connections: results.length, failed: failures.length, longest: Math.max(0, ...failures) }
}

export const describeConnectionStats = ({ connections, failed, longest }: ConnectionStats): string =>
  failed === 0
    ? `none of ${connections} connections failed meanwhile`
    : `${failed} of ${connections} connections failed meanwhile, for ${longest.toFixed(1)} s`

/** With this many connections, the chance that one of three servers gets none is about three in ten million. */
const connections = 40

/** A18: connections are spread over the servers, and each server's log mentions clients. */
export const loadBalancing = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A18',
  title: 'Every server gets clients',
  async look() {
    const reader = await clusterOf(fixture.run)
    const pods = (await podsOf(reader, 'server')).map(({ metadata }) => metadata.name)
    const reached = new Map(pods.map(name => [name, 0]))
    const { nodes } = fixture
    for (let count = 0; count < connections; count++) {
      const session = await connectToServer(fixture, nodes[count % nodes.length] ?? '')
      const { name } = session.welcome
      await session.close()
      reached.set(name, (reached.get(name) ?? 0) + 1)
    }
    const observed = [...reached].map(([name, count]) => `${name} ${count}`).join(', ')
    expect(
      [...reached.values()].every(count => count > 0) && reached.size === pods.length,
      `of ${connections} connections: ${observed}`,
    )
    for (const name of pods) {
      const log = await reader.logs(namespace, name, 'server', 10)
      expect(log.includes('client connected from'), `the last 10 lines of ${name} mention no client: ${log}`)
    }
    return `of ${connections} connections: ${observed}`
  },
})
