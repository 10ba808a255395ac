import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { stringify } from 'yaml'
import type { Reach } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import { expectPresent } from '../nodes/target.ts'
import { cluster, fetchAdminConf } from './cluster.ts'
import { refusal, ScriptedServer } from './testing/scripted-server.ts'

/** The fields of kubeadm's admin.conf that are read, as on one of several control planes. */
function confOf({ ca, cert, key } = { ca: 'ca', cert: 'cert', key: 'key' }): string {
  const data = (pem: string) => Buffer.from(pem).toString('base64')
  return stringify({
    clusters: [{ name: 'demo', cluster: { server: 'https://127.0.0.1:6444', 'certificate-authority-data': data(ca) } }],
    users: [{ user: { 'client-certificate-data': data(cert), 'client-key-data': data(key) } }],
  })
}

const states = {
  serving: async () => present(`# serving\n${confOf()}`),
  slow: () => new Promise(setImmediate).then(() => present(`# serving\n${confOf()}`)),
  down: async () => present(confOf()),
  blank: async () => present(''),
  absent: async () => absent,
  stopped: async () => unknown('it is stopped'),
  unreachable: () => Promise.reject(new Error('no route')),
  hanging: () => new Promise<never>(() => undefined),
} satisfies Record<string, () => Promise<Answer<string>>>

const hosts = ['cp1', 'cp2', 'cp3']
const reach = (read: (index: number) => Promise<Answer<string>>, more: object = {}) =>
  ({
    hostsOf: () => hosts,
    takesPart: () => true,
    addressOf: () => '127.0.0.1',
    readOn: (host: string) => read(hosts.indexOf(host)),
    ...more,
  }) as unknown as Reach

test.each([
  ['slow serving serving', 'cp1:6443'],
  ['blank down serving', 'cp3:6443'],
  ['unreachable serving serving', 'cp2:6443'],
  ['hanging serving serving', 'cp2:6443'],
  ['unreachable stopped down', 'cp3:6443'],
  ['blank stopped blank', 'unknown'],
  ['blank unreachable blank', 'no route'],
  ['blank absent blank', 'absent'],
])('control planes that are %s give %s', async (words, expected) => {
  const found = fetchAdminConf(reach(index => states[words.split(' ')[index] as keyof typeof states]())).then(
    answer => (answer.is === 'present' ? `${answer.state.host}:${answer.state.port}` : answer.is),
    error => error.message,
  )
  expect(await found).toBe(expected)
})

test('a request passes a server that fails and one that is gone, and reaches the third', async () => {
  const [failing, healthy] = [await ScriptedServer.start(), await ScriptedServer.start()]
  const request = 'GET /api/v1/nodes/worker1'
  failing.script.push({ request, status: 500, body: refusal(500, 'InternalError', 'etcdserver: request timed out') })
  healthy.script.push({ request, body: { metadata: { name: 'worker1' } } })
  const tunnelTo = (host: string) => async () => {
    if (host === 'cp2') throw new Error('no route')
    return connect((host === 'cp1' ? failing : healthy).endpoint().port, '127.0.0.1')
  }
  const lab = reach(async () => present(`# serving\n${confOf(healthy.endpoint())}`), { tunnelTo })
  const session = expectPresent(await cluster.open(lab), 'The cluster')
  onTestFinished(async () => void (await Promise.all([session.close(), failing.close(), healthy.close()])))
  const node = await session.reader.get({ apiVersion: 'v1', kind: 'Node', name: 'worker1' })
  expect([node?.metadata.name, failing.script, failing.unexpected]).toEqual(['worker1', [], []])
})
