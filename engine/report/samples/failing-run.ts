import type { Event, Failure } from '../events.ts'
import { base, configChanges, emitResourceEnd, emitResourceStart, hosts } from './parts.ts'
import { RunBuilder } from './run-builder.ts'

const refused: Failure = {
  code: 'command-failed',
  message: 'apt-get install store-server ended with status 100',
  place: 'worker2: apt-get install store-server=2.3.7-1',
  cause:
    'the package repository does not hold this version: the host was given another one after the inventory was read',
  stderr: [
    'Reading package lists...',
    'Building dependency tree...',
    "E: Version '2.3.7-1' for 'store-server' was not found",
    'E: \u001b[31mUnable to correct problems\u001b[0m, you have held broken packages.',
  ],
  next: 'run `npx zx scripts/mirror.mjs`, which builds the missing version, then run this again',
}
const lost: Failure = {
  code: 'unreachable',
  message: 'store did not answer for 35 s',
  place: 'store (10.20.0.30:22)',
  cause: 'the connection was open and fell silent',
  next: 'look at its console; once it answers, the same command resumes',
}

/** A first run in which one host fails in the middle and another stops answering. */
export function failingRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  const [prepare, install] = ['Prepare every host', 'Install the store']
  const startup = [
    { what: 'npx', seconds: 0.41 },
    { what: 'Node and zx', seconds: 0.18 },
    { what: 'loading the program', seconds: 0.31 },
    { what: 'reading the inventory', seconds: 0.04 },
  ]
  const inventory = 'inventory/demo.yaml'
  builder.emit({ type: 'run.start', playbook: 'up', lab: 'demo', inventory, check: false, hosts, startup })
  builder.emit({
    type: 'notice',
    level: 'warning',
    text: 'store-server 2.3 is supported until 2026-01-31, 19 days from now',
  })
  builder.emit({ type: 'play.start', play: 'Create the hosts', hosts })
  for (const done of [0, 400, 1204, 1932]) {
    builder.at(1 + done / 400).emit({
      type: 'progress',
      task: 'kernel',
      done,
      total: 1932,
      unit: 'objects',
      detail: 'drivers/net',
      seconds: done / 400,
    })
  }
  builder.at(6).emit({ type: 'progress', task: 'kernel', detail: '7.2, 11 MB', seconds: 5, ended: 'ok' })
  for (const [i, host] of hosts.entries()) {
    emitResourceStart(builder, 'Create the hosts', host, 'local', `machine ${host}`)
    builder.at(8 + i).emit({ type: 'wait', host, what: 'sshd to answer', limitSeconds: 120, seconds: 0 })
  }
  for (const [i, host] of hosts.entries()) {
    builder.at(14 + i)
    emitResourceEnd(builder, 'Create the hosts', host, 'local', `machine ${host}`, 'changed', {
      seconds: 8,
      changes: [
        { attribute: 'memory', before: null, after: '2G' },
        { attribute: 'address', before: null, after: `10.20.0.1${i}` },
      ],
    })
    builder.emit({ type: 'host.ready', host, address: `10.20.0.1${i}`, seconds: 6 + i })
  }
  builder.emit({ type: 'play.end', play: 'Create the hosts', seconds: 17 })

  builder.emit({ type: 'play.start', play: prepare, hosts })
  for (const { kind, id } of base) {
    for (const host of hosts) {
      builder.at(18)
      emitResourceStart(builder, prepare, host, 'base', `${kind} ${id}`)
      const changes = kind === 'sysctl' ? [{ attribute: 'value', before: '0', after: '1' }] : []
      emitResourceEnd(builder, prepare, host, 'base', `${kind} ${id}`, changes.length > 0 ? 'changed' : 'ok', {
        changes,
        seconds: 0.1,
      })
    }
  }
  builder.at(19).emit({ type: 'play.end', play: prepare, seconds: 1.9 })

  builder.emit({ type: 'play.start', play: install, hosts: ['worker1', 'worker2', 'store'] })
  for (const host of ['worker1', 'worker2', 'store'])
    emitResourceStart(builder, install, host, 'store', 'apt-packages store-server')
  builder.at(20).emit({
    type: 'wait',
    host: 'worker1',
    what: 'the apt lock',
    detail: 'unattended-upgr (812)',
    limitSeconds: 300,
    seconds: 0,
  })
  builder
    .at(24)
    .emit({ type: 'wait', host: 'worker1', what: 'the apt lock', detail: 'dpkg (930)', limitSeconds: 300, seconds: 4 })
  builder.at(30)
  emitResourceEnd(builder, install, 'worker2', 'store', 'apt-packages store-server', 'failed', {
    seconds: 11,
    failure: refused,
  })
  builder.at(33)
  emitResourceEnd(builder, install, 'worker1', 'store', 'apt-packages store-server', 'changed', {
    seconds: 14,
    changes: [{ attribute: 'store-server', before: '2.3.6-1', after: '2.3.7-1' }],
  })
  emitResourceStart(builder, install, 'worker1', 'store', 'file /etc/store/config.toml')
  builder.at(33.4)
  emitResourceEnd(builder, install, 'worker1', 'store', 'file /etc/store/config.toml', 'changed', {
    seconds: 0.4,
    changes: configChanges,
  })
  emitResourceEnd(builder, install, 'worker1', 'store', 'systemd-unit store', 'changed', {
    by: 'apt-packages store-server',
    changes: [{ attribute: 'fresh', before: false, after: true }],
  })
  builder.at(54).emit({ type: 'host.unreachable', host: 'store', failure: lost })
  builder.emit({ type: 'play.end', play: install, seconds: 35 })
  builder.emit({
    type: 'run.end',
    exit: 70,
    seconds: 54,
    roundTrips: 41,
    memoryBytes: 92_000_000,
    hosts: builder.counts(),
    resume: 'npx zx playbooks/up.mjs --inventory demo',
  })
  return builder.events
}
