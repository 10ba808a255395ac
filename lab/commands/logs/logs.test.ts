import { Readable } from 'node:stream'
import { expect, test } from 'vitest'
import type { KindRef } from '../../../kube/api/objects.ts'
import { printLogs } from './logs.ts'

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
