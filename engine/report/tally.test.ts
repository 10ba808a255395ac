import { expect, test } from 'vitest'
import type { Event } from './events.ts'
import { Tally } from './tally.ts'

test("a wait on a host ends with the API's resource, unless the host has a play of its own", () => {
  const tally = new Tally()
  const events = [
    { type: 'play.start', play: 'Upgrade', hosts: ['cluster'] },
    { type: 'play.start', play: 'Export', hosts: ['nfs'] },
    ...['cp', 'nfs'].map(host => ({ type: 'wait', host, what: 'a restart', limitSeconds: 60, seconds: 0 })),
    { type: 'resource.end', play: 'Upgrade', host: 'cluster', outcome: 'changed' },
  ]
  for (const event of events) tally.on({ at: '2026-01-01T00:00:00Z', ...event } as Event)
  expect([...tally.activities.keys()]).toEqual(['nfs'])
})
