import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import type { Provider } from '../../engine/provider/provider.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { recordedProcess } from '../../providers/local/host-process.ts'
import { labNames } from '../../providers/local/names.ts'
import { createNetworkScript, removeNetworkScript } from '../../providers/local/network.ts'
import { runApart } from '../support/apart.ts'
import { convergePlan } from '../support/converge-plan.ts'
import { figure } from '../support/log.ts'
import { leftOfLab, machineState } from '../support/machine-state.ts'
import { type ScratchLab, scratchLab } from '../support/scratch-lab.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'
import { until } from '../support/until.ts'

/**
 * The local provider with five hosts, and a second lab beside them: creates them, logs in, reaches the package archives
 * and the other hosts, cuts a host's power and starts it again, adds one, removes everything. Needs root and iptables
 * (the Debian package); `npm run e2e -- local-hosts`.
 */
const cluster = {
  cp: { memory: '3G', cpus: 2 },
  worker1: { memory: '2G', cpus: 2 },
  worker2: { memory: '2G', cpus: 2 },
  worker3: { memory: '2G', cpus: 2 },
  nfs: { memory: '1G', cpus: 1 },
}
const names = Object.keys(cluster)
const scratch = useSharedFolder()
const labAt = (name: string, hosts: Parameters<typeof scratchLab>[0]['hosts']) =>
  scratchLab({ name, stateFolder: join(scratch, name), hosts })

const up = (provider: Provider) => convergePlan(provider.create(), 'shared-first')
const down = (provider: Provider) => convergePlan(provider.destroy(), 'hosts-first')

async function timed<T>(work: () => Promise<T>): Promise<[T, number]> {
  const began = performance.now()
  return [await work(), (performance.now() - began) / 1000]
}

async function cutPower(lab: ScratchLab, host: string): Promise<void> {
  const recorded = await recordedProcess(labLayout(lab.stateFolder).host(host))
  assert(recorded !== undefined, `${host} has a process`)
  process.kill(recorded.pid, 'SIGKILL')
  await until('the host stops', 120, async () => (await lab.provider.find()).get(host)?.is === 'stopped')
}

const before = await machineState()
const lab = await labAt('e2e-five', cluster)
const beside = await labAt('e2e-a-second-lab-20', { cp: { memory: '512M', cpus: 1, disk: '20G' } })
const on = async (host: string, script: string, from = lab) => runOn((await from.provider.find()).get(host), script)

step('without a lab, hosts are absent, and find changes nothing', async () => {
  const [found, seconds] = await timed(() => lab.provider.find())
  expect(
    [...found.values()].map(one => one.is),
    'hosts found',
  ).toEqual(names.map(() => 'absent'))
  figure('time to find no hosts', seconds * 1000, { atMost: 100 }, 'ms')
  await lab.provider.preflight()
})

step('the scripts that create and remove networks can run twice, also for two labs with similar names', async () => {
  const labs = ['lab-b', 'lab'].map(labNames)
  const make = labs.map((names, index) => createNetworkScript(names, `10.59.${index}.0/24`))
  const remove = labs.map(removeNetworkScript)
  // Container engines set this policy; the lab's packets must pass nevertheless.
  const look = 'ip netns list | cut -d" " -f1 | sort; nft list tables; ip -o link | wc -l; iptables -S FORWARD'
  const seen = await runApart(`iptables -P FORWARD DROP\n${[...make, ...make, look].join('\n')}`)
  for (const part of ['andamio-lab\n', 'andamio-lab-b\n', 'table ip andamio_lab_b\n', '-o am-lab -m', '-i am-lab-b -m'])
    assert(seen.includes(part), `${part.trim()} is there: ${seen}`)
  const left = await runApart([...make, ...remove, ...remove, look].join('\n'))
  expect(left.includes('andamio') || left.includes('am-lab'), left).toBe(false)
})

step('five hosts boot in parallel', async () => {
  const [changed, seconds] = await timed(() => up(lab.provider))
  figure('time until five new hosts answer', seconds, { atMost: 60 }, 's')
  expect(changed.filter(what => what.startsWith('local-host')).length, 'hosts started').toBe(5)
})

step('a second run changes nothing', async () => {
  expect(await up(lab.provider), 'changes').toEqual([])
  const [found, seconds] = await timed(() => lab.provider.find())
  expect(
    [...found.values()].map(one => one.is),
    'hosts found',
  ).toEqual(names.map(() => 'running'))
  figure('time to find five running hosts', seconds * 1000, { atMost: 100 }, 'ms')
})

step('each host accepts the login, has a verified key, and has what roles expect', async () => {
  for (const host of names) {
    expect((await on(host, 'hostname')).trim(), 'name').toEqual(host)
    expect((await on(host, 'systemctl is-system-running --wait; systemctl --failed --no-legend')).trim(), host).toBe(
      'running',
    )
  }
  const script = 'for m in overlay br_netfilter nfsd; do sudo -n modprobe $m; done; grep -c MHz /proc/cpuinfo; uname -r'
  expect((await on('cp', script)).split('\n')[0], 'processors with a clock speed').toBe('2')
  expect((await on('cp', 'sudo -n ethtool -k vec0 | grep ^scatter')).trim(), 'vec0').toBe('scatter-gather: off')
  expect(
    (await on('cp', 'command -v containerd runc iptables nft python3 exportfs socat || :')).trim(),
    'programs that roles need',
  ).toBe('')
})

step('hosts reach the package archives and each other', async () => {
  await on('nfs', 'sudo -n apt-get update -qq && apt-cache policy nfs-kernel-server | grep -q Candidate:')
  const peer = (await lab.provider.find()).get('worker3')
  assert(peer?.is === 'running', 'worker3 runs')
  await on('worker1', `timeout 10 bash -c 'read -r banner </dev/tcp/${peer.address}/22'`)
})

step('a host whose power is cut at its first answer keeps its identity', async () => {
  await up(beside.provider)
  // Makes the directory entries durable, but only this file's content.
  await on('cp', 'echo | sudo -n dd of=/root/note conv=fsync status=none', beside)
  await cutPower(beside, 'cp')
  expect(await up(beside.provider), 'changes').toEqual(['local-host cp'])
  expect((await on('cp', 'hostname; sudo -n modprobe overlay', beside)).trim(), 'name').toBe('cp')
})

step('a second lab with a long name runs beside it, on another subnet, with a larger disk', async () => {
  await up(beside.provider)
  expect((await on('cp', 'df -BG --output=size / | tail -1', beside)).trim(), 'disk').toBe('20G')
  const [one, two] = await Promise.all([lab, beside].map(async which => (await which.provider.find()).get('cp')))
  assert(
    one?.is === 'running' && two?.is === 'running' && one.address !== two.address,
    'addresses of the two labs differ',
  )
})

step('a host without power is found stopped, and starts again with its disk', async () => {
  await on('worker2', 'echo kept | sudo -n tee /root/kept >/dev/null; sync')
  await cutPower(lab, 'worker2')
  const [changed, seconds] = await timed(() => up(lab.provider))
  expect(changed, 'changes').toEqual(['local-host worker2'])
  expect((await on('worker2', 'sudo -n cat /root/kept')).trim(), 'its file').toBe('kept')
  figure('time to start a stopped host', seconds, { atMost: 20 }, 's')
})

step('a rebooted host keeps its identity; one that shuts itself down is found stopped', async () => {
  const boot = () => on('nfs', 'cat /proc/sys/kernel/random/boot_id')
  const first = await boot()
  await on('nfs', 'sudo -n systemctl reboot').catch(() => 'the command may lose its connection')
  await until('the host reboots', 120, async () => (await boot().catch(() => first)) !== first)
  expect(await up(lab.provider), 'changes after a reboot').toEqual([])
  await on('nfs', 'sudo -n systemctl poweroff').catch(() => 'the command may lose its connection')
  await until('the host stops', 120, async () => (await lab.provider.find()).get('nfs')?.is === 'stopped')
  expect(await up(lab.provider), 'changes after a shutdown').toEqual(['local-host nfs'])
})

step('the next run completes what an interrupted one has begun to create', async () => {
  const more = await labAt('e2e-five', { ...cluster, worker4: cluster.worker1 })
  const layout = labLayout(lab.stateFolder).host('worker4')
  const creating = up(more.provider)
  await until('the host has a process', 120, () => existsSync(layout.process))
  // The state after a kill between the start of a host and its first answer.
  const recorded = await recordedProcess(layout)
  assert(recorded !== undefined, 'worker4 is starting')
  process.kill(recorded.pid, 'SIGKILL')
  assert(
    await creating.then(
      () => false,
      () => true,
    ),
    'a host that dies while it boots is an error',
  )
  expect(await up(more.provider), 'changes of the next run').toEqual(['local-host worker4'])
  expect((await runOn((await more.provider.find()).get('worker4'), 'hostname')).trim(), 'name').toBe('worker4')
})

step('down removes one lab, including a host that left the inventory, and does not change the other', async () => {
  const stranger = join(lab.stateFolder, 'not-ours')
  await writeFile(stranger, '')
  const [changed, seconds] = await timed(() => down(lab.provider))
  figure('time to remove six hosts', seconds, { atMost: 15 }, 's')
  assert(changed.includes('local-host worker4'), 'worker4 was removed')
  expect(await leftOfLab('e2e-five'), 'things left of the lab').toEqual([])
  expect(await readdir(lab.stateFolder), 'files left of the lab').toEqual(['not-ours'])
  expect((await on('cp', 'hostname', beside)).trim(), 'host name in the other lab').toBe('cp')
  expect(await down(lab.provider), 'changes of a second down').toEqual([])
})

step('after the last lab is removed, the machine is unchanged', async () => {
  await down(beside.provider)
  expect(await leftOfLab('e2e-a-second-lab-20'), 'things left of the lab').toEqual([])
  expect(await machineState(), 'links, routes, rules, namespaces, forwarding, memory files').toEqual(before)
})

afterAll(async () => {
  for (const { provider } of [lab, beside]) await down(provider)
})
