import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test } from 'vitest'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { protectionFile } from '../../../engine/play/consent/loss-gate.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import { hosts, noHosts } from '../../../engine/play/steps/hosts.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { stateFolder } from '../../../engine/state/folders.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { askToRetire } from '../../steps/hosts/retire.ts'
import { fillsExportFact, writeExportMarkers } from '../../steps/storage/export-move.ts'
import { readTree, stepOf, TestMachine } from '../../testing/machine.ts'
import { confirmDown } from './down.ts'
import { recoverOrphans } from './orphans.ts'

suiteNeeds('linux')

let machine: TestMachine
beforeEach(() => {
  machine = new TestMachine()
})

test('a volume is still protected after its container was pruned', async () => {
  const lab = machine.lab('docker')
  writeFileSync(protectionFile((await machine.up(lab)).folder), '')
  machine.docker.containers.clear()
  expect((await machine.down(lab)).failure?.code).toBe('lab-protected')
  expect(machine.docker.volumes.size).toBe(1)
  expect(await machine.up(lab)).toMatchObject({ exit: 0, warnings: [] })
})

test('--orphans names the disks of containers', async () => {
  const lab = machine.lab('docker')
  rmSync((await machine.up(lab)).folder, { recursive: true })
  const questions = typeAnswers('yes')
  expect((await machine.down(lab, { recover: recoverOrphans(true), yes: false })).exit).toBe(0)
  expect(questions).toEqual([expect.stringContaining('cp: its disk')])
  expect(machine.docker.volumes.size).toBe(0)
})

test('--orphans leaves a lab that has its state folder', async () => {
  const lab = machine.lab('local')
  const { folder } = await machine.up(lab)
  const files = readTree(folder)
  expect((await machine.down(lab, { recover: recoverOrphans(true) })).exit).toBe(64)
  expect(readTree(folder)).toEqual(files)
})

describe('a storage host that has vanished', () => {
  let lab: LabHosts
  const build = async (restore?: { volumes: boolean }) => {
    const begin = stepOf(run => run.facts.set(fillsExportFact, restore?.volumes))
    const steps = [begin, askToRetire(), hosts(), stepOf(writeExportMarkers)]
    return (await machine.run(restore ? 'restore' : 'up', lab, steps)).failure
  }
  const lose = (host: string): void => rmSync(join(stateFolder('test'), 'hosts', host, 'disk.img'))

  beforeEach(async () => {
    const one = machine.lab('local')
    const groups = new Map(Object.entries({ all: ['cp', 'nfs'], 'control-plane': ['cp'], storage: ['nfs'] }))
    lab = { ...one, groups, selected: ['cp', 'nfs'], hosts: one.hosts.flatMap(cp => [cp, { ...cp, name: 'nfs' }]) }
    await build()
  })

  test('stops every up until the user gives it up', async () => {
    lose('nfs')
    const refusal = { code: 'export-lost', next: expect.stringMatching(/restore.*\n.*down.* --limit nfs$/) }
    expect([await build(), await build()]).toMatchObject([refusal, refusal])
    await machine.run('down', { ...lab, selected: ['nfs'] }, [confirmDown(), noHosts()])
    expect(await build()).toBeUndefined()
  })

  test('stops a restore without volumes, also if the control plane has vanished too', async () => {
    for (const host of ['nfs', 'cp']) {
      lose(host)
      expect(await build({ volumes: false })).toMatchObject({ code: 'export-lost' })
    }
  })

  test('is created again by a restore, with the whole cluster, or after an interrupted down', async () => {
    lose('nfs')
    expect(await build({ volumes: true })).toBeUndefined()
    for (const host of lab.selected) lose(host)
    expect(await build()).toBeUndefined()
    await machine.run('down', lab, [confirmDown(), stepOf(() => lose('nfs'))])
    expect(await build()).toBeUndefined()
  })
})

describe('in a stopped lab with a worker', () => {
  let lab: LabHosts
  const diskOf = (host: string): string => join(stateFolder('test'), 'hosts', host, 'disk.img')
  const build = (...first: readonly Step[]) =>
    machine.run('up', lab, [...first, askToRetire(), hosts(), stepOf(writeExportMarkers)])

  beforeEach(async () => {
    const one = machine.lab('local')
    const all = ['cp', 'worker1', 'nfs']
    const groups = { all, 'control-plane': ['cp'], workers: ['worker1'], cluster: ['cp', 'worker1'], storage: ['nfs'] }
    const sized = one.hosts.flatMap(cp => all.map(name => ({ ...cp, name })))
    lab = { ...one, groups: new Map(Object.entries(groups)), selected: all, hosts: sized }
    await build()
  })

  test('a vanished control plane is created again by a restore, and not by up', async () => {
    rmSync(diskOf('cp'))
    expect((await build()).failure).toMatchObject({
      code: 'etcd-data-lost',
      next: expect.stringMatching(/disk back.*\n.*--no-volumes\n.*--take-over cp --take-over worker1$/),
    })
    expect(existsSync(diskOf('cp'))).toBe(false)
    expect((await build(stepOf(run => run.facts.set(fillsExportFact, false)))).exit).toBe(0)
  })

  test('a vanished worker gets no advice that replaces the files of the others', async () => {
    rmSync(diskOf('worker1'))
    expect(await build()).toMatchObject({ exit: 0, warnings: [expect.stringMatching(/restore.* FILE --check$/)] })
  })
})
