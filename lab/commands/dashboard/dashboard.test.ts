import { expect, test } from 'vitest'
import type { Run } from '../../../engine/play/run.ts'
import type { Event } from '../../../engine/report/events.ts'
import { present } from '../../../engine/resource/resource.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { viewOf } from '../../../roles/testing/role-fixture.ts'
import { systems } from '../../inventory/lab-systems.ts'
import { whatNow } from '../../steps/what-now.ts'
import { dashboard } from './dashboard.ts'

test.each(['9', '1441', '1h', '10.5', '-20', ''])('refuses a token for "%s" minutes', minutes => {
  expect(() => dashboard(minutes)).toThrow('A token cannot be valid for')
})

test.each([
  [true, 'https://monitoring.example.test/#workloads'],
  [false, 'https://monitoring.example.test:8443/#workloads'],
])('prints the address that works from this machine; directly: %s', async (isDirect, url) => {
  const events: Event[] = []
  const others = { monitoring: { installed: true }, ingress: { domain: 'example.test' } }
  const createToken = async (_: object, seconds: number) => ({ token: `for ${seconds}`, expirationTimestamp: 'then' })
  const run = {
    lab: { groups: new Map([['workers', ['worker1']]]) },
    found: new Map(),
    view: () => viewOf({ host: 'cp', facts: { [systemsFact]: systems }, others }),
    api: async () => present({ reader: { get: async () => ({}), createToken } }),
    ports: { isDirect: async () => isDirect },
    emit: (event: Event) => events.push(event),
  }
  await dashboard().perform(run as unknown as Run)
  expect(events).toMatchObject([{ data: { url, token: 'for 3600', expires: 'then' } }])
  expect(JSON.stringify(events).includes('forward')).toBe(!isDirect)
})

test.each([
  [{ installed: true }, [expect.stringContaining('privateLogs: true')]],
  [{ installed: true, privateLogs: true }, []],
  [{ installed: false }, []],
])('even an `up` without changes warns while the logs are open: %o', async (monitoring, expected) => {
  const reminders: string[] = []
  const run = {
    lab: { groups: new Map([['control-plane', ['cp']]]) },
    counts: new Map(),
    options: {},
    view: () => viewOf({ host: 'cp', facts: { [systemsFact]: systems }, others: { monitoring } }),
    remind: (text: string) => reminders.push(text),
  }
  await whatNow().perform(run as unknown as Run)
  expect(reminders).toEqual(expected)
})
