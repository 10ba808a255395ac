/**
 * The resources for applications obey the laws on a native host; the firewall filters, survives a reboot and refuses a
 * lockout; a Compose project follows its image; and `--check` predicts the repair of random faults.
 * npm run e2e -- catalogue [STATES [SEED]]. Needs root.
 */

import assert from 'node:assert'
import { connect } from 'node:net'
import { afterAll, expect } from 'vitest'
import { resources } from '../../engine/resources/catalogue.ts'
import { assertResourceContract } from '../../engine/resources/testing/contract.ts'
import { assertListContract, refusalOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { controlFlow, startApplicationBed } from '../support/dry-run/application.ts'
import { applicationStates } from '../support/dry-run/application-states.ts'
import { RealHost } from '../support/law-host.ts'
import { servedPort } from '../support/native-host.ts'
import { differences, takeSnapshot } from '../support/roles/odd-states.ts'
import { step } from '../support/step.ts'

const [states = 20, seed = Date.now() % 100_000] = process.argv.slice(2).map(Number)
const { firewall } = resources
const bed = await startApplicationBed()
const [{ name, address, endpoint }] = bed.hosts
const host = await RealHost.reach(name, { is: 'running', address, endpoint })

function isOpen(port: number): Promise<boolean> {
  const socket = connect({ host: address, port, timeout: 2000 })
  return new Promise<boolean>((resolve, reject) => {
    socket
      .on('connect', () => resolve(true))
      .on('timeout', () => resolve(false))
      .on('error', reject)
  }).finally(() => socket.destroy())
}

for (const law of bed.cases())
  step(`${law.wish.kind} ${law.wish.id} obeys the laws`, async () => {
    await assertResourceContract(host, law)
    await host.converge([law.wish])
  })

for (const [what, list] of Object.entries(controlFlow))
  step(`${what} obeys the laws`, () => assertListContract(host, list))

step('an attempt that is refused obeys the laws, with its rescue', async () => {
  await host.sh('mkdir -p /srv/spool/job')
  await assertListContract(host, Object.values(controlFlow).flat())
  expect(await host.sh('stat -c %a /srv/spool; rm -r /srv/spool'), 'the mode that the rescue sets').toBe('700')
})

step('a tag that names a new image recreates its containers (community.docker#792)', async () => {
  const image = await host.sh('docker import /srv/www/tool.tgz box')
  expect(
    (await bed.account('check')).changes.filter(change => change.includes('an older image')).length,
    'changes',
  ).toBe(2)
  await bed.account('run')
  expect(await host.sh('docker inspect -f {{.Image}} app_web_1'), 'image of the container').toEqual(image)
})

step('a Compose project leaves files, its volumes and the containers of others as they are', async () => {
  const service = '{ image: box, command: [/bin/busybox, sleep, 1d], stop_signal: SIGKILL, volumes: ["data:/data"] }'
  await host.sh(`echo '{ services: { web: ${service} }, volumes: { data: {} } }' >/srv/app-2.yaml; ln /srv/app-2.yaml /srv/twin.yaml
docker volume create app-2_data; echo kept >/var/lib/docker/volumes/app-2_data/_data/file`)
  const look = () =>
    host.sh(`docker inspect -f '{{.Id}} {{.State.StartedAt}} {{.State.Status}}' $(docker ps -aq)
docker network ls -q; docker images -q; cat /var/lib/docker/volumes/app-2_data/_data/file`)
  const [docker, files] = [await look(), await takeSnapshot(host)]
  await runAsPredicted(host, resources.composeProject({ name: 'app-2', file: '/srv/app-2.yaml' }))
  await runAsPredicted(host, resources.composeProjectAbsent('app-2'))
  expect([await look(), differences(files, await takeSnapshot(host))]).toEqual([docker, []])
})

step('a run that undoes a manual edit recreates the containers, and reboots, as it reports', async () => {
  for (const [edit, look] of [
    ['sed -i s/info/debug/ /etc/app/app.conf', 'docker inspect -f {{.Id}} app_web_1'],
    ['echo loud >/etc/app/boot.conf', "cut -d' ' -f22 /proc/1/stat"],
  ] as const) {
    const before = await bed.on(`${edit}; ${look}`)
    expect((await bed.account('run')).why, 'failure of the run').toEqual(undefined)
    assert((await bed.on(look)) !== before, `${look} differs after ${edit}`)
  }
})

step('the firewall filters, and refuses rules that lock this connection out', async () => {
  expect(await isOpen(servedPort), 'a port without a rule is open').toBe(false)
  const joined = firewall({ allow: [{ port: servedPort }] }).join?.(
    firewall({ allow: [{ port: 22, from: bed.gateway, interface: 'eth0' }] }),
  )
  assert(joined !== undefined, 'the rules of two roles are joined')
  await runAsPredicted(host, joined)
  expect(await isOpen(servedPort), 'an allowed port is open').toBe(true)
  const before = await host.sh('nft -s list ruleset')
  for (const rules of [{ allow: [{ port: 80 }] }, { allow: [{ port: 22 }], deny: [{ from: bed.gateway }] }])
    expect(await refusalOf(host, firewall(rules)), 'refusal').toBe('firewall-lockout')
  expect(await bed.on('nft -s list ruleset'), 'rules after the refusals').toEqual(before)
})

step(`--check predicts ${states} random states, seed ${seed}`, () => applicationStates(bed, states, seed))

step('the firewall survives a restart of nftables, and a reboot', async () => {
  const list = 'nft list table inet andamio'
  const before = await bed.on(list)
  expect(
    await bed.on(`systemctl -q enable nftables; systemctl restart nftables; systemctl start andamio-firewall; ${list}`),
    'rules',
  ).toEqual(before)
  const boot = await bed.on(
    'cat /proc/sys/kernel/random/boot_id; systemctl stop ssh; systemd-run -q --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot',
  )
  expect(await bed.on(`! grep ${boot} /proc/sys/kernel/random/boot_id && ${list}`), 'rules after the reboot').toEqual(
    before,
  )
})

afterAll(async () => {
  await host.connection.close()
  await bed.remove()
})
