/** One local host of an ordinary user, below a folder with a space and an accent. The test itself needs root. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { expect } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { sh } from '../../engine/shell/sh.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { kernel } from '../../mirror/kernel.ts'
import { findNamespace } from '../../providers/local/namespaces.ts'
import { findPublished, stopUplink, uplinkGateway } from '../../providers/local/uplink.ts'
import { warningsIn } from '../support/day/student.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { machineState } from '../support/machine-state.ts'
import { runScript, useOrdinaryUser } from '../support/ordinary-user.ts'
import { attributes, changedIds, failures, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const user = useOrdinaryUser([kernel])
const neighbour = useOrdinaryUser([kernel], 'neighbour')
const name = nameOfThisRun('user')
const inventory = join(user.home, 'lab.yaml')
const stateHome = join(user.home, '.local/state')
const layout = labLayout(join(stateHome, 'andamio', name))
const address = '10.55.91.10'

const describeLab = (size = '') =>
  writeFileSync(
    inventory,
    `{ lab: ${name}, provider: local, source: upstream, local: { subnet: 10.55.91.0/24 },
  hosts: { web: { memory: 512M, cpus: 1, ${size} } }, roles: [] }`,
  )

async function succeed(playbook: string, ...args: readonly string[]) {
  const result = await user.run(playbook, '--inventory', inventory, ...args)
  expect(result.exit, `exit status of ${playbook}`).toBe(0)
  return result
}

const onHost = (script: string) => user.sh(sh`node playbooks/lib/cli.mjs ssh --inventory ${inventory} web -- ${script}`)
const readBootId = () => onHost('cat /proc/sys/kernel/random/boot_id')

step('without subordinate ids, up ends with the remedy before it builds anything', async () => {
  describeLab()
  user.setSubordinateIds(0)
  const { end } = await user.run('up', '--inventory', inventory)
  user.setSubordinateIds(65536)
  expect(end?.failure?.next).toMatch(/^sudo sh -ec '.*>>\/etc\/subuid; .*>>\/etc\/subgid(; .*ping_group_range.*)?'$/m)
  expect(existsSync(join(user.home, '.cache/andamio/mirror/host-image'))).toBe(false)
})

step(
  "up builds the disk image and makes the predicted changes, and this machine's network stays as it is",
  async () => {
    const before = await machineState()
    const plan = await user.run('up', '--inventory', inventory, '--check')
    expect(changedIds(await succeed('up'))).toEqual(changedIds(plan))
    expect(changedIds(await succeed('up'))).toEqual([])
    expect([await machineState(), existsSync(`/run/netns/andamio-${name}`)]).toEqual([before, false])
  },
)

step('the journal of the first boot is on the disk, and limited', async () => {
  const log = await onHost('systemctl is-system-running --wait && sudo journalctl -o cat -u systemd-journald')
  expect(log.match(/^System Journal .*/gm)?.at(-1)).toMatch(/\(\/var\/log\/journal\/.* max 64\.0M/)
})

step("the host does not reach this machine's loopback", async () => {
  const port = await listen(createServer())
  const knock = (to: string) => `timeout 3 bash -c ': </dev/tcp/${to}' 2>/dev/null && echo ${to} || :`
  const targets = [`${uplinkGateway}/${port}`, `10.55.91.1/${port}`, `${address}/22`]
  expect(await onHost(targets.map(knock).join('\n'))).toBe(`${address}/22`)
})

step(
  'status names a killed uplink, and up starts it again, also if its port is taken and the keeper is gone',
  async () => {
    const [boot, port] = [await readBootId(), (await findPublished(layout, address))?.get(22)]
    await stopUplink(layout)
    process.kill((await findNamespace(layout))?.pid ?? expect.unreachable('no keeper'), 'SIGKILL')
    await listen(createServer(), port)
    const status = await user.run('status', '--inventory', inventory)
    expect([status.exit, status.stderr]).toEqual([69, expect.stringContaining('slirp4netns, does not run')])
    expect(attributes(await succeed('up'))).toEqual(['lab: uplink'])
    expect(await readBootId()).toBe(boot)
  },
)

step('root changes nothing in the lab', async () => {
  const before = readFileSync(layout.network, 'utf8')
  for (const [playbook = '', ...flags] of [['up'], ['stop'], ['backup'], ['down', '--yes']]) {
    const result = await runPlaybook(playbook, ['--inventory', inventory, ...flags], { XDG_STATE_HOME: stateHome })
    expect([failures(result), changedIds(result)], playbook).toEqual([['local-hosts-impossible'], []])
  }
  expect(await user.sh(sh`cat ${layout.network}; find ${stateHome} ! -user andamio-user`)).toBe(before.trim())
})

step('another user has a lab of the same name and subnet, and removes only that', async () => {
  const boot = await readBootId()
  await runScript(
    [],
    sh`cp -r ${inventory} ${join(user.home, '.cache')} ${neighbour.home}; chown -R --reference ${neighbour.home} ${neighbour.home}`,
  )
  for (const playbook of ['up', 'down'])
    expect(
      (await neighbour.run(playbook, '--yes', '--inventory', join(neighbour.home, 'lab.yaml'))).exit,
      playbook,
    ).toBe(0)
  expect(await readBootId()).toBe(boot)
})

step(
  'after a clean stop without an uplink, a disk with a recorded error grows, and keeps its files and its journal',
  async () => {
    await onHost('echo kept >note; sudo logger -t debian before the stop; sudo journalctl --sync')
    await stopUplink(layout)
    expect(warningsIn(await succeed('stop'))).toEqual([])
    await user.sh(sh`/sbin/debugfs -w -R 'ssv state 3' ${layout.host('web').disk}`)
    describeLab('disk: 20G')
    expect(changedIds(await succeed('up'))).toEqual(expect.arrayContaining(['web host-disk web']))
    const script = 'systemctl is-system-running --wait; cat note; df -BG --output=size / | tail -1 | xargs'
    expect(await onHost(`${script}; sudo journalctl -o cat -t debian`)).toBe('running\nkept\n20G\nbefore the stop')
  },
)

step('after a reboot of this machine, up starts the host again', async () => {
  await user.killAll()
  await expect.poll(user.listProcesses).toEqual([])
  await succeed('up')
  expect(await onHost('cat note')).toBe('kept')
})

step('down leaves nothing, and the user can delete the cache', async () => {
  await succeed('down', '--yes')
  await expect.poll(user.listProcesses).toEqual([])
  expect(await user.sh(sh`rm -r ~/.cache/andamio; find ${stateHome} -type f`)).toBe('')
})
