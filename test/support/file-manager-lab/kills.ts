import { figure, say } from '../log.ts'
import { until } from '../until.ts'
import type { Stage } from './stage.ts'
import { User } from './user.ts'

const fileBytes = 64 * 1024
/** Number of waits, of up to 90 s each, for the replacement of a deleted server. */
const looks = 4

/**
 * Three users upload files, each through another node, while servers are deleted one after the other. The next one is
 * deleted when the replacement is ready.
 */
export async function killUnderLoad(stage: Stage, scratch: string, count: number): Promise<void> {
  const workers = await stage.workers()
  // Earlier steps have left gigabytes of unwritten data, for which the sync of each file would wait.
  await stage.lab.on('nfs', 'sync')
  const users = await Promise.all(
    workers.map((node, index) => User.start(stage, `kills-${process.pid}-${index}`, node, scratch)),
  )
  try {
    await judge(stage, users, await killOneByOne(stage, users, count))
  } finally {
    await stage.remove(`kills-${process.pid}-*`)
  }
}

interface Window {
  /** Times of the deletion and of the replacement's readiness, in milliseconds of `performance.now()`. */
  readonly from: number
  readonly to: number
}

async function killOneByOne(stage: Stage, users: readonly User[], count: number): Promise<readonly Window[]> {
  const over = new AbortController()
  const busy = users.map(async user => {
    while (!over.signal.aborted) await user.upload(fileBytes)
  })
  const windows: Window[] = []
  try {
    await Promise.all(users.map(user => until('a first file', 30, async () => user.acknowledged.size > 0)))
    for (let kill = 0; kill < count; kill++) {
      const from = performance.now()
      const victim = await replaceOne(stage, kill % 3)
      const window = { from, to: performance.now() }
      windows.push(window)
      const failed = users.flatMap(({ outcomes }) => outcomes.filter(({ ok, at }) => !ok && at > from))
      say(
        `${kill + 1}: ${victim} replaced after ${((window.to - from) / 1000).toFixed(1)} s, ${failed.length} failures`,
      )
    }
    return windows
  } finally {
    over.abort()
    await Promise.all(busy)
    await Promise.all(users.map(user => user.end()))
  }
}

/** Deletes a server, and waits until it is gone and replaced; on a busy machine, this takes several waits. */
async function replaceOne(stage: Stage, which: number): Promise<string> {
  const listed = await stage.kubectl('get pods --selector app=server --output name')
  const victim = listed.trim().split('\n')[which] ?? ''
  await stage.kubectl(`delete ${victim} --wait=false`)
  for (let look = 1; look <= looks; look++) {
    const left = await stage.lab.on(
      'cp',
      `export KUBECONFIG=/etc/kubernetes/admin.conf
kubectl wait --for=delete ${victim} --timeout=45s >&2 || { echo late; exit; }
kubectl rollout status deployment/server-deployment --timeout=45s >&2 || echo late`,
    )
    if (left.trim() === '') return victim
  }
  throw new Error(`${victim} was not replaced after ${looks} waits`)
}

async function judge(stage: Stage, users: readonly User[], windows: readonly Window[]): Promise<void> {
  const failures = windows.map(({ from }, index) => {
    const to = windows[index + 1]?.from ?? Number.POSITIVE_INFINITY
    return users.flatMap(({ outcomes }) => outcomes.filter(({ ok, at }) => !ok && at >= from && at < to))
  })
  for (const { name, why } of failures.flat()) say(`  failed: ${name}: ${why}`)
  const acknowledged = new Map(users.flatMap(user => [...user.acknowledged]))
  say(
    `${windows.length} servers deleted, ${acknowledged.size} files acknowledged, ${users.flatMap(({ connections }) => connections).length} connections`,
  )
  figure(
    'most failures that users saw during one kill',
    Math.max(0, ...failures.map(({ length }) => length)),
    { atMost: 1 },
    '',
  )
  figure('failures that users saw during all kills', failures.flat().length, { atMost: windows.length }, '')
  const waits = users.flatMap(waitsOf).sort((a, b) => b.seconds - a.seconds)
  for (const wait of waits.slice(0, 5)) say(`  ${describeWait(wait, windows)}`)
  figure('longest time that a user waited for one file', waits[0]?.seconds ?? 0, { atMost: 5 }, 's')
  const stored = await stage.stored(`kills-${process.pid}-*`)
  const found = new Map(
    stored
      .trim()
      .split('\n')
      .map(line => [line.slice(66), line.slice(0, 64)]),
  )
  const lost = [...acknowledged].filter(([name, sha256]) => found.get(name) !== sha256)
  figure('acknowledged files that are lost', lost.length, { atMost: 0 }, 'files')
}

interface Wait {
  readonly user: User
  /** Milliseconds of `performance.now()`. */
  readonly from: number
  readonly seconds: number
}

/** Times between two acknowledged files of a user. */
function waitsOf(user: User): readonly Wait[] {
  const done = user.outcomes.filter(({ ok }) => ok)
  return done.slice(1).map(({ at }, index) => {
    const from = done[index]?.at ?? at
    return { user, from, seconds: (at - from) / 1000 }
  })
}

/** Describes a wait: when it was, and how long the connection was lost. */
function describeWait({ user, from, seconds }: Wait, windows: readonly Window[]): string {
  const kill = windows.findLastIndex(window => window.from <= from)
  const since = (milliseconds: number) => `${(milliseconds / 1000).toFixed(1)} s`
  const connected = user.connections.findLast(({ at }) => at >= from && at <= from + seconds * 1000)
  const again = connected ? `reconnected to ${connected.server} after ${since(connected.at - from)}` : 'one connection'
  return `${user.name} waited ${seconds.toFixed(1)} s, ${since(from - (windows[kill]?.from ?? 0))} after kill ${kill + 1}: ${again}`
}
