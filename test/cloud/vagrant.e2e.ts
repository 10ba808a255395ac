/**
 * The provider `vagrant` over real SSH, with Vagrant itself (Debian's package, installed if missing): check, two hosts
 * created and prepared, a second run without changes, a saved machine, a recreated one, down; then the operator's own
 * Vagrantfile, and errors of Vagrant. A plugin simulates VirtualBox, and boots a real host for each machine. Boots two
 * hosts; needs root. `npm run e2e -- vagrant`.
 */

import assert from 'node:assert'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, expect } from 'vitest'
import { labLayout } from '../../engine/state/layout.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { GuestLab } from '../support/guests/guest-lab.ts'
import { brokenVagrantfiles, ownVagrantfile } from '../support/guests/own-vagrantfile.ts'
import { killHost } from '../support/local-lab.ts'
import { figure, say } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { realHome } from '../support/stand-ins/real-host.ts'
import { step } from '../support/step.ts'

const at = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const hosts = ['cp', 'worker1']
const lab = await GuestLab.make(
  'vagrant',
  { vagrant: { hypervisor: 'standin', network: '10.58.77.0/24' } },
  { STAND_IN_PROGRAM: at('../support/stand-ins/real-host-program') },
)
// Vagrant writes to its home folder, so it gets its own.
const home = join(lab.folder, 'home')
// The plugin needs no box. With a registry of the user's, andamio makes none.
Object.assign(process.env, lab.env, { VAGRANT_HOME: home, VAGRANT_SERVER_URL: 'https://boxes.invalid' })
const project = join(lab.stateFolder, 'vagrant')
const vagrant = (words: string, folder = project) =>
  runLocalScript(`vagrant ${words}`, `cd '${folder}' && vagrant ${words}`, { timeoutSeconds: 300 })

/** Changes a machine as a hypervisor could do it meanwhile. Unlike a power cut, this loses no written data. */
async function turns(host: string, state: string): Promise<void> {
  await vagrant(`ssh ${host} --no-tty -c sync`)
  await killHost(realHome(lab.folder), lab.name, host)
  const file = join(lab.folder, `${host}.json`)
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), state }))
}

step('Vagrant is installed', async () => {
  const install = 'apt-get install -y -qq --no-install-recommends vagrant'
  const there = await runLocalScript('looking for vagrant', 'command -v vagrant || :')
  if (there === '') {
    say(`installing it: ${install}`)
    await runLocalScript(install, `${install} || { apt-get update -qq; ${install}; }`, { timeoutSeconds: 600 })
  }
  await runLocalScript(
    'creating a home folder for Vagrant',
    `mkdir -p '${home}' && cp '${at('../support/stand-ins/vagrant-home/Vagrantfile')}' '${home}/'`,
  )
  say((await runLocalScript('reading its version', 'vagrant --version')).trim())
})

step('check predicts two machines, and creates none', async () => {
  const checked = await lab.prepare('--check')
  const kinds = ['host-key', 'vagrant-file', 'vagrant-machine']
  const wanted = hosts.flatMap(host => kinds.map(kind => `${host} ${kind} ${host}`))
  const shared = [`lab vagrant-file Vagrantfile`, `lab vagrant-network ${lab.name}`]
  expect([checked.exit, changedIds(checked)], 'exit status and changes').toEqual([3, [...wanted, ...shared].sort()])
})

step('our Vagrantfile creates two machines, and they are prepared', async () => {
  const { exit, seconds } = await lab.prepare()
  expect(exit, 'exit status').toBe(0)
  figure('create and prepare two hosts', seconds, { atMost: 900 }, 's')
  assert((await vagrant('validate')).includes('validated successfully'), 'Vagrant accepts our Vagrantfile')
  for (const host of hosts) {
    const known = await readFile(labLayout(lab.stateFolder).host(host).knownHosts, 'utf8')
    const layout = labLayout(join(realHome(lab.folder), 'andamio', lab.name)).host(host)
    const [type, key] = (await readFile(`${layout.hostKey}.pub`, 'utf8')).split(' ')
    expect(known, `host key of ${host}, as the simulated hypervisor knows it`).toBe(`${host} ${type} ${key}\n`)
  }
})

step('a second run changes nothing, and check predicts that', async () => {
  for (const args of [[], ['--check']]) {
    const run = await lab.prepare(...args)
    expect([run.exit, changedIds(run)], 'exit status and changes').toEqual([0, []])
    figure(`a run without changes${args.length > 0 ? ', check' : ''}`, run.seconds, { atMost: 180 }, 's')
  }
})

step('a saved machine is started, and the key of a recreated one is read again', async () => {
  await turns('cp', 'saved')
  await vagrant('destroy --force worker1')
  const status = await lab.run('status')
  assert(status.stderr.includes('stopped: it is saved'), `status reports the state: ${status.stderr}`)
  const run = await lab.prepare()
  const wanted = ['cp vagrant-machine cp', 'worker1 host-key worker1', 'worker1 vagrant-machine worker1']
  const made = changedIds(run).filter(id => id.includes(' vagrant-') || id.includes(' host-key '))
  expect([run.exit, made], 'exit status and changes').toEqual([0, wanted])
})

step('the operator’s own Vagrantfile is used: its machines are started, and never removed', () =>
  ownVagrantfile(lab, project),
)

step('down removes the machines and the project', async () => {
  const { exit } = await lab.run('down', '--yes')
  expect(exit, 'exit status of down').toBe(0)
  const left = (await readdir(lab.folder)).filter(file => hosts.some(host => file === `${host}.json`))
  expect([left, await lab.leftFiles()], 'machines and files left').toEqual([[], []])
})

step('errors of Vagrant are reported with a next step', () => brokenVagrantfiles(lab))

afterAll(async () => {
  await lab.end()
  await rm(home, { recursive: true, force: true })
})
