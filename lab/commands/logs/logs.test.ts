import { PassThrough, Readable } from 'node:stream'
import { expect, onTestFinished, test } from 'vitest'
import type { KindRef } from '../../../kube/api/objects.ts'
import { type LogOptions, LogProgress, printLogs } from './logs.ts'

const object = (kind: string, name: string, owner?: { kind: string; name: string }) => ({
  apiVersion: 'v1',
  kind,
  metadata: { name, namespace: 'shop', ownerReferences: owner ? [owner] : [] },
})
const pod = (name: string, set: string) => ({
  ...object('Pod', name, { kind: 'ReplicaSet', name: set }),
  status: { containerStatuses: [{ name: 'main', containerID: name, state: { running: {} } }] },
})
/** With `timestamps`, as PodLogOptions in the API reference describes it. */
const log = (...lines: readonly string[]) =>
  lines.map((text, index) => `2026-01-01T00:00:00.00000000${index}Z ${text}\n`)

test("follows only the app's pods, resumes a cut stream without repeats, and reads new pods from their start", async () => {
  const objects = [
    object('ReplicaSet', 'web-1', { kind: 'Deployment', name: 'web' }),
    pod('a', 'web-1'),
    pod('x', 'other'),
  ]
  const answers = [log('one'), log('one', 'two'), log('new')]
  const queries: object[] = []
  const lines: string[] = []
  const end = new AbortController()
  await printLogs(
    {
      list: async <T>({ kind }: KindRef) => objects.filter(each => each.kind === kind) as T[],
      async streamLog({ name }, { tailLines, sinceTime }) {
        if (queries.push({ name, tailLines, sinceTime }) === 1) objects.push(pod('b', 'web-1'))
        return Readable.from(answers.shift() ?? [])
      },
    },
    [object('Deployment', 'web')],
    { pod: '', tail: 5, follow: true },
    { line: text => lines.push(text) === 3 && end.abort(), status: expect.unreachable, signal: end.signal },
  )
  expect(lines.sort()).toEqual(['[a] one', '[a] two', '[b] new'])
  expect(queries).toEqual([
    { name: 'a', tailLines: '5' },
    { name: 'a', sinceTime: '2026-01-01T00:00:00.000000000Z' },
    { name: 'b' },
  ])
})

/** Statuses as the kubelet reports them (ContainerStatus in the API reference). */
const crash = { containerID: 'first', exitCode: 137, reason: 'OOMKilled', finishedAt: '2026-01-01T00:00:01Z' }
const podWith = (name: string, status: object, nodeName = 'worker1') => ({
  ...object('Pod', name),
  spec: { nodeName },
  status: { containerStatuses: [{ name: 'main', containerID: name, state: { running: {} }, ...status }] },
})
const node = (name: string, status: string) => ({
  ...object('Node', name),
  status: { conditions: [{ type: 'Ready', status }] },
})

/** `printed` has the lines and the messages, in their order. */
function startLogs(
  objects: readonly ReturnType<typeof object>[],
  answer: (pod: string, query: Readonly<Record<string, string>>) => Readable,
  options: Partial<LogOptions> = {},
) {
  const printed: string[] = []
  const end = new AbortController()
  onTestFinished(() => end.abort())
  const done = printLogs(
    {
      list: async <T>({ kind }: KindRef) => objects.filter(each => each.kind === kind) as T[],
      streamLog: async ({ name }, query) => answer(name, query),
    },
    objects.filter(({ kind }) => kind === 'Pod'),
    { pod: '', tail: 5, follow: false, ...options },
    { line: text => printed.push(text), status: text => printed.push(text), signal: end.signal },
  )
  return { printed, done }
}

const crashed = 'a crashed with exit code 137 (OOMKilled) at 2026-01-01T00:00:01Z'

test.each([
  ['has restarted', { lastState: { terminated: crash } }, ['[a (previous)] dying', crashed, '[a] current']],
  [
    'waits for its restart',
    { containerID: 'first', state: { waiting: { reason: 'CrashLoopBackOff' } }, lastState: { terminated: crash } },
    ['[a] current', crashed, 'a is waiting: CrashLoopBackOff'],
  ],
  ['was on a node that rebooted', { lastState: { terminated: { ...crash, reason: 'Unknown' } } }, ['[a] current']],
])('a container that %s', async (_, status, expected) => {
  const [dying = '', current = ''] = log('dying', 'current')
  const { printed, done } = startLogs([podWith('a', status)], (_, { previous, tailLines }) => {
    expect(tailLines).toBe('5')
    return Readable.from([previous ? dying : current])
  })
  await done
  expect(printed).toEqual(expected)
})

test('names the pods of a node that is down, and asks only for the others', async () => {
  const pods = [podWith('a', {}, 'silent'), podWith('b', {}, 'off'), podWith('c', {}, 'unready')]
  const nodes = [node('silent', 'Unknown'), node('off', 'True'), node('unready', 'False')]
  const { printed, done } = startLogs([...pods, ...nodes], () => Readable.from(log('up')), { stoppedHosts: ['off'] })
  await done
  expect(printed).toEqual([
    'a is on silent, which is down, so its log cannot be read',
    'b is on off, which is down, so its log cannot be read',
    '[c] up',
  ])
})

test('gives up the stream of a node that goes down, and follows its pod again when it is back', async () => {
  const objects = [node('worker1', 'True'), podWith('a', {})]
  const [before = '', after = ''] = log('before', 'after')
  const answers = [new PassThrough(), new PassThrough()]
  answers[0]?.write(before)
  answers[1]?.write(after)
  const { printed } = startLogs(objects, () => answers.shift() ?? expect.unreachable(), { follow: true })
  await expect.poll(() => printed).toEqual(['[a] before'])
  objects[0] = node('worker1', 'Unknown')
  await expect.poll(() => printed.at(-1), { timeout: 10_000 }).toContain('which is down')
  objects.splice(0, 2, node('worker1', 'True'), podWith('a', { containerID: 'second' }))
  await expect.poll(() => printed.at(-1), { timeout: 10_000 }).toBe('[a] after')
})

test('a later call goes on after the last line, also a hidden one, and repeats no crash', async () => {
  const [dying = '', ...lines] = log('dying', 'one', 'hidden', 'two')
  const options = { since: performance.now(), progress: new LogProgress() }
  const queries: object[] = []
  async function read(count: number, isHidden: NonNullable<LogOptions['isHidden']>) {
    const { printed, done } = startLogs(
      [podWith('a', { lastState: { terminated: crash } })],
      (_, { previous, tailLines, sinceSeconds, sinceTime }) => {
        if (!previous) queries.push({ tailLines, sinceSeconds, sinceTime })
        return Readable.from(previous ? [dying] : lines.slice(0, count))
      },
      { ...options, isHidden },
    )
    await done
    return printed
  }
  expect(await read(2, ({ text }) => text === 'hidden')).toEqual(['[a (previous)] dying', crashed, '[a] one'])
  expect(await read(3, () => false)).toEqual(['[a] two'])
  expect(queries).toEqual([{ sinceSeconds: expect.any(String) }, { sinceTime: '2026-01-01T00:00:00.000000002Z' }])
})
