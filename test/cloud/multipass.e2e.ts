import assert from 'node:assert'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect } from 'vitest'
import type { Event } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { recordedName } from '../../providers/multipass/instances.ts'
import { GuestLab } from '../support/guests/guest-lab.ts'
import { killHost } from '../support/local-lab.ts'
import { figure } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { openRealLab, realHome } from '../support/stand-ins/real-host.ts'
import { step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

/**
 * The provider `multipass` over real SSH: check, two hosts created and prepared, a second run without changes, a
 * suspended instance, a deleted one, down. A program simulates Multipass, with its output formats, and boots a real
 * host with cloud-init for each instance. Boots two hosts; needs root. `npm run e2e -- multipass`.
 */
const bin = fileURLToPath(new URL('../support/stand-ins/bin', import.meta.url))
// andamio caches a record of the first instance's image, so it gets an empty cache. The stand-in needs the mirror.
const caches = { XDG_CACHE_HOME: useSharedFolder(), STAND_IN_CACHE_HOME: dirname(cacheFolder()) }
const lab = await GuestLab.make('multipass', {}, { PATH: `${bin}${delimiter}${process.env.PATH}`, ...caches })
const hosts = ['cp', 'worker1']
const instances = join(lab.folder, 'instances')
const nameOf = (host: string) => recordedName(labLayout(lab.stateFolder).host(host)) ?? 'none'
const calls = async () => (await readFile(join(lab.folder, 'calls'), 'utf8').catch(() => '')).trim().split('\n')

/** Runs a command on a host with the provider's login. */
async function on(host: string, script: string): Promise<string> {
  const { address } = await addressOf(host)
  const { loginKey, host: layoutOf } = labLayout(lab.stateFolder)
  const endpoint = { address, port: 22, user: 'ubuntu', identityFiles: [loginKey], agent: false, jump: [] }
  const known = { knownHostsFile: layoutOf(host).knownHosts, hostKeyAlias: host }
  return runOn({ is: 'running', address, endpoint: { ...endpoint, ...known } }, script)
}

/** Changes an instance as a hypervisor could do it meanwhile. Unlike a power cut, this loses no written data. */
async function turns(host: string, state: string): Promise<void> {
  await on(host, 'sync')
  await killHost(realHome(lab.folder), lab.name, nameOf(host))
  const file = join(instances, `${nameOf(host)}.json`)
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), state, ipv4: [] }))
}

beforeAll(async () => {
  await openRealLab(lab.folder)
})

step('check predicts two instances, and launches none', async () => {
  const { exit, ...checked } = await lab.prepare('--check')
  expect(exit, 'exit status').toBe(3)
  const wanted = hosts.flatMap(host => [`${host} host-key ${host}`, `${host} multipass-instance ${host}`])
  expect(changedIds({ exit, ...checked }), 'would change').toEqual([...wanted, `lab login-key ${lab.name}`].sort())
  expect(await calls(), 'calls').toEqual(['version --format json', 'list --format json'])
})

step('two instances are launched, reached with keys that were known before, and prepared', async () => {
  const { exit, seconds, events } = await lab.prepare()
  expect(exit, 'exit status').toBe(0)
  figure('create and prepare two hosts', seconds, { atMost: 900 }, 's')
  expect(notices(events), 'warnings').toEqual([])
  for (const host of hosts) {
    const seen = await on(host, 'hostname; sudo -n id -u')
    expect(seen.trim().split('\n'), `${host} has its name, and the login can use sudo`).toEqual([host, '0'])
  }
  const launched = (await calls()).filter(call => call.startsWith('launch'))
  expect(launched.length, 'launches').toBe(2)
  assert(!(await calls()).join('\n').includes('PRIVATE'), 'no private key appears in a process list')
})

step('a second run changes nothing, and check predicts that', async () => {
  for (const args of [[], ['--check']]) {
    const { exit, seconds, ...run } = await lab.prepare(...args)
    expect([exit, changedIds({ exit, seconds, ...run })], 'exit status and changes').toEqual([0, []])
    figure(`a run without changes${args.length > 0 ? ', check' : ''}`, seconds, { atMost: 120 }, 's')
  }
})

step('a suspended and a deleted instance are restored with their disks', async () => {
  await turns('cp', 'Suspended')
  await turns('worker1', 'Deleted')
  const status = await lab.run('status')
  expect(status.exit, 'exit status of status').toBe(69)
  assert(status.stderr.includes('stopped: it is suspended'), `status reports the state: ${status.stderr}`)
  const checked = await lab.prepare('--check')
  const wanted = hosts.map(host => `${host} multipass-instance ${host}`)
  expect([checked.exit, changedIds(checked)], 'exit status and changes of a check').toEqual([3, wanted])
  const run = await lab.prepare()
  expect([run.exit, changedIds(run)], 'exit status and changes').toEqual([0, wanted])
})

step('down removes our instances, and keeps those of others', async () => {
  const theirs = { state: 'Stopped', ipv4: [], release: '24.04' }
  await writeFile(join(instances, `${lab.name}-cp.json`), JSON.stringify(theirs))
  const { exit } = await lab.run('down', '--yes')
  expect(exit, 'exit status of down').toBe(0)
  expect(await readdir(instances), 'instances left').toEqual([`${lab.name}-cp.json`])
  expect(await lab.leftFiles(), 'files left of the lab').toEqual([])
})

async function addressOf(host: string): Promise<{ readonly address: string }> {
  const { ipv4 } = JSON.parse(await readFile(join(instances, `${nameOf(host)}.json`), 'utf8')) as {
    readonly ipv4: readonly string[]
  }
  return { address: ipv4[0] ?? '' }
}

const notices = (events: readonly Event[]): readonly string[] =>
  events.flatMap(event => (event.type === 'notice' && event.level === 'warning' ? [event.text] : []))

afterAll(() => lab.end())
