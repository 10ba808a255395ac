import { expect, test } from 'vitest'
import { known } from '../../engine/resource/late.ts'
import { absent } from '../../engine/resource/resource.ts'
import { apiServerOf } from '../../kube/api/cluster.ts'
import { names, resourcesOf, viewOf } from '../testing/role-fixture.ts'
import { apiProxy, apiProxyAbsent } from './role.ts'

function withThree(absentHosts: readonly string[] = []) {
  const view = viewOf({ host: 'worker3', absentHosts })
  const lab = { ...view.lab, hostsOf: () => ['cp', 'worker1', 'worker2'] }
  const resources = apiProxy.resources({}, { ...view, lab })
  const [config] = resources.flatMap(({ kind, texts }) => (kind === 'file' ? (texts?.(absent) ?? []) : []))
  return { lab, resources, config: config && known(config.after) }
}

test('a lab with one control plane has no proxy', () => {
  expect(resourcesOf(apiProxy, { host: 'worker1' })).toEqual([])
})

test('listens only where the nodes look for the API, and leads to every control plane', () => {
  const { lab, config } = withThree()
  expect(String(config).match(/(?<=^ +)(bind|server) .*/gm)).toEqual([
    `bind ${apiServerOf(lab).now()}`,
    ...['server cp 10.55.0.11:6443', 'server worker1 10.55.0.12:6443', 'server worker2 10.55.0.13:6443'],
  ])
  expect(apiServerOf(lab).now()).toMatch(/^127\.0\.0\.1:/)
})

test('is restarted when the control planes change, and planned before they exist', () => {
  const { resources, config } = withThree(['worker2'])
  expect([names(resources), config]).toEqual([names(withThree().resources), undefined])
  expect(resources.at(-1)?.watches).toMatchObject([{ kind: 'file', id: '/etc/api-proxy/haproxy.cfg' }])
})

test('its removal takes the unit before the folder, and leaves the package', () => {
  const ids = resourcesOf(apiProxyAbsent, { host: 'worker1' }).map(({ id }) => id)
  expect(ids).toEqual([withThree().resources.at(-1)?.id, '/etc/api-proxy'])
})
