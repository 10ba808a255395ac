/**
 * Upgrades of Kubernetes under load: to a later patch with runs that are killed at five moments, and to the next minor
 * as `--check` has predicted it. Needs root, and builds both versions.
 *
 * npm run e2e -- upgrade [STEP...] [--in FOLDER] [--control-planes 3]
 * Without steps it runs all. With a folder, the lab is kept, and later runs go on with it.
 */
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { versions } from '../../kube/versions.ts'
import { failures } from '../support/control-plane/converge.ts'
import { killAt, type Moment, starts, waitsFor } from '../support/control-plane/kills.ts'
import { compile, minor, patch, UpgradeLab } from '../support/control-plane/upgrade-lab.ts'
import { equal, holds, proof, selectSteps } from '../support/proof.ts'
import { changedIds } from '../support/run-playbook.ts'

const { values, positionals } = parseArgs({
  options: { in: { type: 'string' }, 'control-planes': { type: 'string', default: '1' } },
  allowPositionals: true,
})
const cluster = await UpgradeLab.make(values.in, Number(values['control-planes']))
const { lab } = cluster
const first = versions.kubernetes.version

async function setMinAvailable(count: number): Promise<void> {
  await cluster.kubectl(`patch pdb web --type merge --patch '{"spec":{"minAvailable":${count}}}'`)
  await cluster.kubectl(`wait pdb/web --for jsonpath={.status.desiredHealthy}=${count}`)
}

async function refuseEarly(): Promise<void> {
  await cluster.declare(minor)
  await setMinAvailable(2)
  const check = await lab.up('--check')
  equal(failures(check), ['drain-blocked'], 'errors of check')
  holds(check.stderr.includes('PodDisruptionBudget default/web never allows an eviction'), 'check names the budget')
  await setMinAvailable(1)
  equal(failures(await lab.start('up').done), ['cannot-ask'], 'errors of a run without a terminal')
  equal((await lab.on('cp', 'kubeadm version --output short')).trim(), `v${first}`, 'kubeadm')
}

const moments: readonly Moment[] = [
  ['before the static pods are replaced', starts('control-plane-upgrade'), 3],
  ['while the static pods restart', waitsFor('the control plane'), 5],
  ['while the addons roll out', waitsFor('the new pods of'), 0],
  ['during a drain', waitsFor('pods to leave worker1'), 0],
  ['before a node is uncordoned', waitsFor('worker2 to be ready with the new kubelet'), 0],
]

async function upgradeWithKills(): Promise<void> {
  await compile(patch)
  await cluster.declare(patch)
  await cluster.loseNoRequest(`${patch} with kills`, async () => {
    await killAt(moments, () => lab.start('up', '--yes'))
    equal((await lab.up()).exit, 0, 'exit status of the last run')
  })
  await cluster.expectConverged(patch)
}

async function refuseDowngrade(): Promise<void> {
  await cluster.declare(first)
  equal(failures(await lab.up('--check')), ['downgrade'], 'errors of check')
  const up = await lab.up()
  equal([failures(up), changedIds(up)], [['downgrade'], []], 'errors and changes of up')
}

async function upgradeAsPredicted(): Promise<void> {
  await compile(minor)
  const countBackups = async () => (existsSync(cluster.backups) ? (await readdir(cluster.backups)).length : 0)
  const before = await countBackups()
  await cluster.upgradeAsPredicted(minor)
  equal(await countBackups(), before + 1, 'backups')
  await cluster.expectConverged(minor)
  equal((await lab.start('verify').done).exit, 0, 'exit status of verify')
}

async function keepVersion(): Promise<void> {
  await cluster.declare()
  equal(failures(await lab.up('--check')), ['version-not-pinned'], 'errors without a version')
  await cluster.declare(minor, ['worker3'])
  equal((await lab.up()).exit, 0, 'exit status of up')
  await cluster.expectConverged(minor)
}

const steps = {
  build: ['a lab of the default version runs a service with two replicas', () => cluster.build()],
  refuse: ['check names what blocks a drain, and up asks', refuseEarly],
  patch: [`five killed runs and one more upgrade it to ${patch}`, upgradeWithKills],
  back: ['a downgrade is refused before any change', refuseDowngrade],
  minor: [`one run upgrades it to ${minor}, as predicted`, upgradeAsPredicted],
  keep: ['the lab needs its pin, and a new worker gets its version', keepVersion],
} as const

await proof('upgrades of Kubernetes', selectSteps(steps, positionals), () => lab.end())
