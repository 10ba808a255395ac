/** Checkpoints of an ordinary user's two hosts, without a cluster. Arguments: `--kills N`, `--seed N`, `--qemu`. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { expect } from 'vitest'
import type { Event } from '../../engine/report/events.ts'
import { sh } from '../../engine/shell/sh.ts'
import { checkpointsFolder, labLayout } from '../../engine/state/layout.ts'
import { CheckpointStore } from '../../lab/state/checkpoint-store/store.ts'
import { hostImages } from '../../mirror/host-image.ts'
import { kernel } from '../../mirror/kernel.ts'
import { qemuKernel } from '../../mirror/qemu-kernel.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { useOrdinaryUser } from '../support/ordinary-user.ts'
import { randomFrom } from '../support/random.ts'
import { changedIds, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const { values } = parseArgs({
  options: {
    kills: { type: 'string', default: '10' },
    seed: { type: 'string', default: '1' },
    qemu: { type: 'boolean' },
  },
})
const user = useOrdinaryUser([values.qemu ? qemuKernel : kernel, hostImages.bookworm.base])
const [hosts, size] = [['a', 'b'], { memory: '512M', cpus: 1 }]
const local = { hypervisor: values.qemu ? 'qemu' : 'uml' }
const lab = useNewLab({
  name: 'points',
  user: { home: user.home, within: [...user.within, 'ANDAMIO_ACCELERATOR=tcg'] },
  inventory: { source: 'upstream', local, hosts: { a: size, b: size }, groups: {}, vars: {}, roles: [] },
})
const store = new CheckpointStore(lab.stateFolder)
const diskOf = (host: string, state = lab.stateFolder) => labLayout(state).host(host).disk
const onAll = (script: string) => Promise.all(hosts.map(host => lab.on(host, script)))

/** Without npx and zx, which take longer than most of these runs. */
const start = (...args: readonly string[]) =>
  startCommand('andamio', [
    ...lab.within,
    'node',
    'playbooks/lib/cli.mjs',
    ...args,
    '--json',
    '--yes',
    '-i',
    lab.inventory,
  ])

async function succeed(...args: readonly string[]) {
  const result = await start(...args).done
  expect(result.exit, `exit status of ${args.join(' ')}`).toBe(0)
  return result
}

step('a running lab is saved, and runs afterwards', async () => {
  await succeed('up')
  // An outdated resolv.conf, as in a lab that was saved in another network.
  await onAll(`printf saved >/root/note
cd /etc; cp -p resolv.conf /run; echo nameserver 127.0.0.9 >resolv.conf; touch -r /run/resolv.conf resolv.conf`)
  await succeed('checkpoint', 'save', 'first')
  await onAll('printf later >/root/note; sync')
  const occupied = hosts.reduce((sum, host) => sum + statSync(diskOf(host)).blocks * 512, 0)
  figure('size of the checkpoint', store.measure('first') / 1e6, { atMost: occupied / 1e6 }, 'MB')
})

step('a revert brings back a wrecked host and a removed one, without the cache, and applies nothing', async () => {
  await succeed('down', '--limit', 'b')
  await lab.on('a', 'mv /usr /gone; echo s >/proc/sysrq-trigger || :')
  await lab.rewrite({ hosts: { a: { ...size, disk: '40G' }, c: size } })
  await user.sh('rm -r ~/.cache/andamio/mirror')
  const { stderr } = await succeed('checkpoint', 'revert', 'first')
  expect(stderr).toContain('The inventory has changed')
  expect(await onAll('cat /root/note; grep 127.0.0.9 /etc/resolv.conf || :')).toEqual(['saved', 'saved'])
  expect(await lab.on('b', 'uname -r')).toMatch(values.qemu ? /-cloud-amd64$/m : /^(?!.*cloud)/)
  expect(readdirSync(labLayout(lab.stateFolder).hosts)).toEqual(hosts)
  expect(statSync(diskOf('a')).size).toBe(statSync(diskOf('b')).size)
  await lab.rewrite()
  expect(changedIds(await succeed('up'))).toEqual([])
})

const setLabels = (label: string) => user.sh(hosts.map(host => sh`/sbin/e2label ${diskOf(host)} ${label}`).join('\n'))
const readLabels = async (state?: string) =>
  (await user.sh(hosts.map(host => sh`/sbin/e2label ${diskOf(host, state)}`).join('\n'))).replace('\n', ' ')
const beginsCopy = ({ type }: Event) => type === 'progress'
const beginsCommit = (event: Event) => event.type === 'resource.start' && event.kind === 'checkpoint'
const random = randomFrom(Number(values.seed))

/** Kills the command again and again. Every second kill is aimed at the commit, which takes only milliseconds. */
async function killRepeatedly(args: readonly string[], inspect: () => Promise<string>): Promise<void> {
  const { events, end } = await succeed(...args)
  const timeOf = (event?: Event) => Date.parse(event?.at ?? '')
  await inspect()
  for (let kills = 0; kills < Number(values.kills);) {
    const begins = kills % 2 ? beginsCommit : beginsCopy
    const delay = random() ** (kills % 2 ? 2 : 1) * (timeOf(end) - timeOf(events.find(begins)))
    const run = start(...args)
    expect(await run.until(begins)).toBeDefined()
    if (await Promise.race([sleep(delay, true), run.until(({ type }) => type === 'run.end').then(() => false)]))
      run.kill('SIGKILL')
    if ((await run.done).exit === null) kills++
    const journal = store.hasUnfinishedRevert ? ', with a journal' : ''
    if (journal) await succeed('stop')
    say(`${args[1]}, kill ${kills} after ${Math.round(delay)} ms${journal}: ${await inspect()}`)
  }
}

step('a killed save or revert leaves all disks old or all new, and harms no checkpoint', async () => {
  await succeed('stop')
  await setLabels('old')
  await succeed('checkpoint', 'save', 'old')
  await setLabels('new')
  const describeEarlier = () =>
    user.sh(sh`find ${['first', 'old'].map(name => store.stateOf(name))} -type f -printf '%p %s %T@\\n'`)
  const earlier = await describeEarlier()
  await killRepeatedly(['checkpoint', 'save', 'new'], async () => {
    expect(await readLabels()).toBe('new new')
    if (!store.names.includes('new')) return 'not saved'
    expect([store.read('new').hosts.length, await readLabels(store.stateOf('new'))]).toEqual([2, 'new new'])
    await store.delete('new')
    return 'saved'
  })
  await killRepeatedly(['checkpoint', 'revert', 'old'], async () => {
    const labels = await readLabels()
    expect(labels).toBeOneOf(['old old', 'new new'])
    await setLabels('new')
    return labels
  })
  expect(await describeEarlier()).toBe(earlier)
})

step('a checkpoint alone rebuilds the lab, as the fixture of lab tests needs it to', async () => {
  const [checkpoints, parked] = [checkpointsFolder(lab.stateFolder), join(lab.folder, 'parked')]
  await user.sh(sh`mv ${checkpoints} ${parked}`)
  await succeed('down')
  await user.sh(sh`mkdir -p ${lab.stateFolder}; mv ${parked} ${checkpoints}`)
  await succeed('checkpoint', 'revert', 'first')
  expect(await onAll('cat /root/note')).toEqual(['saved', 'saved'])
  expect((await succeed('down')).stderr).toContain('the checkpoint first')
})
