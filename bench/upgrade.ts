/**
 * Compares an upgrade to the next minor with kubeadm's own steps in a script (by-hand/upgrade.sh), each on a lab of its
 * own and under the same load. Needs root; about 27 minutes. andamio's lab is built first, and removed here:
 *
 * npm run e2e -- upgrade build --in FOLDER
 * npm run bench:upgrade -- FOLDER
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { openAuthority } from '../engine/pki/authority.ts'
import { cacheFolder } from '../engine/play/folders.ts'
import { labLayout } from '../engine/provider/lab/layout.ts'
import { addressIn, operatorNumber, readRecord } from '../engine/provider/lab/subnet.ts'
import { versions } from '../kube/versions.ts'
import { startMirror } from '../mirror/serve.ts'
import { compile, minor, UpgradeLab, workers } from '../test/support/control-plane/upgrade-lab.ts'
import { equal, figure, holds, proof, prove, say } from '../test/support/proof.ts'
import { runScript } from './by-hand/run-script.ts'

const [folder = ''] = process.argv.slice(2)
let cluster: UpgradeLab | undefined
const seconds = { ours: 0, byHand: 0 }

async function upgradeWithAndamio(): Promise<void> {
  cluster = await UpgradeLab.make(folder)
  seconds.ours = await cluster.upgradeAsPredicted(minor)
  await cluster.expectConverged(minor)
  equal((await cluster.lab.start('down', '--yes').done).exit, 0, 'exit status of down')
}

async function upgradeByHand(): Promise<void> {
  cluster = await UpgradeLab.make()
  await cluster.build()
  const { lab } = cluster
  const { stateFolder } = lab
  const network = readRecord(labLayout(stateFolder).network)
  holds(network !== undefined, 'the lab has a network')
  const address = addressIn(network.subnet, operatorNumber)
  const authority = await openAuthority(stateFolder, lab.name)
  const mirror = { address, stateFolder, cacheFolder: cacheFolder(), authority, kubernetesVersion: minor }
  await startMirror(mirror, new AbortController().signal)
  const sshConfig = await lab.writeSshConfig(['cp', ...workers])
  const { sent, failed } = await cluster.underLoad(async () => {
    seconds.byHand = await runScript('upgrade.sh', sshConfig, minor, ...workers)
  })
  say(`by hand: ${Math.round(seconds.byHand)} s; ${failed} of ${sent} requests failed`)
  await cluster.expectVersion(minor)
}

async function steps(): Promise<void> {
  holds(existsSync(join(folder, 'lab.yaml')), 'the argument is the FOLDER of e2e -- upgrade build --in FOLDER')
  await compile(minor)
  await prove(`andamio upgrades ${versions.kubernetes.version} to ${minor}`, upgradeWithAndamio)
  await prove("a script does the same with kubeadm's steps", upgradeByHand)
  figure('upgrade, relative to the script', seconds.ours / seconds.byHand, { atMost: 1.2 }, 'times')
}

await proof("an upgrade compared with kubeadm's steps", steps, async () => cluster?.lab.end())
