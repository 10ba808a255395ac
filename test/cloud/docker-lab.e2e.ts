/**
 * The shipped Docker inventories from a student's laptop: a plain up, the client, kubectl, verify, stop, up, restore,
 * down. The operator has no root and no build tools, and reaches the hosts only by SSH. Docker runs in a local host whose
 * kernel has no nfsd, no readable configuration and no index of modules. Needs root and the program `docker`.
 *
 * With `--small`, Docker has 4 GiB. With `--pause`, it waits for an answer after a failed step and before `down`.
 */

import assert from 'node:assert'
import { chmod, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, describe, expect } from 'vitest'
import { cacheFolder } from '../../engine/state/folders.ts'
import { addressIn, switchAddressIndex } from '../../engine/state/subnet.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { labNames } from '../../providers/local/names.ts'
import { dockerMachine } from '../support/docker-machine.ts'
import { Laptop } from '../support/laptop.ts'
import { countMispredicted, laptopSteps } from '../support/laptop-steps.ts'
import { figure, say } from '../support/log.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { type SecondUpstream, startSecondUpstream } from '../support/second-upstream/second-upstream.ts'

const { values: options } = parseArgs({ options: { pause: { type: 'boolean' }, small: { type: 'boolean' } } })
/** `expectedGiB` is the memory that the provider demands for the inventory. */
const { inventory, memory, nodes, expectedGiB } = options.small
  ? { inventory: 'small', memory: '4G', nodes: 3, expectedGiB: 2.75 }
  : { inventory: 'docker', memory: '8G', nodes: 4, expectedGiB: 4.1 }
const machine = await dockerMachine('docker-lab', { memory, cpus: 2, disk: '60G' })
const folder = await mkdtemp(join(tmpdir(), 'andamio-docker-laptop-'))
let upstream: SecondUpstream | undefined

async function openLaptop(): Promise<Laptop> {
  say('starting Docker and the stand-in for upstream')
  await chmod(folder, 0o755)
  await buildMirror({ cacheFolder: cacheFolder(), emit: () => undefined, signal: new AbortController().signal })
  const subnet = await machine.boot()
  upstream = await startSecondUpstream({
    lab: machine.name,
    folder: join(folder, 'upstream'),
    cacheFolder: cacheFolder(),
    addresses: [addressIn(subnet, switchAddressIndex), addressIn(subnet, switchAddressIndex + 1)],
  })
  await machine.start(upstream)
  // Besides SSH, only the API is published.
  await machine.sh('iptables -I DOCKER-USER -i vec0 -p tcp --dport 6443 -j DROP')
  await writeFile(join(folder, 'ca.crt'), upstream.ca)
  return Laptop.create({
    folder: join(folder, 'laptop'),
    platform: 'linux/x64',
    programs: ['docker'],
    within: ['nsenter', `--net=/run/netns/${labNames(machine.name).namespace}`, '--'],
    env: { DOCKER_HOST: machine.env.DOCKER_HOST, NODE_EXTRA_CA_CERTS: join(folder, 'ca.crt') },
    etc: { 'resolv.conf': `nameserver ${upstream.address}\n` },
    upstream: upstream.variables,
  })
}

const laptop = await openLaptop().catch(async error => {
  await cleanUp()
  throw error
})
const lab = { inventory, lab: inventory, pause: options.pause ?? false }
const { run, step, pause, transfer, verify } = laptopSteps(laptop, lab)
const listCreated = () =>
  machine.sh('for kind in "ps -a" "volume ls" "network ls"; do docker $kind -qf label=andamio.lab; done')
const kubectl = (...args: readonly string[]) => laptop.exec('andamio', 'kubectl', ...args)
const built = new Set<string>()
let firstPlan: PlaybookResult

step('the kernel has no nfsd, no configuration and no index of modules', async () => {
  const script = 'grep nfsd /proc/filesystems || :; ls -d /proc/config.gz /boot/config* /lib/modules/*/* || :'
  expect(await machine.sh(script), 'found').toBe('')
})

step('check shows a plan, and creates nothing', async () => {
  firstPlan = await run(3, 'up', '--check')
  expect(await listCreated(), 'created by check').toBe('')
})

step('a plain up builds the lab in Docker, and prints addresses that work', async () => {
  const up = await laptop.run('up')
  for (const id of changedIds(up)) built.add(id)
  expect(up.exit, 'exit status').toBe(0)
  countMispredicted('the first up', firstPlan, built)
  const hints = up.events.flatMap(event => (event.type === 'notice' ? event.text : [])).join('\n')
  assert(hints.includes(`clienteFileManager --lab ${inventory} 127.0.0.1`), `up names the forwarded address: ${hints}`)
})

step('the client uploads and downloads', async () => {
  await transfer('upload')
  await transfer('download')
})

step('a plain kubectl finds the lab, and applies a file of the laptop', async () => {
  expect((await kubectl('get', 'nodes')).match(/ Ready /g)?.length, 'ready nodes').toEqual(nodes)
  await writeFile(join(laptop.home, 'my map.yaml'), 'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: mine }\n')
  expect(await kubectl('apply', '-f', 'my map.yaml', '-o', 'name'), 'applied').toBe('configmap/mine\n')
})

step('verify passes', async () => {
  await verify()
  const usedKiB = await machine.sh("awk '/MemTotal/ { all = $2 } /MemAvailable/ { print all - $2 }' /proc/meminfo")
  figure("memory in use on Docker's machine", Number(usedKiB) / 2 ** 20, { atMost: expectedGiB }, 'GiB')
})

step('a second up changes nothing', async () => {
  figure('changes of a second up', changedIds(await run(0, 'up')).length, { atMost: 0 }, '')
})

step('stop shuts all hosts down', async () => {
  const plan = await run(2, 'stop', '--check')
  countMispredicted('stop', plan, new Set(changedIds(await run(0, 'stop'))))
  expect(await machine.sh('docker ps --quiet'), 'running containers').toBe('')
})

step('up starts the lab, and the file is still there', async () => {
  await run(0, 'up')
  await transfer('download')
  figure('changes of the next up', changedIds(await run(0, 'up')).length, { atMost: 0 }, '')
})

// In a block of its own, so that `down` is tested even if this fails.
describe('a backup', () => {
  step('restores a deleted object and a deleted file', async () => {
    await run(0, 'backup', '--out', 'lab.tar.age')
    await kubectl('delete', 'configmap', 'mine')
    await run(0, 'exec', 'storage', '--', 'rm', '/mnt/nfs-share/FileManagerDir/notes.bin')
    await run(0, 'restore', 'lab.tar.age', '--yes')
    expect(await kubectl('get', 'configmap', 'mine', '-o', 'name'), 'restored').toBe('configmap/mine\n')
    await transfer('download')
  })
})

if (options.pause) step('the lab is kept for a look', () => pause('Press Enter to remove it'))

step('down leaves nothing', async () => {
  await run(0, 'down', '--yes')
  expect(await listCreated(), 'left in Docker').toBe('')
})

step('for an image that was used before, the plan has no unknowns', async () => {
  countMispredicted('the first up, with a known image', await run(2, 'up', '--check'), built)
})

afterAll(cleanUp)

async function cleanUp(): Promise<void> {
  await upstream?.end()
  await machine.remove()
  await rm(folder, { recursive: true, force: true })
}
