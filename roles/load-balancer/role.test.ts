import { expect, test } from 'vitest'
import { Late } from '../../engine/resource/late.ts'
import { template } from '../../engine/resources/template.ts'
import { nameServer } from '../name-server/role.ts'
import { changesOnEmptyHost, contentHash, names, resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { loadBalancer, nodePorts } from './role.ts'

const on = { installed: true }
const lab = {
  host: 'nfs',
  vars: on,
  others: { 'load-balancer': on, ingress: { nodePort: 30080, domain: 'demo.test' } },
}

test('HAProxy starts with settings that name every node', () => {
  const resources = resourcesOf(loadBalancer, lab)
  expect(names(resources).slice(-2)).toEqual(['apt-packages haproxy', 'systemd-unit haproxy.service'])
  const nodes = ['cp', 'worker1', 'worker2', 'worker3'].map((name, index) => ({
    name,
    address: `10.55.0.${11 + index}`,
  }))
  const ports = { http: 30080, https: 30443, state: 8404 }
  const text = template(new URL('./haproxy.cfg', import.meta.url), { lab: 'demo', nodes, ports }) as string
  expect(text).toContain('    server worker3 10.55.0.14:30443 track http/worker3 ')
  expect(changesOnEmptyHost(resources, 'file /etc/haproxy/haproxy.cfg')).toMatchObject({ content: contentHash(text) })
})

test('a HAProxy that the lab has not installed is left alone', () => {
  const [removal, ...others] = resourcesOf(loadBalancer, { host: 'nfs' })
  expect([removal?.id, others]).toEqual(['/etc/haproxy/lab', []])
})

test('the ingress controller keeps its port when the probe goes, unless its variable names another', () => {
  expect(nodePorts(viewOf({ host: 'nfs', others: { manifests: { folders: [] } } })).http).toBe(30083)
  expect(nodePorts(viewOf({ host: 'nfs' })).http).toBe(30083)
  expect(nodePorts(viewOf(lab)).http).toBe(30080)
})

test('all names of the domain lead to the load balancer, or else to a worker', () => {
  const unit = (others: object) => {
    const resources = resourcesOf(nameServer, { ...lab, others: { ...lab.others, ...others } })
    return changesOnEmptyHost(resources, 'systemd-unit name-server.service').file
  }
  const leadingTo = (address: string) =>
    contentHash(
      template(new URL('../name-server/name-server.service', import.meta.url), {
        domain: 'demo.test',
        listen: '10.55.0.15',
        address,
      }) as string,
    )
  expect(unit({})).toBe(leadingTo('10.55.0.15'))
  expect(unit({ 'load-balancer': {} })).toBe(leadingTo('10.55.0.12'))

  const view = viewOf(lab)
  const inCloud = { ...view, lab: { ...view.lab, publicAddressOf: () => new Late('address', () => '203.0.113.9') } }
  const resources = nameServer.resources({ installed: true }, inCloud)
  expect(changesOnEmptyHost(resources, 'systemd-unit name-server.service').file).toBe(leadingTo('203.0.113.9'))
})
