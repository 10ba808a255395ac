import assert from 'node:assert'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { stringify } from 'yaml'
import type { ResourceEnd } from '../../../engine/report/events.ts'
import { changedIds, runPlaybook } from '../run-playbook.ts'
import { type GuestLab, prepare } from './guest-lab.ts'

/**
 * Uses our project's machines as if they had the operator's own Vagrantfile: no file is written, and `down` refuses.
 */
export async function ownVagrantfile(lab: GuestLab, project: string): Promise<void> {
  const inventory = await inventoryOf(lab, project, { cp: { groups: ['control-plane'] }, node: { machine: 'worker1' } })
  const first = await runPlaybook(prepare, ['--inventory', inventory], lab.env)
  const keys = changedIds(first).filter(id => id.includes('host-key') || id.includes('vagrant-'))
  expect([first.exit, keys], 'exit status and changes').toEqual([0, ['cp host-key cp', 'node host-key node']])
  const second = await runPlaybook(prepare, ['--inventory', inventory, '--check'], lab.env)
  expect([second.exit, changedIds(second)], 'exit status and changes of a check').toEqual([0, []])
  const down = await runPlaybook('down', ['--inventory', inventory, '--yes'], lab.env)
  expect([down.exit, down.end?.failure?.code], 'exit status and error of down').toEqual([64, 'hosts-stay'])
  // The machine now has the host name of this inventory; this restores it for the other lab.
  const back = await lab.prepare()
  expect(back.exit, 'exit status of the lab itself').toBe(0)
}

const spoilt: readonly (readonly [text: string, says: RegExp, next: string])[] = [
  ['Vagrant.configure("2") do |config|\n', /syntax error/, 'vagrant validate'],
  [
    'Vagrant.configure("2") { |config| config.nonesuch.x = 1; config.vm.define "cp" }\n',
    /ConfigInvalid/,
    'vagrant plugin install',
  ],
  [
    'Vagrant.require_version ">= 99"\nVagrant.configure("2") { |c| c.vm.define "cp" }\n',
    /version/,
    'version of Vagrant',
  ],
  ['Vagrant.configure("2") { |config| config.vm.define "CP" }\n', /differs by the case/, 'machine: CP'],
]

/** Errors of Vagrant, and how we report them. */
export async function brokenVagrantfiles(lab: GuestLab): Promise<void> {
  const folder = join(lab.folder, 'spoilt')
  await mkdir(folder)
  for (const [text, says, next] of spoilt) {
    await writeFile(join(folder, 'Vagrantfile'), text)
    const inventory = await inventoryOf(lab, folder, { cp: { groups: ['control-plane'] } })
    const { exit, end, events } = await runPlaybook(prepare, ['--inventory', inventory], lab.env)
    // The error may belong to a host.
    const failed = events.find((event): event is ResourceEnd => event.type === 'resource.end' && !!event.failure)
    const failure = failed?.failure ?? end?.failure
    expect(exit, `exit status of ${text}`).toBe(70)
    assert(says.test(failure?.cause ?? ''), `${failure?.cause} says why ${text}`)
    assert(failure?.next?.includes(next) ?? false, `${failure?.next} is a next step for ${text}`)
  }
}

async function inventoryOf(lab: GuestLab, folder: string, hosts: object): Promise<string> {
  const file = join(lab.folder, 'own.yaml')
  const groups = { cluster: { children: ['control-plane'] } }
  const vagrant = { folder, hypervisor: 'standin' }
  await writeFile(file, stringify({ lab: `${lab.name}-o`, provider: 'vagrant', vagrant, hosts, groups }))
  return file
}
