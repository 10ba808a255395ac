import { join } from 'node:path'
import { expect, test } from 'vitest'
import { writeFolder } from '../../../engine/testing/scratch.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { configMap, deployment, documentsOf, objectOf } from '../../../kube/manifest/testing/objects.ts'
import { lintApp } from '../testing/checked-objects.ts'
import { wordFinding } from './finding.ts'
import { findOldAddresses, formatReplacement } from './old-addresses.ts'

const service = (name: string, port: number, spec = {}) =>
  objectOf('v1', 'Service', name, {
    spec: { type: 'NodePort', selector: { app: name }, ports: [{ port, nodePort: port }], ...spec },
  })
const others = [deployment('broker'), service('broker', 32002), service('server', 32001)]
const server = (container: object, pod = {}) => deployment('server', { container, pod })
const volume = (server: string) =>
  objectOf('v1', 'PersistentVolume', 'data', {
    spec: { capacity: { storage: '1Gi' }, accessModes: ['ReadWriteMany'], nfs: { server, path: '/srv' } },
  })
const env = (values: object) => ({ env: Object.entries(values).map(([name, value]) => ({ name, value })) })

function find(object: AnyObject, dockerfile?: string): readonly string[] {
  const folder = writeFolder({ Dockerfile: `FROM scratch\n${dockerfile}\n` })
  const build = { name: 'server', folder, dockerfile: join(folder, 'Dockerfile') }
  const buildOf = (parsed: { object: AnyObject }) =>
    dockerfile && parsed.object.metadata.name === 'server' ? build : undefined
  return findOldAddresses(documentsOf([...others, object]), buildOf, { hosts: ['cp', 'nfs'], controlPlane: 'cp' }).map(
    address => formatReplacement(address) + (address.isGuess ? ' ?' : ''),
  )
}

test.each<[string, AnyObject, ...string[]]>([
  ['a private NFS server', volume('172.31.0.10'), '172.31.0.10: storage'],
  ['an NFS server by name', volume('nas.example.org'), 'nas.example.org: storage ?'],
  ['a server in a home network', volume('192.168.1.10'), '192.168.1.10: storage ?'],
  [
    'one address with two uses',
    server({ args: ['54.1.2.3', '32002', '54.1.2.3', '32001'] }),
    '54.1.2.3 32002: service/broker',
    '54.1.2.3 32001: public',
  ],
  ['a host of the lab', volume('nfs')],
  ['a Service as NFS server', volume('broker.default.svc'), 'broker.default.svc: service/broker'],
  ['a variable as NFS server', volume('$NFS_IP'), '$NFS_IP: storage'],
  [
    'a volume in a pod',
    server({}, { volumes: [{ name: 'a', nfs: { server: '10.0.0.9', path: '/' } }] }),
    '10.0.0.9: storage',
  ],
  [
    'arguments',
    server({ args: ['10.96.7.7', '32002', '44.210.109.96', '32001'] }),
    '10.96.7.7: service/broker',
    '44.210.109.96: public',
  ],
  ['an option with a port', server({ args: ['--broker=172.31.0.5:32002'] }), '172.31.0.5: service/broker'],
  ['a placeholder', server({ args: ['<BROKER_IP>', '32002'] }), '<BROKER_IP>: service/broker'],
  ['a pair of variables', server(env({ A_HOST: '172.31.0.5', A_PORT: '32002' })), '172.31.0.5: service/broker'],
  ['a variable without a port', configMap('a', { BROKER_IP: '172.31.0.5' }), '172.31.0.5: service/broker ?'],
  ['addresses that work anywhere', server({ args: ['0.0.0.0:32001', '127.0.0.1', '8.8.8.8', '10.96.0.10'] })],
  ['a network, a version and a tag', server({ args: ['10.0.0.0/8', 'v10.1.2.3', '10.1.2.3.4', '<script>'] })],
  ['a variable that names no host', server(env({ TRUSTED_PROXIES: '10.0.0.1' }))],
])('%s', (_, object, ...expected) => {
  expect(find(object)).toEqual(expected)
})

test("a Dockerfile's CMD counts, unless the container has its own", () => {
  const cmd = 'CMD /server 172.31.30.47 32002 $(curl -s https://api.ipify.org) 32001'
  expect(find(server({}), cmd)).toEqual(['172.31.30.47: service/broker', '$(curl -s https://api.ipify.org): public'])
  expect(find(server({ args: ['/server'] }), cmd)).toEqual([])
})

test('a placeholder as NFS server will not work; another server and the addresses of programs are advice', () => {
  const findingsOf = (object: AnyObject) =>
    lintApp([...others, ...(object.kind === 'Deployment' ? [] : [server({})]), object])
      .map(wordFinding)
      .map(({ severity, next }) => `${severity}: ${next}`)
  expect(findingsOf(volume('<NFS_SERVER_IP>'))).toEqual([
    'error: Add under apps.shop: `replace: { <NFS_SERVER_IP>: storage }`.',
  ])
  expect(findingsOf(volume('172.31.0.10'))).toEqual([
    expect.stringMatching(/^warning: .*172.31.0.10: storage.*write `keep`/),
  ])
  for (const container of [{ args: ['10.96.7.7:32002'] }, env({ BROKER_HOST: '10.96.7.7:32002' })])
    expect(findingsOf(server(container))).toEqual([expect.stringMatching(/^warning: .*10.96.7.7: service\/broker/s)])
})
