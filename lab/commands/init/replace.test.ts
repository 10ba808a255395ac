import { expect, test } from 'vitest'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { deployment, objectOf, textOf } from '../../../kube/manifest/testing/objects.ts'
import type { Files } from '../../apps/testing/project.ts'
import { init, useInit } from '../../testing/init-project.ts'

useInit()

const service = (name: string, port: number): AnyObject =>
  objectOf('v1', 'Service', name, {
    spec: { type: 'NodePort', selector: { app: name }, ports: [{ port, nodePort: port }] },
  })
const onNfs = { volumes: [{ name: 'files', nfs: { server: '172.31.5.10', path: '/srv' } }] }

function withVariables(variables: Readonly<Record<string, string>>): Files {
  const env = Object.entries(variables).map(([name, value]) => ({ name, value }))
  const server = deployment('server', { container: { env }, pod: onNfs })
  return { 'all.yaml': textOf([deployment('broker'), service('broker', 32002), server]) }
}

test('the NFS server and the broker at one address each get a key, and the plan names a missing one', async () => {
  const { entry, up } = await init(withVariables({ BROKER_HOST: '172.31.5.10', BROKER_PORT: '32002' }))
  expect(entry.replace).toEqual({ '172.31.5.10': 'storage', '172.31.5.10 32002': 'service/broker' })
  expect((await up({ entry })).advice.join()).not.toContain('172.31.5.10')
  const { advice } = await up({ entry: { replace: { '172.31.5.10': 'storage' } } })
  expect(advice.join()).toMatch(/BROKER_HOST seems to need service\/broker. Add `172.31.5.10 32002: service\/broker`/)
})

test.each([
  ['BROKER_HOST', true],
  ['NFS_SERVER', false],
])('%s without a port is a conflict with the NFS server: %s', async (variable, isConflict) => {
  const { entry, up, warnings } = await init(withVariables({ [variable]: '172.31.5.10' }))
  const texts = [warnings, (await up({ entry })).advice.join()]
  expect(texts.map(text => text.includes('No port tells the two apart'))).toEqual([isConflict, isConflict])
})

test("a label that is also the image's name is not offered for replacement", async () => {
  const variant = (app: string, pod: object) =>
    textOf([deployment('server', { labels: { app }, container: { image: 'maria/server-nfs:v1' }, pod })])
  const { text, warnings } = await init({
    'server.yaml': variant('server', {}),
    'server-nfs.yaml': variant('server-nfs', onNfs),
    'service.yaml': textOf([{ ...service('server', 32001), metadata: { name: 'server', labels: { app: 'server' } } }]),
  })
  expect(warnings).toContain('which have app=server-nfs. Change that label to server, in the pod template')
  expect(text + warnings).not.toContain('text/')
})

test.each([
  ['ana/broker', 'hub'],
  ['redis:7', undefined],
])('%s is drafted as the broker %s, and the entry has the last word', async (image, broker) => {
  const server = deployment('server', { container: { args: ['10.96.7.7', '32002', '54.1.2.3', '32001'] } })
  const hub = deployment('hub', { container: { image } })
  const { entry, up } = await init({
    'all.yaml': textOf([hub, service('hub', 32002), server, service('server', 32001)]),
  })
  expect(entry.broker).toBe(broker)
  const plan = async (named?: string | false) => JSON.stringify(await up({ entry: { ...entry, broker: named } }))
  const plans = [await plan(), await plan('hub'), await plan(false), await plan('other')]
  expect(plans.map(text => text.includes('takes Deployment hub for a broker'))).toEqual([
    Boolean(broker),
    true,
    false,
    false,
  ])
  expect(plans.map(text => text.includes('`broker` has no effect'))).toEqual([false, false, false, true])
})
