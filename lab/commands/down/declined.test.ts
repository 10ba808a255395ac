import { beforeEach, expect, test, vi } from 'vitest'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { forgetLab } from '../../../engine/play/steps/forget-lab.ts'
import { hosts, noHosts } from '../../../engine/play/steps/hosts.ts'
import { runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { absent } from '../../../engine/resource/resource.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { askToRetire, retire } from '../../steps/hosts/retire.ts'
import { uninstall } from '../../steps/hosts/uninstall.ts'
import { readTree, stepOf, TestMachine } from '../../testing/machine.ts'
import { confirmDown } from './down.ts'

suiteNeeds('linux')

let machine: TestMachine
beforeEach(() => {
  machine = new TestMachine()
})

function labWith(...names: readonly string[]): LabHosts {
  const one = machine.lab('local')
  const sized = one.hosts.flatMap(cp => names.map(name => ({ ...cp, name })))
  return { ...one, groups: new Map([['all', names]]), selected: names, hosts: sized }
}

const down = () => [confirmDown(), noHosts(), forgetLab({ hostsStay: false })]

test.each([
  ['down', '', () => labWith('a', 'b'), down],
  ['down', 'with --limit', () => ({ ...labWith('a', 'b'), selected: ['b'] }), down],
  ['up', 'without a host', () => labWith('a'), () => [askToRetire(), hosts(), retire()]],
])('a declined %s %s keeps every disk', async (command, _, lab, steps) => {
  const { folder } = await machine.up(labWith('a', 'b'))
  const files = readTree(folder)
  const questions = typeAnswers('no')
  expect((await machine.run(command, lab(), steps(), { yes: false })).failure?.code).toBe('not-confirmed')
  expect(questions).toEqual([expect.stringContaining('b: its disk')])
  expect(readTree(folder)).toEqual(files)
  expect(files).toHaveProperty(['hosts/b/disk.img'])
})

test('a declined down --uninstall starts no play on the hosts', async () => {
  const steps = [stepOf(run => vi.spyOn(run.hosts, 'readOn').mockResolvedValue(absent)), uninstall()]
  const lab = { ...machine.lab('static'), groups: new Map(Object.entries({ all: ['cp'], cluster: ['cp'] })) }
  const provider = async () => ({ ...strictProvider({ cp: runningOnLocalhost }), hostsStay: true as const })
  const questions = typeAnswers('no')
  const { failure, events } = await machine.run('down', lab, steps, { yes: false, provider })
  expect(failure).toMatchObject({ code: 'not-confirmed' })
  expect(questions).toEqual([expect.stringContaining('cp: its containers, images and cluster keys')])
  expect(events.filter(({ type }) => type === 'play.start')).toEqual([])
})
