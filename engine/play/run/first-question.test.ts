import { afterEach, expect, it } from 'vitest'
import type { Event } from '../../report/events.ts'
import { file } from '../../resources/file.ts'
import { usePrivateRoot } from '../../resources/testing/private-root.ts'
import { useStateHome } from '../../testing/scratch.ts'
import { play } from '../plays/play.ts'
import { defineRole } from '../roles/role.ts'
import { performSteps } from '../testing/runs.ts'

const root = usePrivateRoot()
useStateHome()
afterEach(() => root().sh('rm -rf /run/cloud-init /srv/*'))

/** A file with the host's operating system, which the role knows only after the host has answered. */
const role = defineRole({
  name: 'named',
  summary: '',
  vars: {},
  resources: (_, view) => [
    file({ path: '/srv/named', content: view.lab.fact<{ id: string }>(`os of ${view.host}`).map(os => `${os.id}\n`) }),
  ],
})

function run(check: boolean, on: (event: Event) => void = () => undefined) {
  return performSteps([play('p', { on: 'all', roles: [role] })], {
    exclusive: true,
    options: { check, yes: true },
    reporters: [{ on, close: () => undefined }],
    connect: () => async () => root().connection,
  })
}

const outcomes = (events: readonly Event[]) =>
  events.flatMap(event => (event.type === 'resource.end' ? [[event.outcome, event.why]] : []))

it("is sent together with the request for the host's facts", async () => {
  const before = root().connection.roundTrips
  const { exit, events } = await run(true)
  expect([exit, outcomes(events), root().connection.roundTrips - before]).toEqual([2, [['would-change', undefined]], 1])
})

const atWork = `mkdir -p /run/cloud-init; echo '{"v1": {"stage": "modules-final"}}' >/run/cloud-init/status.json
printf '#!/bin/sh\\necho ActiveState=activating\\n' >/usr/local/bin/systemctl; chmod 755 /usr/local/bin/systemctl`
const done = `echo '{"v1": {"errors": []}}' >/run/cloud-init/result.json`

it('is repeated once cloud-init has ended, because it may have changed anything', async () => {
  await root().sh(`${atWork}; echo other >/srv/named`)
  const { exit, events } = await run(false, event => {
    // The last thing that cloud-init creates is exactly the declared state.
    if (event.type === 'wait')
      void root().sh(`. /etc/os-release; echo "$ID" >/srv/named; chmod 644 /srv/named; ${done}`)
  })
  expect([exit, outcomes(events)]).toEqual([0, [['ok', undefined]]])
})

it('has no answer in check mode while cloud-init is at work', async () => {
  await root().sh(atWork)
  const { exit, events } = await run(true)
  expect([exit, outcomes(events)]).toEqual([3, [['unknown', 'until cloud-init on a ends']]])
})
