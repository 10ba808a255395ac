// Labs with one name leave each other alone, and a lab without its state folder can be removed.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { isDaemonRunning, startDaemon } from '../../engine/process/daemon.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { configFolder, labsFolder, stateFolder } from '../../engine/state/folders.ts'
import { identityFileName, labLayout } from '../../engine/state/layout.ts'
import { recoverOrphans } from '../../lab/commands/down/orphans.ts'
import { surveyLabs } from '../../lab/commands/list/list.ts'
import { writeLabRecord } from '../../lab/identity/record.ts'
import { providers } from '../../lab/inventory/providers.ts'
import { runInProcess } from '../../lab/testing/in-process.ts'
import { readTree, TestMachine } from '../../lab/testing/machine.ts'
import { isHostRunning, startHost } from '../../providers/local/host-process.ts'
import { clientAt, environmentAt } from '../support/ec2/client.ts'
import { type Moto, startMoto } from '../support/ec2/moto.ts'

let moto: Moto
let machine: TestMachine
beforeAll(async () => {
  moto = await startMoto()
  Object.assign(process.env, environmentAt(moto.url))
  // moto builds the account at the first request, and may fail others that arrive meanwhile.
  await clientAt(moto.url).describeVpcs({})
})
afterAll(() => moto.stop())
beforeEach(() => {
  machine = new TestMachine()
})

const done = { exit: 0, failure: undefined }
const unchanged = { ...done, changes: [] }

async function expectIndependent(first: LabHosts, second: LabHosts): Promise<void> {
  expect(await machine.up(first)).toMatchObject({ ...done, folder: stateFolder('test') })
  const files = readTree(stateFolder('test'))
  expect(await machine.down(second)).toMatchObject(unchanged)
  const { folder } = await machine.up(second)
  expect(await machine.up(first)).toMatchObject(unchanged)
  expect(readTree(stateFolder('test'))).toEqual(files)
  const others = readTree(folder)
  expect(await machine.down(first)).toMatchObject(done)
  expect(await machine.up(second)).toMatchObject({ ...unchanged, folder })
  expect(readTree(folder)).toEqual(others)
  expect(await machine.down(second)).toMatchObject(done)
  expect(existsSync(labsFolder())).toBe(false)
}

const pairs = providers.flatMap(one => providers.filter(other => other !== one).map(other => [one, other] as const))
test.each(pairs)('%s and %s', (first, second) => expectIndependent(machine.lab(first), machine.lab(second)))

test('two regions', () => expectIndependent(machine.lab('ec2'), machine.lab('ec2', { region: 'us-west-1' })))

test('down in another region keeps the keys of a lab without a record, and names that lab', async () => {
  const { folder } = await machine.up(machine.lab('ec2'))
  rmSync(join(folder, identityFileName))
  const { warnings } = await machine.down(machine.lab('ec2', { region: 'us-west-1' }))
  expect(warnings).toEqual([expect.stringContaining('existing lab test (ec2)')])
  expect(await machine.up(machine.lab('ec2'))).toMatchObject({ ...unchanged, folder })
  expect(await surveyLabs()).toContainEqual(expect.objectContaining({ folder, state: '1 running' }))
  await machine.down(machine.lab('ec2'))
})

/** The real playbook, on this machine's folders. */
async function down(...args: readonly string[]) {
  const { XDG_STATE_HOME = '', XDG_CONFIG_HOME = '' } = process.env
  const env = { XDG_STATE_HOME, XDG_CONFIG_HOME }
  const result = await runInProcess('down', args, env)
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
  return result
}

test('down --inventory ec2 leaves the disks and the client file of the default lab', async () => {
  await machine.up({ ...machine.lab('local'), name: 'lab' })
  rmSync(join(stateFolder('lab'), identityFileName))
  writeFileAtomically(join(configFolder('lab'), 'file-manager.json'), '{}')
  const files = readTree(machine.folder)
  expect((await down('-i', 'ec2', '--yes')).exit).toBe(0)
  expect(readTree(machine.folder)).toEqual(files)
})

/**
 * Written by the code of 3b60f185, with keys made for this test: a local lab with cp and nfs, then an EC2 lab with cp
 * and web. The disks are short texts. `local-cp` has the files of cp from before the EC2 lab.
 */
const fixture = fileURLToPath(new URL('../../lab/identity/fixtures/shared-3b60f185.tar.gz', import.meta.url))

test.each(['local', 'ec2'] as const)('labs that shared a folder both work, and %s can go first', async first => {
  const withHost = (lab: LabHosts, name: string): LabHosts => ({
    ...lab,
    selected: ['cp', name],
    groups: new Map([['all', ['cp', name]]]),
    hosts: lab.hosts.flatMap(host => [host, { ...host, name }]),
  })
  const labs = { local: withHost(machine.lab('local'), 'nfs'), ec2: withHost(machine.lab('ec2'), 'web') }
  execFileSync('tar', ['-xf', fixture, '-C', machine.folder])
  const old = join(machine.folder, 'test')
  // Create the instances that belong to the fixture's id.
  for (const file of ['ec2.json', 'id_ed25519', 'id_ed25519.pub'])
    cpSync(join(old, file), join(stateFolder('test'), file))
  writeLabRecord(stateFolder('test'), { provider: 'ec2', place: 'account 123456789012 at AWS, eu-west-1' })
  expect(await machine.up(labs.ec2)).toMatchObject(done)
  rmSync(stateFolder('test'), { recursive: true })
  cpSync(old, stateFolder('test'), { recursive: true })

  const second = first === 'local' ? labs.ec2 : labs.local
  for (const lab of [labs[first], second]) expect(await machine.run('up', lab, [hosts()])).toMatchObject(unchanged)
  const [before, local, ec2] = [readTree(old), readTree(stateFolder('test')), readTree(stateFolder('test.ec2'))]
  expect(readTree(join(stateFolder('test'), 'hosts/cp'))).toEqual(readTree(join(machine.folder, 'local-cp')))
  expect(readdirSync(join(stateFolder('test'), 'hosts'))).toEqual(['cp', 'nfs'])
  expect(readdirSync(join(stateFolder('test.ec2'), 'hosts'))).toEqual(['cp', 'web'])
  for (const file of ['id_ed25519', 'pki/ca.key', 'hosts/nfs/disk.img'])
    expect(local).toHaveProperty([file], before[file])
  for (const file of ['id_ed25519', 'pki/ca.key', 'hosts/cp/known_hosts'])
    expect(ec2).toHaveProperty([file], before[file])

  expect(await machine.down(labs[first])).toMatchObject(done)
  expect(await machine.run('up', second, [hosts()])).toMatchObject(unchanged)
  expect(await machine.down(second)).toMatchObject(done)
  expect(existsSync(labsFolder())).toBe(false)
})

test.each(['ec2', 'docker', 'multipass'] as const)('only down --orphans removes a lost lab of %s', async provider => {
  const lab = machine.lab(provider)
  rmSync((await machine.up(lab)).folder, { recursive: true })
  await machine.down(lab, { recover: recoverOrphans(false) })
  const { changes } = await machine.down(lab, { recover: recoverOrphans(true), check: true })
  expect((await machine.up(lab)).failure).toMatchObject({ code: 'lab-name-taken' })
  expect(await machine.down(lab, { recover: recoverOrphans(true) })).toMatchObject({ ...done, changes })
  expect(await machine.up(lab)).toMatchObject(done)
  await machine.down(lab)
})

test('down ends local hosts and mirror servers whose folder was deleted, but not if it was moved', async () => {
  const lab = `lost-${process.pid}`
  const at = (name: string): string => join(machine.folder, name)
  writeFileSync(
    at('lab.yaml'),
    `{ lab: ${lab}, provider: local, hosts: { cp: { groups: [control-plane], memory: 2G, cpus: 1 } } }`,
  )
  writeFileSync(at('linux'), '#!/bin/sh\nexec sleep 120\n', { mode: 0o755 })
  const namespace = `andamio-${lab}`
  execFileSync('ip', ['netns', 'add', namespace])
  onTestFinished(() => {
    if (existsSync(`/run/netns/${namespace}`)) execFileSync('ip', ['netns', 'delete', namespace])
  })
  const host = labLayout(stateFolder(lab)).host('cp')
  mkdirSync(host.folder, { recursive: true })
  for (const file of [host.disk, host.seed]) writeFileSync(file, '')
  startHost({ command: ['/linux'], files: { linux: at('linux') } }, { lab, host: 'cp', memory: '2G', cpus: 1 }, host)
  const server = { name: 'apt', folder: join(stateFolder(lab), 'mirror'), command: ['sleep', '120'], settings: [] }
  await startDaemon(
    { ...server, title: 'The apt server', isReady: () => isDaemonRunning(server) },
    new AbortController().signal,
  )
  await expect.poll(() => isHostRunning(host)).toBe(true)
  cpSync(stateFolder(lab), at('copy'), { recursive: true })
  const alive = () =>
    Promise.all([
      isHostRunning(labLayout(at('copy')).host('cp')),
      isDaemonRunning({ name: 'apt', folder: at('copy/mirror') }),
    ])

  renameSync(stateFolder(lab), at('moved'))
  expect((await down('-i', at('lab.yaml'), '--yes', '--json')).stdout).toContain('lab-name-taken')
  mkdirSync(labsFolder(), { recursive: true })
  renameSync(at('moved'), stateFolder(lab))
  rmSync(labsFolder(), { recursive: true })
  expect(await surveyLabs()).toContainEqual({ name: lab, provider: 'local', state: 'running, state folder deleted' })
  expect((await down('-i', at('lab.yaml'), '--check')).exit).toBe(2)
  expect(await alive()).toEqual([true, true])
  expect(await down('-i', at('lab.yaml'), '--yes')).toMatchObject({ exit: 0 })
  expect(await alive()).toEqual([false, false])
  expect(existsSync(`/run/netns/${namespace}`)).toBe(false)
})
