import assert from 'node:assert'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { parse } from 'yaml'
import { openCa } from '../engine/pki/authority.ts'
import { cacheFolder } from '../engine/play/folders.ts'
import { openRegistryIdentity } from '../kube/registry/identity.ts'
import { mirrorSource, startMirror } from '../mirror/serve.ts'
import { convergePlan } from '../test/support/converge-plan.ts'
import { TestLab } from '../test/support/lab.ts'
import { figure, say } from '../test/support/log.ts'
import { project } from '../test/support/run-playbook.ts'
import { type ScratchLab, scratchLab } from '../test/support/scratch-lab.ts'
import { writeFiles } from './by-hand/files.ts'
import { runScript } from './by-hand/run-script.ts'
import { guestCpuSeconds } from './guest-cpu.ts'

/**
 * Compares the first `up` with hand-written shell scripts over OpenSSH that do the same (bench/by-hand/*.sh), each on
 * freshly booted blank hosts and with the same mirror. Needs root and the mirror built; about 8 minutes per build.
 * npm run bench:by-hand -- [ROUNDS] [INVENTORY]
 */
const rounds = Number(process.argv[2] ?? 1)
const { hosts } = parse(await readFile(process.argv[3] ?? join(project, 'inventory', 'local.yaml'), 'utf8'))
const sizes: Readonly<Record<string, { groups: string[]; memory: string; cpus: number }>> = hosts
const workers = Object.keys(sizes).filter(name => sizes[name]?.groups.includes('workers'))

type Contender = (lab: TestLab, blank: ScratchLab) => Promise<number>

const ours: Contender = async lab => {
  const { exit, seconds } = await lab.up()
  expect(exit, 'exit status of up').toBe(0)
  return seconds
}

const byHand: Contender = async (lab, { provider }) => {
  const address = provider.operatorAddress()
  assert(address !== undefined, 'the lab has a network')
  const { stateFolder } = lab
  const options = {
    address,
    stateFolder,
    cacheFolder: cacheFolder(),
    authority: await openCa(stateFolder, lab.name),
  }
  await startMirror(options, new AbortController().signal)
  const found = [...(await provider.find())].flatMap(([name, host]) =>
    host.is === 'running' ? [[name, host.endpoint] as const] : [],
  )
  const endpoints = new Map(found)
  const storage = endpoints.get('nfs')?.address ?? ''
  const folder = join(lab.folder, 'by-hand')
  await mkdir(folder)
  const registry = await openRegistryIdentity(stateFolder, lab.name, storage)
  await writeFiles(folder, { hosts: endpoints, workers, source: await mirrorSource(options), registry })
  return runScript('build.sh', folder)
}

const seconds = { ours: [] as number[], byHand: [] as number[] }
const cpuSeconds = { ours: [] as number[], byHand: [] as number[] }
const total = (list: readonly number[]): number => list.reduce((sum, one) => sum + one, 0)
let lab: TestLab | undefined

async function measureContender(name: keyof typeof seconds, contender: Contender): Promise<void> {
  lab = new TestLab({ name: 'bench', inventory: { hosts } })
  const blank = await scratchLab({ name: lab.name, stateFolder: lab.stateFolder, hosts: sizes })
  await convergePlan(blank.provider.create(), 'shared-first')
  const before = await guestCpuSeconds(lab.stateFolder, Object.keys(sizes))
  const elapsed = await contender(lab, blank)
  const cpu = (await guestCpuSeconds(lab.stateFolder, Object.keys(sizes))) - before
  seconds[name].push(elapsed)
  cpuSeconds[name].push(cpu)
  say(`${name}: ${elapsed.toFixed(0)} s, ${cpu.toFixed(0)} s of CPU time on the hosts`)
  await lab.end()
  lab = undefined
}

try {
  for (let round = 1; round <= rounds; round++) {
    await measureContender('ours', ours)
    await measureContender('byHand', byHand)
  }
  say(
    `seconds of andamio: ${seconds.ours.map(Math.round).join(', ')}; of the scripts: ${seconds.byHand.map(Math.round).join(', ')}`,
  )
  const cpuRatio = total(cpuSeconds.ours) / total(cpuSeconds.byHand)
  say(`CPU time of the hosts, andamio relative to the scripts: ${cpuRatio.toFixed(2)}`)
  figure('first up, relative to the scripts', total(seconds.ours) / total(seconds.byHand), { atMost: 1.3 }, 'times')
} finally {
  await lab?.end()
}
