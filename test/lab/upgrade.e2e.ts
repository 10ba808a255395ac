/**
 * Upgrades of Kubernetes under load: to a later patch with runs that are killed at five moments, and to the next minor
 * as `--check` has predicted it; and a rollback on the smallest lab. Needs root, and builds the versions.
 *
 * npm run e2e -- upgrade [--control-planes 3] [--back-from VERSION]
 */

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { parseArgs } from 'node:util'
import { beforeAll, describe, expect } from 'vitest'
import { killAt, type Moment, starts, waitsFor } from '../support/control-plane/kills.ts'
import { compile, first, minor, patch, UpgradeLab } from '../support/control-plane/upgrade-lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { changedIds, failures } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const { values } = parseArgs({
  options: { 'control-planes': { type: 'string', default: '1' }, 'back-from': { type: 'string', default: minor } },
})
const lab = useNewLab({ name: 'upgrade' })
const controlPlanes = Number(values['control-planes'])
const cluster = new UpgradeLab(lab, controlPlanes)
const timeout = minutes(10 + 5 * controlPlanes)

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

async function killUpgrade(): Promise<void> {
  await cluster.declare(patch)
  await cluster.loseNoRequest('killed runs', () => killAt(moments, () => lab.start('up', '--yes')))
}

async function finishUpgrade(): Promise<void> {
  await cluster.declare(patch)
  await cluster.loseNoRequest(patch, async () => void (await lab.succeed('up', '--yes')))
  await cluster.expectConverged(patch)
}

async function refuseDowngrade(): Promise<void> {
  await cluster.declare(first)
  expect(failures(await lab.up('--check')), 'errors of check').toEqual(['downgrade'])
  const up = await lab.up()
  expect([failures(up), changedIds(up)], 'errors and changes of up').toEqual([['downgrade'], []])
}

async function upgradeAsPredicted(): Promise<void> {
  const countBackups = async () => (existsSync(cluster.backups) ? (await readdir(cluster.backups)).length : 0)
  const before = await countBackups()
  await cluster.upgradeAsPredicted(minor)
  expect(await countBackups(), 'backups').toEqual(before + 1)
}

async function verifyUpgrade(): Promise<void> {
  await cluster.declare(minor)
  await cluster.expectConverged(minor)
  expect((await lab.start('verify').done).exit, 'exit status of verify').toBe(0)
}

async function keepVersion(): Promise<void> {
  await cluster.declare()
  expect((await lab.up('--check')).exit, 'exit status of check without a version').toBe(0)
  await cluster.declare(undefined, ['worker3'])
  expect((await lab.up()).exit, 'exit status of up').toBe(0)
  await cluster.expectConverged(minor)
}

describe('rollback', () => {
  const version = values['back-from']
  const lab = useNewLab({ name: 'rollback' })
  const small = new UpgradeLab(lab, controlPlanes, ['worker1'])
  const file = '/mnt/nfs-share/newer'

  async function upgrade(): Promise<void> {
    await small.declare(version)
    await lab.converge(version, { exact: true })
    await small.expectVersion(version)
    await lab.kubectl('create configmap newer')
    await lab.on('nfs', `echo kept >${file}`)
  }

  async function rollBack(): Promise<void> {
    const backup = (await readdir(small.backups)).sort().at(-1)
    await small.declare(first)
    await lab.succeed('restore', `${small.backups}/${backup}`, '--no-volumes', '--yes')
    await small.expectConverged(first)
    expect(await lab.kubectl('get configmap newer --ignore-not-found'), 'a newer object').toBe('')
    expect(await lab.on('nfs', `cat ${file}`), 'a newer file').toBe('kept\n')
    await lab.verify()
  }

  step('build: a lab with one worker', () => compile(version).then(() => small.build(first)), firstUp)
  step(`upgrade: it gets ${version} as predicted`, upgrade, timeout)
  step('restore: the backup of the upgrade brings the previous version back', rollBack, timeout)
})

describe('under load', () => {
  beforeAll(() => compile(patch).then(() => compile(minor)), firstUp)
  step('build: a lab of an earlier patch runs a service with two replicas', () => cluster.build(first), firstUp)
  step('refuse: check names what blocks a drain, and up asks', refuseEarly)
  step(`patch: five upgrades to ${patch} are killed`, killUpgrade, timeout)
  step('patch: the next run completes it', finishUpgrade)
  step('back: a downgrade is refused before any change', refuseDowngrade)
  step(`minor: one run upgrades it to ${minor}, as predicted`, upgradeAsPredicted, timeout)
  step('minor: all its parts have that version, and verify passes', verifyUpgrade)
  step('keep: without its pin the lab keeps its version, and a new worker gets it', keepVersion)
})
