/**
 * The shipped inventory/ec2-small.yaml in a new account: on the free plan, and with a quota of 5 vCPUs. Each instance is
 * a local host. Then a student's own file manager takes the sample's place. Needs root.
 */
import { chmod, cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { accountState } from '../support/ec2/account-state.ts'
import { checkipName, startCheckip } from '../support/ec2/checkip.ts'
import { environmentAt } from '../support/ec2/client.ts'
import { openCloud } from '../support/ec2/cloud.ts'
import { newAccount } from '../support/ec2/faults.ts'
import { nameOfThisRun } from '../support/lab-name.ts'
import { homeIn, Laptop } from '../support/laptop.ts'
import { laptopSteps } from '../support/laptop-steps.ts'
import { leftOfLab } from '../support/machine-state.ts'
import { changedIds, type PlaybookResult, project } from '../support/run-playbook.ts'

const name = nameOfThisRun('small')
const folder = await mkdtemp(join(tmpdir(), 'andamio-ec2-small-'))
await chmod(folder, 0o755)
const layout = labLayout(join(homeIn(join(folder, 'laptop')), '.local/state/andamio/ec2-small'))
const cloud = await openCloud({
  folder,
  name,
  region: 'eu-north-1',
  // The memory of the inventory's instance types.
  hosts: { cp: '4G', nfs: '2G' },
  cpus: { cp: 2 },
  as: host => ({ knownHostsFile: layout.host(host).knownHosts, identityFile: layout.loginKey }),
  refuses: newAccount(),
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

const { run, step, transfer } = laptopSteps(laptop, { inventory: 'ec2-small', lab: 'ec2-small' })

step('up builds the lab within the quota', async () => {
  await run(64, 'up')
  expect((await accountState(cloud.account)).tagged, 'created without consent').toEqual([])
  await run(0, 'up', '--yes')
  expect((await accountState(cloud.account)).hosts, 'hosts').toEqual(['cp', 'nfs'])
})

step('the file manager serves a client from NFS', async () => {
  await transfer('upload')
  await transfer('download')
  const find = ['sudo', 'find', '/mnt/nfs-share', '-name', 'notes.bin']
  expect(await laptop.exec('andamio', 'exec', '--inventory', 'ec2-small', 'nfs', '--', ...find)).toContain('/notes.bin')
})

step('a second up changes nothing', async () => {
  expect(changedIds(await run(0, 'up'))).toEqual([])
})

const practica = join(laptop.home, 'practica')
const inventory = join(practica, 'andamio.yaml')

async function runOwn(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await laptop.run(command, '--inventory', inventory, ...args)
  expect(result.exit, `exit status of ${command}`).toBe(0)
  return result
}

/** Returns the address that `up` has printed for the broker, as a client takes it. */
async function upOwn(...args: readonly string[]): Promise<string> {
  const { events } = await runOwn('up', ...args)
  const printed = events.flatMap(event => (event.type === 'notice' && event.closing ? event.text : [])).join('\n')
  return /([\d.]+):32002 for default\/broker-service \(listening\)/.exec(printed)?.[1] ?? expect.unreachable(printed)
}

const runClient = (address: string, command: string): Promise<string> =>
  laptop.exec('sh', '-c', sh`cd ${practica} && node fileManager.mjs client ${address} 32002 ${command} notes.txt`)

let firstAddress: string

step("the student's file manager takes the sample's place, and serves a client at the public address", async () => {
  await cp(join(project, 'test/support/assignment/practica'), practica, { recursive: true })
  const replace = {
    '172.31.76.253': 'storage',
    '172.31.31.30': 'service/broker-service',
    '$(curl -s https://ipify.example)': 'public',
  }
  const images = Object.fromEntries(
    ['broker', 'server'].map(name => [`student/${name}`, { context: '.', dockerfile: `${name}/Dockerfile` }]),
  )
  const shipped = parse(await readFile(join(project, 'inventory/ec2-small.yaml'), 'utf8'))
  const apps = { practica: { manifests: ['broker', 'nfs', 'server'], images, replace } }
  await writeFile(
    inventory,
    stringify({
      ...shipped,
      ec2: { ...shipped.ec2, mostPerHour: 1 },
      vars: { 'file-manager': { variant: 'none' } },
      apps,
    }),
  )
  firstAddress = await upOwn('--yes')
  expect(await runClient(firstAddress, 'upload')).toContain(`to ${firstAddress}:32001`)
})

step('after stop and up, the servers announce the new public address, and the file is there', async () => {
  await runOwn('stop', '--yes')
  const address = await upOwn()
  expect(address).not.toBe(firstAddress)
  expect(await runClient(address, 'download')).toBe('My first file\n')
  expect(await runClient(address, 'upload')).toContain(`to ${address}:32001`)
  expect(changedIds(await runOwn('up'))).toEqual([])
})

step('down leaves nothing', async () => {
  await runOwn('down', '--yes')
  expect((await accountState(cloud.account)).tagged, 'left in the account').toEqual([])
})

afterAll(async () => {
  checkip.close()
  await cloud.close()
  expect(await leftOfLab(name), 'left by the local hosts').toEqual([])
  await rm(folder, { recursive: true, force: true })
})
