/**
 * The resources for applications obey the laws on a native host; the firewall filters, survives a reboot and refuses a
 * lockout; a Compose project follows its image; and `--check` predicts the repair of random faults.
 * npm run e2e -- catalogue [STATES [SEED]]. Needs root.
 */
import { connect } from 'node:net'
import { resources } from '../../engine/resources/catalogue.ts'
import { obeysLaws } from '../../engine/resources/testing/laws.ts'
import { listObeysLaws, refusalOf, runAsPredicted } from '../../engine/resources/testing/run-list.ts'
import { controlFlow, startApplicationBed } from '../support/dry-run/application.ts'
import { applicationStates } from '../support/dry-run/application-states.ts'
import { RealHost } from '../support/law-host.ts'
import { servedPort } from '../support/native-host.ts'
import { equal, holds, proof, prove } from '../support/proof.ts'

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

async function steps(): Promise<void> {
  for (const law of bed.cases())
    await prove(`${law.wish.kind} ${law.wish.id} obeys the laws`, async () => {
      await obeysLaws(host, law)
      await host.converge([law.wish])
    })

  for (const [what, list] of Object.entries(controlFlow))
    await prove(`${what} obeys the laws`, () => listObeysLaws(host, list))

  await prove('an attempt that is refused obeys the laws, with its rescue', async () => {
    await host.sh('mkdir -p /srv/spool/job')
    await listObeysLaws(host, Object.values(controlFlow).flat())
    equal(await host.sh('stat -c %a /srv/spool; rm -r /srv/spool'), '700', 'the mode that the rescue sets')
  })

  await prove('a tag that names a new image recreates its containers (community.docker#792)', async () => {
    const image = await host.sh('docker import /srv/www/tool.tgz box')
    equal((await bed.account('check')).changes.filter(change => change.includes('an older image')).length, 2, 'changes')
    await bed.account('run')
    equal(await host.sh('docker inspect -f {{.Image}} app_web_1'), image, 'image of the container')
  })

  await prove('a run that undoes a manual edit recreates the containers, and reboots, as it reports', async () => {
    for (const [edit, look] of [
      ['sed -i s/info/debug/ /etc/app/app.conf', 'docker inspect -f {{.Id}} app_web_1'],
      ['echo loud >/etc/app/boot.conf', "cut -d' ' -f22 /proc/1/stat"],
    ] as const) {
      const before = await bed.on(`${edit}; ${look}`)
      equal((await bed.account('run')).why, undefined, 'failure of the run')
      holds((await bed.on(look)) !== before, `${look} differs after ${edit}`)
    }
  })

  await prove('the firewall filters, and refuses rules that lock this connection out', async () => {
    equal(await isOpen(servedPort), false, 'a port without a rule is open')
    const joined = firewall({ allow: [{ port: servedPort }] }).join?.(
      firewall({ allow: [{ port: 22, from: bed.gateway, interface: 'eth0' }] }),
    )
    holds(joined !== undefined, 'the rules of two roles are joined')
    await runAsPredicted(host, joined)
    equal(await isOpen(servedPort), true, 'an allowed port is open')
    const before = await host.sh('nft -s list ruleset')
    for (const rules of [{ allow: [{ port: 80 }] }, { allow: [{ port: 22 }], deny: [{ from: bed.gateway }] }])
      equal(await refusalOf(host, firewall(rules)), 'firewall-lockout', 'refusal')
    equal(await bed.on('nft -s list ruleset'), before, 'rules after the refusals')
  })

  await prove(`--check predicts ${states} random states, seed ${seed}`, () => applicationStates(bed, states, seed))

  await prove('the firewall survives a restart of nftables, and a reboot', async () => {
    const list = 'nft list table inet andamio'
    const before = await bed.on(list)
    equal(
      await bed.on(
        `systemctl -q enable nftables; systemctl restart nftables; systemctl start andamio-firewall; ${list}`,
      ),
      before,
      'rules',
    )
    const boot = await bed.on(
      'cat /proc/sys/kernel/random/boot_id; systemctl stop ssh; systemd-run -q --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot',
    )
    equal(await bed.on(`! grep ${boot} /proc/sys/kernel/random/boot_id && ${list}`), before, 'rules after the reboot')
  })
}

await proof('the catalogue on a native host', steps, async () => {
  await host.connection.close()
  await bed.remove()
})
