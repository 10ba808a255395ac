import { once } from 'node:events'
import { expect, test } from 'vitest'
import { Watchdog } from '../../engine/play/run/watchdog.ts'
import { hosts } from '../../engine/play/steps/hosts.ts'
import { strictProvider } from '../../engine/play/testing/lab.ts'
import type { Found } from '../../engine/provider/provider.ts'
import type { Event } from '../../engine/report/events.ts'
import { stepOf, TestMachine } from '../testing/machine.ts'

const wait = { type: 'wait', host: 'cluster', what: 'flannel', limitSeconds: 600, seconds: 0 } as const

test('a wait ends within 30 s when a host has died', { timeout: 30_000 }, async () => {
  const machine = new TestMachine()
  const dieAndWait = stepOf(run => {
    for (const container of machine.docker.containers.values()) container.state = 'exited'
    run.emit(wait)
    return once(run.signal, 'abort')
  })
  expect(await machine.run('up', machine.lab('docker'), [hosts(), dieAndWait])).toMatchObject({
    exit: 69,
    failure: { code: 'host-not-running', message: 'cp has stopped during this run' },
  })
})

const running = { is: 'running' } as Found
const twice = (found: Found): Found[] => [found, found]

test.each<[string, Found[], string]>([
  ['is down for one poll', [{ is: 'stopped' }, running, { is: 'stopped' }], 'file'],
  ['is in an unknown state', twice({ is: 'unknown', why: 'no response' }), 'file'],
  ['shows no address', twice({ is: 'stopped', isChanging: true }), 'file'],
  ['is being rebooted', twice({ is: 'stopped' }), 'reboot'],
])('a host that %s is not dead', async (_, polls, kind) => {
  const watchdog = new Watchdog()
  for (const event of [wait, { type: 'resource.start', host: 'cp', kind }]) watchdog.on(event as Event)
  const found = new Map(Object.entries({ cp: running, nfs: running }))
  const find = async () => {
    if (polls.length === 0) watchdog.stop()
    return new Map([...found, ['cp', polls.shift() ?? running]])
  }
  const run = { hosts: { found, takesPart: () => true }, provider: { ...strictProvider({}), find } }
  expect(await watchdog.watch(run, 0.001)).toBeUndefined()
})
