/**
 * Kills a run with SIGKILL in every phase of a lab's life, at a random time: the next `up` converges, and another one
 * changes nothing. Needs root.
 * npm run e2e -- kills [--seed NUMBER] [--all]
 * A seed repeats a run's random choices. `--all` kills kubeadm init in each of its thirds, instead of one.
 */

import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { beforeAll, expect } from 'vitest'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { apt } from '../../mirror/apt.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { hostImages } from '../../mirror/host-image.ts'
import { registry } from '../../mirror/registry.ts'
import { folderOf, isBuilt } from '../../mirror/step-key.ts'
import { mirrorSteps } from '../../mirror/steps.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { killWithin, Lengths, type Moment, mirrorStep, resource, wholePlay } from '../support/kill.ts'
import { smallHosts } from '../support/lab.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { randomFrom } from '../support/random.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { newClusterWanted, nothingApplied, nothingPushed, notJoined } from '../support/undo.ts'

const { values } = parseArgs({ options: { seed: { type: 'string' }, all: { type: 'boolean' } } })
const seed = Number(values.seed ?? Date.now() % 100_000)
const random = randomFrom(seed)
const pick = <T>(choices: readonly [T, ...T[]]): T => choices[Math.floor(random() * choices.length)] ?? choices[0]

/** The default disk image of a node has its packages already, so apt would never run. */
const hosts = { ...smallHosts, worker1: { ...smallHosts.worker1, image: 'base' } }
const lab = useNewLab({ name: 'e2e-kills', ownCache: true, inventory: { hosts } })
const scratchCache = join(lab.cacheHome, 'andamio')
const killedStep = pick([apt, registry])
const packages = pick(['containerd.io', 'kubeadm kubelet kubectl kubernetes-cni', 'nfs-common'])
const worker = 'worker1'
/** To repeat a phase, only the host that it needs is created again; all other hosts stay. */
const newWorker = () => lab.removeHost(worker)
const init = { ...resource('kubeadm-init', 'cp'), firstGuessSeconds: 60, undo: () => newClusterWanted(lab) }
const thirdsOfInit: readonly [Moment, ...Moment[]] = [
  { name: 'init-early', ...init, within: [0.02, 0.3] },
  { name: 'init-middle', ...init, within: [0.3, 0.6] },
  { name: 'init-late', ...init, within: [0.6, 0.9] },
]

const moments: readonly Moment[] = [
  {
    // Starts without a lab, so that the next `up` also builds the lab for the other phases.
    name: 'mirror',
    ...mirrorStep(killedStep.name),
    within: [0.02, 0.6],
    firstGuessSeconds: killedStep.coldSeconds / 2,
    undo: async () => rm(await folderOf(scratchCache, killedStep), { recursive: true, force: true }),
  },
  { name: 'boot', ...resource('local-host', worker), within: [0, 0.7], firstGuessSeconds: 5, undo: newWorker },
  {
    name: 'apt',
    ...resource('apt-packages', worker, packages),
    within: [0.05, 0.7],
    firstGuessSeconds: 15,
    undo: newWorker,
  },
  ...(values.all ? thirdsOfInit : [pick(thirdsOfInit)]),
  {
    name: 'join',
    ...resource('kubeadm-join', worker),
    within: [0.02, 0.8],
    firstGuessSeconds: 25,
    undo: () => notJoined(lab, worker),
  },
  { name: 'push', ...resource('image'), within: [0, 0.8], firstGuessSeconds: 2, undo: () => nothingPushed(lab) },
  {
    name: 'apply',
    ...wholePlay('Apply manifests in order'),
    within: [0, 0.8],
    firstGuessSeconds: 20,
    undo: () => nothingApplied(lab),
  },
  {
    name: 'down',
    ...wholePlay('Remove the hosts'),
    within: [0, 0.8],
    firstGuessSeconds: 0.5,
    playbook: 'down',
    undo: async () => expect((await lab.up()).exit, 'exit status of an up before the down that is killed').toBe(0),
  },
]
/** A run with more changes than this has built the lab from nothing, and measures every phase. */
const wholeLab = 90
const lengths = new Lengths()

/** Runs `up`, and measures these phases. */
async function learn(shown: readonly Moment[]): Promise<PlaybookResult> {
  const up = await lab.up()
  expect(up.exit, 'exit status of the next up').toBe(0)
  for (const one of changedIds(up).length > wholeLab ? moments : shown) lengths.saw(up.events, one)
  return up
}

beforeAll(async () => {
  const signal = new AbortController().signal
  const emit = () => undefined
  const steps = [...mirrorSteps, hostImages.bookworm.base]

  await buildMirror({ cacheFolder: cacheFolder(), emit, signal }, steps)
  for (const built of steps) {
    if (await isBuilt(scratchCache, built)) continue
    const [from, to] = [await folderOf(cacheFolder(), built), await folderOf(scratchCache, built)]
    await runLocalScript(`linking ${built.name}`, sh`mkdir -p ${dirname(to)}; cp -al ${from} ${to}`, {
      timeoutSeconds: 120,
    })
  }
})

for (const moment of moments) {
  step(`a run that is killed in ${moment.name}`, async () => {
    if (moment.name !== 'mirror' && !existsSync(lab.stateFolder)) await learn(moments)
    await killWithin(lab, moment, random, lengths)
    const next = await learn([moment])
    say(`the next up made ${changedIds(next).length} changes in ${Math.round(next.seconds)} s`)
    const further = await lab.up()
    expect(further.exit, 'exit status of another up').toBe(0)
    const changed = changedIds(further)
    if (changed.length > 0) say(`  ${changed.join('\n  ')}`)
    figure(`changes of the second up after a kill in ${moment.name}`, changed.length, { atMost: 0 }, 'changes')
  })
}

// A killed `down` leads to this state only now and then, when the controller manager is slow after the boot.
step('up does not trust a status that the controller manager has yet to correct', async () => {
  if (!existsSync(lab.stateFolder)) await lab.succeed('up')
  await lab.on('cp', 'kill -STOP $(pidof kube-controller-manager); sysctl net.bridge.bridge-nf-call-ip6tables=0')
  await lab.kubectl('-n kube-system delete pod -l k8s-app=kube-dns --force')
  const up = lab.start('up', '--yes')
  const wait = await up.until(event => event.type === 'wait' && event.what.includes('status of the workloads'))
  await lab.on('cp', 'kill -CONT $(pidof kube-controller-manager)')
  expect(wait).toMatchObject({ detail: expect.stringMatching(/coredns.* counts [12] ready, and has 0/) })
  expect((await up.done).exit, 'exit status of up').toBe(0)
  expect(await lab.kubectl('-n kube-system get pod -l k8s-app=kube-dns')).toContain('1/1')
  expect(changedIds(await lab.succeed('up'))).toEqual([])
})

say(`seed ${seed}: the mirror's step ${killedStep.name}, apt's ${packages}`)
