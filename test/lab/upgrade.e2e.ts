/**
 * Upgrades of Kubernetes under load: to a later patch with runs that are killed at five moments, and to the next minor
 * as `--check` has predicted it. Needs root, and builds both versions.
 *
 * npm run e2e -- upgrade [--control-planes 3]
 */

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { expect, vi } from 'vitest'
import { versions } from '../../kube/versions.ts'
import { killAt, type Moment, starts, waitsFor } from '../support/control-plane/kills.ts'
import { compile, minor, patch, UpgradeLab } from '../support/control-plane/upgrade-lab.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import { changedIds, failures } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

vi.setConfig({ testTimeout: minutes(60) })

const { values } = parseArgs({ options: { 'control-planes': { type: 'string', default: '1' } } })
const lab = useNewLab({ name: 'upgrade' })
const cluster = new UpgradeLab(lab, Number(values['control-planes']))
const first = versions.kubernetes.version

async function setMinAvailable(count: number): Promise<void> {
  await lab.kubectl(`patch pdb web --type merge --patch '{"spec":{"minAvailable":${count}}}'`)
  await lab.kubectl(`wait pdb/web --for jsonpath={.status.desiredHealthy}=${count}`)
}

async function refuseEarly(): Promise<void> {
  await cluster.declare(minor)
  await setMinAvailable(2)
  const check = await lab.up('--check')
  expect(failures(check), 'errors of check').toEqual(['drain-blocked'])
  assert(check.stderr.includes('PodDisruptionBudget default/web never allows an eviction'), 'check names the budget')
  await setMinAvailable(1)
  expect(failures(await lab.start('up').done), 'errors of a run without a terminal').toEqual(['cannot-ask'])
  expect((await lab.on('cp', 'kubeadm version --output short')).trim(), 'kubeadm').toBe(`v${first}`)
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
    expect((await lab.up()).exit, 'exit status of the last run').toBe(0)
  })
  await cluster.expectConverged(patch)
}

async function refuseDowngrade(): Promise<void> {
  await cluster.declare(first)
  expect(failures(await lab.up('--check')), 'errors of check').toEqual(['downgrade'])
  const up = await lab.up()
  expect([failures(up), changedIds(up)], 'errors and changes of up').toEqual([['downgrade'], []])
}

async function upgradeAsPredicted(): Promise<void> {
  await compile(minor)
  const countBackups = async () => (existsSync(cluster.backups) ? (await readdir(cluster.backups)).length : 0)
  const before = await countBackups()
  await cluster.upgradeAsPredicted(minor)
  expect(await countBackups(), 'backups').toEqual(before + 1)
  await cluster.expectConverged(minor)
  expect((await lab.start('verify').done).exit, 'exit status of verify').toBe(0)
}

async function keepVersion(): Promise<void> {
  await cluster.declare()
  expect(failures(await lab.up('--check')), 'errors without a version').toEqual(['version-not-pinned'])
  await cluster.declare(minor, ['worker3'])
  expect((await lab.up()).exit, 'exit status of up').toBe(0)
  await cluster.expectConverged(minor)
}

step('build: a lab of the default version runs a service with two replicas', () => cluster.build())
step('refuse: check names what blocks a drain, and up asks', refuseEarly)
step(`patch: five killed runs and one more upgrade it to ${patch}`, upgradeWithKills)
step('back: a downgrade is refused before any change', refuseDowngrade)
step(`minor: one run upgrades it to ${minor}, as predicted`, upgradeAsPredicted)
step('keep: the lab needs its pin, and a new worker gets its version', keepVersion)
