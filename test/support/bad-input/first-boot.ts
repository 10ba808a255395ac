import assert from 'node:assert'
import { readFile } from 'node:fs/promises'
import { expect } from 'vitest'
import type { ResourceEnd } from '../../../engine/report/events.ts'
import { figure, say } from '../log.ts'
import type { PlaybookResult } from '../run-playbook.ts'
import { step } from '../step.ts'
import type { LabOfOne } from './lab-of-one.ts'
import { refused } from './refused.ts'

/** User data whose first boot lasts until the test ends it. */
export const userData = `#cloud-config
runcmd:
  - [sh, -c, 'until [ -e /run/go ]; do sleep 1; done']
`

const hostEnds = ({ events }: PlaybookResult): ResourceEnd[] =>
  events.filter(
    (event): event is ResourceEnd => event.type === 'resource.end' && event.host === 'one' && event.role !== 'local',
  )

/** Repeats the stages of cloud-init with other user data, as in a first boot. */
const bootAgain = (data: string): string => `cat >/var/lib/cloud/seed/nocloud/user-data <<'E'
${data}E
cloud-init clean >/dev/null 2>&1; : >/run/cloud-init/enabled
for stage in 'init --local' init 'modules --mode=config' 'modules --mode=final'; do
  cloud-init $stage >/dev/null 2>&1 || :
done`

/** A host whose cloud-init is running, done, degraded, failed, killed and disabled. */
export function firstBootSteps(lab: LabOfOne): void {
  step('up waits for a first boot, and check mode reports everything as unknown until it ends', async () => {
    const first = await lab.start()
    const wait = await first.until(event => event.type === 'wait' && event.what === 'cloud-init to end')
    assert(wait?.type === 'wait', 'the run reports what it waits for')
    say(`saw: waiting for ${wait.what}, ${wait.detail}, at most ${wait.limitSeconds} s`)
    const look = await lab.run(['--check'])
    expect(look.exit, 'exit status of check').toBe(3)
    const whys = new Set(hostEnds(look).map(({ outcome, why }) => `${outcome} ${why}`))
    expect([...whys], 'reported state of every resource').toEqual(['unknown until cloud-init on one ends'])
    expect(
      await lab.root('cat /etc/hosts | grep -c ip6-loopback || :; ls /run/go 2>&1 | grep -c cannot'),
      'untouched',
    ).toBe('0\n1')
    await lab.root(': >/run/go')
    const result = await first.done
    expect(result.exit, 'exit status').toBe(0)
    expect(await lab.root('cloud-init status'), 'what cloud-init says').toBe('status: done')
    const waited = result.events.findLastIndex(event => event.type === 'wait' && event.what === 'cloud-init to end')
    const touched = result.events.findIndex(event => event.type === 'resource.start' && event.role === 'base')
    assert(waited < touched, 'nothing was changed before the end of the first boot')
  })

  step('after the first boot, checking for it costs no round trip', async () => {
    const again = await lab.run()
    expect(
      [again.exit, hostEnds(again).filter(({ outcome }) => outcome !== 'ok').length],
      'exit status and changes',
    ).toEqual([0, 0])
    // One for facts, and one batch for each of two plays.
    figure('round trips of a converged host with cloud-init', again.end?.roundTrips ?? 99, { atMost: 3 }, '')
  })

  step('a degraded cloud-init causes a warning, and the run continues', async () => {
    // Debian's version never reports `degraded`, so the status file of a newer one is used.
    const recorded = new URL('../../../engine/resource/fixtures/cloud-init/25.1.4-degraded.json', import.meta.url)
    const { status } = JSON.parse(await readFile(recorded, 'utf8'))
    await lab.root(`cp /run/cloud-init/status.json /run/kept.json
cat >/run/cloud-init/status.json <<'E'\n${JSON.stringify(status, undefined, 1)}\nE`)
    const result = await lab.run()
    const warnings = result.events.flatMap(event =>
      event.type === 'notice' && event.level === 'warning' ? [event.text] : [],
    )
    const shown = warnings.filter(text => text.startsWith('cloud-init on one: WARNING: cloud-config failed schema'))
    expect([result.exit, shown.length], 'exit status and warnings').toEqual([0, 1])
    say(`saw: ${shown[0]}`)
    await lab.root('cat /run/kept.json >/run/cloud-init/status.json')
  })

  step('a failed cloud-init is an error, and the suggested command disables it', async () => {
    await lab.root(bootAgain('#cloud-config\nruncmd: [[sh, -c, "exit 3"]]\n'))
    const before = await lab.checksum()
    const refusal = { exit: 70, code: 'cloud-init-failed', names: /scripts-user[\s\S]*runcmd/ }
    refused(await lab.run(['--check']), refusal)
    refused(await lab.run(), refusal)
    expect(await lab.checksum(), 'the host is unchanged').toEqual(before)
    await lab.root(': >/etc/cloud/cloud-init.disabled')
    expect((await lab.run()).exit, 'exit status after it was disabled').toBe(0)
    await lab.root('rm /etc/cloud/cloud-init.disabled')
  })

  step('a killed cloud-init is an error at once, without a wait', async () => {
    const endless = '#cloud-config\nruncmd: [[sh, -c, "sleep 900"]]\n'
    await lab.root(bootAgain(endless).replace(" 'modules --mode=final'", ''))
    await lab.root(`systemctl restart --no-block cloud-final
until grep -q '"stage": "modules-final"' /run/cloud-init/status.json; do sleep 0.2; done
systemctl kill -s KILL cloud-final; until systemctl is-failed -q cloud-final; do sleep 0.2; done`)
    refused(await lab.run(), { exit: 70, code: 'cloud-init-failed', names: /stopped in its stage modules-final/ })
    await lab.root(bootAgain('#cloud-config\n{}\n'))
    expect((await lab.run()).exit, 'exit status after it has succeeded').toBe(0)
  })
}
