/**
 * Compares an upgrade to the next minor with kubeadm's own steps in a script (by-hand/upgrade.sh), each on a lab of its
 * own and under the same load. Needs root; about 27 minutes. Build andamio's lab first; this script removes it:
 *
 * KEEP_LAB=FOLDER npm run e2e -- upgrade -t build:
 * npm run bench:upgrade -- FOLDER
 */

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { openCa } from '../engine/pki/authority.ts'
import { cacheFolder } from '../engine/play/folders.ts'
import { labLayout } from '../engine/state/layout.ts'
import { addressIn, operatorAddressIndex, readRecord } from '../engine/state/subnet.ts'
import { stepsForVersion } from '../mirror/kubernetes-versions.ts'
import { followChoice } from '../mirror/lab-parts.ts'
import { startMirror } from '../mirror/serve.ts'
import { partOf } from '../mirror/step-key.ts'
import { mirrorSteps } from '../mirror/steps.ts'
import { compile, first, minor, UpgradeLab, workers } from '../test/support/control-plane/upgrade-lab.ts'
import { TestLab } from '../test/support/lab.ts'
import { figure, say } from '../test/support/log.ts'
import { runScript } from './by-hand/run-script.ts'

const folder = join(process.argv[2] ?? '', 'upgrade')
let cluster: UpgradeLab | undefined
const seconds = { ours: 0, byHand: 0 }

async function upgradeWithAndamio(): Promise<void> {
  cluster = new UpgradeLab(new TestLab({ name: 'upgrade', folder }))
  seconds.ours = await cluster.upgradeAsPredicted(minor)
  await cluster.expectConverged(minor)
  expect((await cluster.lab.start('down', '--yes').done).exit, 'exit status of down').toBe(0)
}

async function upgradeByHand(): Promise<void> {
  cluster = new UpgradeLab(new TestLab({ name: 'upgrade' }))
  await cluster.build(first)
  const { lab } = cluster
  const { stateFolder } = lab
  const network = readRecord(labLayout(stateFolder).network)
  assert(network !== undefined, 'the lab has a network')
  const address = addressIn(network.subnet, operatorAddressIndex)
  const authority = await openCa(stateFolder, lab.name)
  const mirror = { address, stateFolder, cacheFolder: cacheFolder(), authority }
  const parts = stepsForVersion(minor, mirrorSteps).map(async step => [step.name, await partOf(cacheFolder(), step)])
  followChoice(stateFolder, { inUse: { parts: Object.fromEntries(await Promise.all(parts)) } })
  await startMirror(mirror, new AbortController().signal)
  const sshConfig = await lab.writeSshConfig(['cp', ...workers])
  const { sent, failed } = await cluster.underLoad(async () => {
    seconds.byHand = await runScript('upgrade.sh', sshConfig, minor, ...workers)
  })
  say(`by hand: ${Math.round(seconds.byHand)} s; ${failed} of ${sent} requests failed`)
  await cluster.expectVersion(minor)
}

try {
  assert(
    existsSync(join(folder, 'lab.yaml')),
    'the argument is the FOLDER of KEEP_LAB=FOLDER npm run e2e -- upgrade -t build:',
  )
  await compile(minor)
  say(`andamio upgrades ${first} to ${minor}`)
  await upgradeWithAndamio()
  say("a script does the same with kubeadm's steps")
  await upgradeByHand()
  figure('upgrade, relative to the script', seconds.ours / seconds.byHand, { atMost: 1.1 }, 'times')
} finally {
  await cluster?.lab.end()
}
