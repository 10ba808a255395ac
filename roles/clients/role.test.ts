import { expect, test } from 'vitest'
import { fileManagerClient as fileManager } from '../../course/systems/file-manager/client-role.ts'
import { credentials } from '../../course/systems/file-manager/variants.ts'
import { absent } from '../../engine/resource/resource.ts'
import { Secret } from '../../engine/shell/secret.ts'
import { type Credentials, credentialsFact } from '../../kube/systems/credentials.ts'
import { images } from '../images/role.ts'
import { localStorage } from '../local-storage/role.ts'
import { manifests } from '../manifests/role.ts'
import { changesOnEmptyHost, names, resourcesOf, secretContentHash, viewOf } from '../testing/role-fixture.ts'
import { clientFile, clients, nodesFact } from './role.ts'

const nothing = { change: () => false }
const identity: Credentials = {
  certificate: 'CERTIFICATE',
  key: new Secret('KEY'),
  ca: 'CA',
  clientToken: new Secret('the client token'),
  serverToken: new Secret('the server token'),
}
const facts = { [credentialsFact('file-manager')]: identity, [nodesFact]: ['10.55.0.11', '10.55.0.12'] }
const others = (variant: string) => ({ 'file-manager': { variant } })
const objectsOf = (variant: string) =>
  names(resourcesOf(manifests, { host: 'cluster', facts: facts, others: others(variant) })).filter(
    name => name.startsWith('manifest ') && !name.includes('probe'),
  )
const shared = [
  'manifest Secret default/file-manager-broker',
  'manifest Secret default/file-manager-server',
  'manifest Deployment default/broker-deployment',
  'manifest Service default/broker-service',
  'manifest Deployment default/server-deployment',
  'manifest PodDisruptionBudget default/server',
  'manifest Service default/server-service',
]

test('variants differ only in their volumes, which are applied before the pods that mount them', () => {
  expect(objectsOf('none')).toEqual([])
  expect(objectsOf('basic')).toEqual(shared)
  const [secret, other, ...rest] = shared
  const volume = (name: string) => [
    `manifest PersistentVolume ${name}-pv`,
    `manifest PersistentVolumeClaim default/${name}-pvc`,
  ]
  expect(objectsOf('advanced1')).toEqual([secret, other, ...volume('local'), ...rest])
  expect(objectsOf('advanced2')).toEqual([secret, other, ...volume('nfs'), ...rest])
})

test('refuses an unknown variant and lists the known ones', () => {
  expect(() => objectsOf('advanced')).toThrow('no variant advanced')
})

test('builds images only for a lab with the system', () => {
  const built = (variant: string) => names(resourcesOf(images, { host: 'registry', others: others(variant) }))
  expect(built('none')).toEqual(['image registry.lab.internal/probe'])
  expect(built('basic').slice(1)).toEqual([
    'image registry.lab.internal/file-manager-broker',
    'image registry.lab.internal/file-manager-server',
  ])
})

test('only the worker that holds the files gets a folder for them', () => {
  const on = (host: string, variant: string) => names(resourcesOf(localStorage, { host, others: others(variant) }))
  expect(on('worker1', 'advanced1')).toEqual(['directory /srv/file-manager'])
  expect([...on('worker2', 'advanced1'), ...on('worker1', 'advanced2'), ...on('worker1', 'none')]).toEqual([])
})

test("a client gets the nodes, the authority and its own token, but not the servers' token", () => {
  const resources = resourcesOf(fileManager, { host: 'lab', facts: facts, vars: { variant: 'basic' } })
  expect(names(resources)).toEqual([`operator-file ${clientFile('demo', 'file-manager')}`])
  expect(clientFile('demo', 'file-manager')).toMatch(/\/andamio\/demo\/file-manager\.json$/)
  const access = {
    lab: 'demo',
    name: credentials.certificate[0],
    nodes: facts[nodesFact],
    ca: 'CA',
    token: 'the client token',
    plainText: false,
  }
  expect(changesOnEmptyHost(resources, names(resources)[0] ?? '')).toEqual({
    content: secretContentHash(`${JSON.stringify(access, undefined, 2)}\n`),
    mode: '0600',
  })
})

test('the role of all systems writes the same file, and none for a system that the lab does not have', () => {
  const all = (variant: string) => resourcesOf(clients, { host: 'lab', facts: facts, others: others(variant) })
  const [own] = resourcesOf(fileManager, { host: 'lab', facts: facts, vars: { variant: 'basic' } })
  expect(names(all('basic'))).toEqual([`operator-file ${clientFile('demo', 'file-manager')}`])
  expect(all('basic')[0]?.diff(absent, nothing)).toEqual(own?.diff(absent, nothing))
  expect(all('none')[0]?.diff(absent, nothing)).toEqual([])
})

test('the plan is complete before there are nodes and credentials', () => {
  const [file] = resourcesOf(fileManager, { host: 'lab', vars: { variant: 'basic' } })
  expect(file?.diff({ is: 'absent' }, { change: () => false })[0]?.after).toMatchObject({ late: expect.any(String) })
  const unknown = { host: 'cluster', others: others('advanced2') }
  expect(names(manifests.resources({ ...manifests.vars }, viewOf(unknown)))).toEqual(
    names(resourcesOf(manifests, { ...unknown, facts: facts })),
  )
})

test('a lab without the system removes old credentials', () => {
  const [file] = resourcesOf(fileManager, { host: 'lab' })
  const is = { is: 'present', state: { content: 'sha256:x', mode: '0600' } } as const
  expect(file?.diff(is, { change: () => false })).toEqual([{ attribute: 'state', before: 'present', after: 'absent' }])
})
