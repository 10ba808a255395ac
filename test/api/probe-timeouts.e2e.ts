/** The policy that gives probes more time on local hosts, on a real API server. */
import { afterAll, beforeAll, expect } from 'vitest'
import { type AnyObject, refOf } from '../../kube/api/objects.ts'
import { deployment, objectOf, withMetadata } from '../../kube/manifest/testing/objects.ts'
import { probeTimeouts } from '../../roles/addons/role.ts'
import { localHostsFact } from '../../roles/containerd/drop-ins.ts'
import { manifests } from '../../roles/manifests/role.ts'
import { resourcesOf } from '../../roles/testing/role-fixture.ts'
import { begin, end, list, play, session, write } from '../support/api/stage.ts'
import { step } from '../support/step.ts'

beforeAll(() => begin())
afterAll(end)

const probe = (timeoutSeconds?: number) => ({ exec: { command: ['pg_isready'] }, timeoutSeconds })
const database = {
  name: 'db',
  image: 'db:1',
  startupProbe: probe(),
  readinessProbe: probe(3),
  livenessProbe: probe(30),
}
const plain = { name: 'plain', image: 'plain:1' }
const sidecar = { name: 'proxy', image: 'proxy:1', restartPolicy: 'Always', livenessProbe: { tcpSocket: { port: 80 } } }

function podOf(name: string, metadata: object = {}, nodeName?: string): AnyObject {
  const spec = { initContainers: [{ ...plain, name: 'init' }, sidecar], containers: [plain, database], nodeName }
  return withMetadata(objectOf('v1', 'Pod', name, { spec }), { namespace: 'default', ...metadata })
}

const timeoutsOf = (object?: AnyObject): readonly number[] =>
  [...JSON.stringify(object?.spec).matchAll(/"timeoutSeconds":(\d+)/g)]
    .map(([, seconds]) => Number(seconds))
    .sort((a, b) => a - b)

const readTimeouts = async (object: AnyObject) => timeoutsOf(await session.reader.get(refOf(object)))
const [written, raised] = [
  [1, 1, 3, 30],
  [10, 10, 10, 30],
]

async function apply(...objects: readonly AnyObject[]): Promise<readonly string[]> {
  write('all.yaml', ...objects)
  return play(list().filter(({ kind }) => kind === 'manifest'))
}

const [old, fresh] = [podOf('old'), podOf('fresh')]
const patient = { timeout: 60_000 }

step('the policy is applied once, beside an older pod', async () => {
  const namespace = objectOf('v1', 'Namespace', 'default')
  await expect.poll(() => session.reader.get(refOf(namespace)), patient).toBeDefined()
  await apply(old)
  expect(await play(probeTimeouts('demo'))).toHaveLength(2)
  expect(await play(probeTimeouts('demo'))).toEqual([])
  await expect.poll(async () => timeoutsOf(await session.reader.dryRun(fresh)), patient).toEqual(raised)
})

step('a new pod gets 10 s, and a template and the older pod stay as they are', async () => {
  const workload = withMetadata(deployment('db', { container: database }), { namespace: 'default' })
  expect(await apply(old, fresh, workload)).toHaveLength(2)
  expect(await Promise.all([old, fresh, workload].map(readTimeouts))).toEqual([written, raised, [1, 3, 30]])
  expect(await apply(old, fresh, workload), 'a second run').toEqual([])
})

step('an edit of a label replaces neither pod', async () => {
  const readUids = () =>
    Promise.all([old, fresh].map(async pod => (await session.reader.get(refOf(pod)))?.metadata.uid))
  const uids = await readUids()
  const edited = [old, fresh].map(pod => withMetadata(pod, { labels: { colour: 'blue' } }))
  expect(await apply(...edited)).toEqual([expect.stringContaining('colour'), expect.stringContaining('colour')])
  expect(await readUids()).toEqual(uids)
  expect(await Promise.all(edited.map(readTimeouts))).toEqual([written, raised])
})

step('a mirror pod shows the timeouts of its file', async () => {
  const mirror = podOf('static', { annotations: { 'kubernetes.io/config.mirror': 'hash' } }, 'cp')
  expect(timeoutsOf(await session.reader.dryRun(mirror))).toEqual(written)
})

step('other hosts prune the policy that a backup has brought', async () => {
  function prune(isLocal: boolean): Promise<readonly string[]> {
    const resources = resourcesOf(manifests, { host: 'cluster', facts: { [localHostsFact]: isLocal } })
    return play(resources.filter(({ kind }) => kind === 'manifests-pruned'))
  }
  expect(await prune(true)).toEqual([])
  expect(await prune(false)).toEqual(Array(2).fill(expect.stringContaining('probe-timeouts')))
})
