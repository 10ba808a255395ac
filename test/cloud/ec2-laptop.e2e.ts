/**
 * The shipped inventory/ec2.yaml from a student's laptop: up, the client, verify, stop, up from another address, down.
 * The operator has no root and no build tools, reaches the hosts only by SSH, and Node reports darwin/arm64. The account
 * is on the free plan, and each instance is a local host. Needs root.
 *
 * With `--open-network`, the laptop reaches every port that the security groups allow.
 * With `--smoke`, it ends with a run of `smoke` on the same inventory.
 * With `--pause`, it waits for an answer after a failed step, and before it removes the lab. `--base NAME[=LIKE]` adds
 * a base image to the stand-in for Docker Hub, for trying applications on the paused lab.
 */

import assert from 'node:assert'
import { chmod, copyFile, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, expect } from 'vitest'
import { runForText } from '../../engine/process/testing/children.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { foldersIn, type LabLayout, labLayout } from '../../engine/state/layout.ts'
import { write } from '../../engine/testing/files.ts'
import { kubernetesPrograms } from '../../mirror/go-modules.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { hostTag, readTags } from '../../providers/ec2/resource-info.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { checkipName, startCheckip } from '../support/ec2/checkip.ts'
import { environmentAt } from '../support/ec2/client.ts'
import { openCloud } from '../support/ec2/cloud.ts'
import { freePlan } from '../support/ec2/faults.ts'
import { readDemonstration, typePart } from '../support/file-manager-lab/demonstration.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { homeIn, Laptop } from '../support/laptop.ts'
import { countMispredicted, laptopSteps } from '../support/laptop-steps.ts'
import { figure, say } from '../support/log.ts'
import { leftOfLab } from '../support/machine-state.ts'
import { changedIds, type PlaybookResult } from '../support/run-playbook.ts'
import { nodeImage } from '../support/second-upstream/docker-hub.ts'
import { openTerminal } from '../support/terminal.ts'

const { values: options } = parseArgs({
  options: {
    'open-network': { type: 'boolean' },
    smoke: { type: 'boolean' },
    pause: { type: 'boolean' },
    base: { type: 'string', multiple: true },
  },
})
const isOpen = options['open-network'] === true
const name = nameOfThisRun('laptop')
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-laptop-'))
await chmod(folder, 0o755)
const stateFolder = join(homeIn(join(folder, 'laptop')), '.local/state/andamio/lab')
const layout = labLayout(stateFolder)
function currentLayout(): LabLayout {
  const smoke = foldersIn(dirname(stateFolder)).find(key => key.startsWith('smoke-'))
  return smoke ? labLayout(join(dirname(stateFolder), smoke)) : layout
}
/** The memory of the inventory's instance types. */
const hosts = { cp: '4G', worker1: '2G', worker2: '2G', worker3: '2G', nfs: '1G' }
const cloud = await openCloud({
  folder,
  name,
  hosts,
  cpus: { cp: 2 },
  as: host => ({ knownHostsFile: currentLayout().host(host).knownHosts, identityFile: currentLayout().loginKey }),
  sshOnly: !isOpen,
  refuses: freePlan,
  bases: (options.base ?? []).map(base => base.split('=')).map(([name = '', like = name]) => ({ name, like })),
})
const checkip = await startCheckip(cloud.internet.gateway)
await writeFile(join(folder, 'ca.crt'), `${cloud.upstream.ca}\n${checkip.ca}`)
const laptop = await Laptop.create({
  folder: join(folder, 'laptop'),
  platform: 'darwin/arm64',
  programs: ['cat', 'env', 'mkdir', 'readlink'],
  within: cloud.internet.asOperator,
  env: { ...environmentAt(cloud.proxy.url), NODE_EXTRA_CA_CERTS: join(folder, 'ca.crt') },
  etc: {
    'resolv.conf': `nameserver ${cloud.upstream.address}\n`,
    hosts: `127.0.0.1 localhost\n${cloud.internet.gateway} ${checkipName}\n`,
  },
  upstream: cloud.upstream.variables,
})

const { run, step, pause, transfer, verify } = laptopSteps(laptop, {
  inventory: 'ec2',
  lab: 'lab',
  pause: options.pause,
})

async function findInstance(host: string) {
  const { Reservations = [] } = await cloud.otherUser.describeInstances({})
  const all = Reservations.flatMap(({ Instances = [] }) => Instances)
  const instance = all.find(({ Tags }) => readTags(Tags)[hostTag] === host)
  return { id: instance?.InstanceId ?? '', type: instance?.InstanceType, address: instance?.PublicIpAddress ?? '' }
}

let firstPlan: PlaybookResult
const built = new Set<string>()

step('check shows a plan, and creates nothing', async () => {
  firstPlan = await run(3, 'up', '--check')
  expect(changedIds(firstPlan).length, 'planned changes').toBeGreaterThan(50)
  expect((await accountState(cloud.account)).tagged, 'created by check').toEqual([])
})

step('up builds the lab', async () => {
  const up = await laptop.run('up', '--inventory', 'ec2', '--yes')
  for (const id of changedIds(up)) built.add(id)
  expect(up.exit, 'exit status').toBe(0)
  countMispredicted('the first up', firstPlan, built)
  const { type, address } = await findInstance('cp')
  expect(type, 'type of cp on the free plan').toBe('c7i-flex.large')
  const open = await Promise.all([22, 6443, 32002].map(port => cloud.internet.reaches(address, port)))
  expect(open, 'reachable from the laptop: SSH, API, NodePort').toEqual([true, isOpen, isOpen])
  expect((await accountState(cloud.account)).hosts, 'hosts').toEqual(Object.keys(hosts).sort())
})

step('A1 to A17 of the demonstration work as they are typed', async () => {
  const [prepare, ...parts] = readDemonstration()
  assert(prepare)
  // `kubectl cp` needs the real program, which the stand-in for upstream does not offer.
  const kubectl = join(folder, 'laptop/bin/kubectl')
  await copyFile(join(await folderOf(cacheFolder(), kubernetesPrograms), 'kubectl'), kubectl)
  // As in a second terminal, in place of the page's `forward --background`.
  const forward = laptop.start('forward', '--inventory', 'ec2')
  assert(await forward.until(event => event.type === 'notice' && event.data?.forwards !== undefined), 'forward listens')
  const terminal = await openTerminal([laptop.enter])
  try {
    for (const command of prepare.commands.filter(command => !command.includes('--background')))
      say(await terminal.type(command.replace('andamio env', 'andamio env --inventory ec2')))
    for (const part of parts.filter(({ name }) => Number.parseInt(name.slice(1), 10) <= 17))
      await typePart(terminal, part)
    await terminal.type('andamio exec cluster -- crictl --version')
  } finally {
    forward.kill('SIGINT')
    await Promise.all([forward.done, terminal.close(), rm(kubectl)])
  }
})

step('the client uploads and downloads', async () => {
  await transfer('upload')
  await transfer('download')
})

step('kubectl works without being installed', async () => {
  const nodes = await laptop.exec('andamio', 'kubectl', '--inventory', 'ec2', 'get', 'nodes')
  expect(nodes.match(/ Ready /g)?.length, 'ready nodes').toBe(4)
  await laptop.exec('andamio', 'kubeconfig', '--inventory', 'ec2')
})

step('a host builds an image, and pods run it under its name', async () => {
  const kubectl = (...args: readonly string[]) => laptop.exec('andamio', 'kubectl', '--inventory', 'ec2', ...args)
  const sources = join(laptop.home, 'hola')
  write(join(sources, 'Dockerfile'), `FROM ${nodeImage}\nRUN echo built >/page\nCMD ["cat", "/page"]\n`)
  await run(0, 'image', 'build', '-t', 'hola', sources)
  for (const policy of ['Never', 'Always']) {
    const pod = policy.toLowerCase()
    await kubectl('run', pod, '--image=hola', '--restart=Never', `--image-pull-policy=${policy}`)
    await expect.poll(() => kubectl('get', 'pod', pod), { timeout: 120_000, interval: 2000 }).toContain('Completed')
    expect(await kubectl('logs', pod)).toBe('built\n')
    await kubectl('delete', 'pod', pod)
  }
})

step('verify passes', verify)

step('a second up changes nothing', async () => {
  const before = cloud.proxy.calls.length
  figure('changes of a second up', changedIds(await run(0, 'up')).length, { atMost: 0 }, '')
  figure('API calls of a second up', cloud.proxy.calls.length - before, { atMost: 6 }, '')
})

if (isOpen) {
  step('ports that no rule allows are closed', async () => {
    const { address } = await findInstance('nfs')
    expect(
      [await cloud.internet.reaches(address, 22), await cloud.internet.reaches(address, 2049)],
      'ports open from the internet: SSH, NFS',
    ).toEqual([true, false])
    expect(
      await cloud.internet.reaches(cloud.machines.network.addresses.nfs ?? '', 22),
      'the host has an internal address',
    ).toBe(false)
    const refused = await cloud.firewall.refused()
    assert(
      refused.some(line => line.endsWith('tcp 2049')),
      'the firewall dropped NFS',
    )
    for (const line of refused) say(`  refused: ${line}`)
  })

  step('up starts a worker that someone has stopped, and the lab is complete again', async () => {
    const before = await findInstance('worker2')
    await cloud.otherUser.stopInstances({ InstanceIds: [before.id] })
    expect((await cloud.machines.found('worker2'))?.is, 'the machine').toBe('stopped')
    expect(changedIds(await run(0, 'up', '--yes'))).toContain('worker2 ec2-running worker2')
    const after = await findInstance('worker2')
    assert(after.id === before.id && after.address !== before.address, 'it is the same instance at a new address')
    figure('changes of the next up', changedIds(await run(0, 'up')).length, { atMost: 0 }, '')
    await verify()
  })
}

let before: Awaited<ReturnType<typeof findInstance>>
step('stop shuts all hosts down, the storage last', async () => {
  before = await findInstance('cp')
  const plan = await run(2, 'stop', '--check')
  const stop = await run(0, 'stop')
  countMispredicted('stop', plan, new Set(changedIds(stop)))
  const order = stop.events.flatMap(event => (event.type === 'resource.end' && event.role === 'ec2' ? event.host : []))
  expect(order.at(-1), 'the last host').toBe('nfs')
  for (const host of Object.keys(hosts)) expect((await cloud.machines.found(host))?.is, host).toBe('stopped')
})

step('up starts the lab from another network, and the file is still there', async () => {
  await cloud.internet.moveOperator()
  await run(0, 'up', '--yes')
  const after = await findInstance('cp')
  assert(after.id === before.id && after.address !== before.address, 'cp is the same instance at a new address')
  const kubeconfig = await readFile(join(stateFolder, 'kubeconfig'), 'utf8')
  assert(!kubeconfig.includes(`${before.address}:`), 'the kubeconfig has lost the old address')
  await transfer('download')
  figure('changes of the next up', changedIds(await run(0, 'up')).length, { atMost: 0 }, '')
})

step('up follows an operator who moves while the lab runs', async () => {
  await cloud.internet.moveOperator()
  const kinds = changedIds(await run(0, 'up')).map(id => id.split(' ')[1])
  expect([...new Set(kinds)], 'changed kinds').toEqual(['ec2-rules'])
})

if (options.pause) step('the lab is kept for a look', () => pause('Press Enter to remove it'))

step('down leaves nothing', async () => {
  await run(0, 'down', '--yes')
  expect((await accountState(cloud.account)).tagged, 'left in the account').toEqual([])
  for (const host of Object.keys(hosts)) expect((await cloud.machines.found(host))?.is, host).toBe('absent')
  expect(await readdir(layout.hosts).catch(() => []), 'files left of its hosts').toEqual([])
})

step('for an image that was used before, the plan has no unknowns', async () => {
  countMispredicted('the first up, with a known image', await run(2, 'up', '--check'), built)
})

step('only programs that a Mac has were started', async () => {
  const started = await laptop.listStartedPrograms()
  say(`  started or looked for: ${started.join(', ')}`)
  assert(started.includes('ssh'), 'the log of programs works')
  // `env` starts /bin/ps, which identifies a process where there is no /proc.
  const others = started.filter(program => !['env', 'esbuild', 'kubectl', 'node', 'ssh'].includes(program))
  figure('Linux-only programs', others.length, { atMost: 0 }, '')
})

if (options.smoke)
  step('smoke passes, and leaves nothing', async () => {
    const command = ['andamio', 'smoke', '--inventory', 'ec2', '--yes']
    const { exit, stdout, stderr } = await runForText(laptop.enter, command, { timeoutSeconds: 3500 })
    expect(exit, stderr).toBe(0)
    expect(stdout.match(/\| passed \|/g), stdout).toHaveLength(7)
    expect((await accountState(cloud.account)).tagged).toEqual([])
  })

afterAll(async () => {
  checkip.close()
  await cloud.close()
  expect(await leftOfLab(name), 'left by the local hosts').toEqual([])
  await rm(folder, { recursive: true, force: true })
})
