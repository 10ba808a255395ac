import type { Event } from '../events.ts'
import { failingRun } from './failing-run.ts'
import { base, configChanges, emitResourceEnd, emitResourceStart, hosts } from './parts.ts'
import { RunBuilder } from './run-builder.ts'

/** A dry run on a partly built lab. */
export function checkRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  const play = 'Install the store'
  builder.emit({ type: 'run.start', playbook: 'up', lab: 'demo', inventory: 'inventory/demo.yaml', check: true, hosts })
  builder.emit({ type: 'play.start', play, hosts })
  for (const host of ['front', 'worker1']) {
    emitResourceEnd(builder, play, host, 'store', 'apt-packages store-server', 'ok')
    emitResourceEnd(builder, play, host, 'store', 'file /etc/store/config.toml', 'would-change', {
      changes: configChanges,
    })
    emitResourceEnd(
      builder,
      play,
      host,
      'store',
      'file /etc/store/a-rather-long-name-of-a-drop-in.d/50-limits-and-registries.toml',
      'would-change',
      {
        changes: ['content', 'mode', 'owner', 'group', 'selinux-context', 'modification-policy'].map(attribute => ({
          attribute,
          before: null,
          after: attribute === 'content' ? 'c'.repeat(64) : `value-of-${attribute}`,
        })),
      },
    )
    emitResourceEnd(builder, play, host, 'store', 'systemd-unit store', 'would-change', {
      by: 'file /etc/store/config.toml',
      changes: [],
    })
  }
  emitResourceEnd(builder, play, 'store', 'local', 'machine store', 'would-change', {
    changes: [
      { attribute: 'memory', before: null, after: '2G' },
      { attribute: 'address', before: null, after: { late: 'address of store' } },
    ],
  })
  emitResourceEnd(builder, play, 'store', 'store', 'exports /srv/store', 'unknown', { why: 'until store exists' })
  builder.at(0.6).emit({ type: 'play.end', play, seconds: 0.6 })
  builder.emit({
    type: 'run.end',
    exit: 3,
    seconds: 0.8,
    roundTrips: 4,
    memoryBytes: 92_000_000,
    hosts: builder.counts(),
  })
  return builder.events
}

/** A second run without changes, and a verification with one failed check. */
export function quietRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  builder.emit({
    type: 'run.start',
    playbook: 'up',
    lab: 'demo',
    inventory: 'inventory/demo.yaml',
    check: false,
    hosts,
  })
  for (const host of hosts) builder.emit({ type: 'host.ready', host, address: '10.20.0.10', seconds: 0.2 })
  builder.emit({ type: 'play.start', play: 'Prepare every host', hosts })
  for (const host of hosts)
    for (const { kind, id } of base) emitResourceEnd(builder, 'Prepare every host', host, 'base', `${kind} ${id}`, 'ok')
  builder.at(0.9).emit({ type: 'play.end', play: 'Prepare every host', seconds: 0.7 })
  builder.emit({
    type: 'run.end',
    exit: 0,
    seconds: 0.9,
    roundTrips: 8,
    memoryBytes: 92_000_000,
    hosts: builder.counts(),
  })
  return builder.events
}

export function verifyRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  builder.emit({
    type: 'run.start',
    playbook: 'verify',
    lab: 'demo',
    inventory: 'inventory/demo.yaml',
    check: false,
    hosts,
  })
  builder.emit({ type: 'play.start', play: 'Verify the lab', hosts: [] })
  builder.emit({ type: 'check.start', id: 'S1-A1', title: 'Every node is Ready' })
  builder.emit({ type: 'wait', host: 'cluster', what: 'nodes and pods', limitSeconds: 180, seconds: 0 })
  builder.emit({ type: 'check.end', id: 'S1-A1', title: 'Every node is Ready', passed: true, saw: '4 of 4' })
  builder.emit({
    type: 'check.end',
    id: 'S1-A8',
    title: 'What one node writes, the others read',
    passed: false,
    saw: 'worker2 read 4,194,304 of 5,242,880 bytes',
    next: 'Check the mount on worker2: journalctl -u kubelet',
  })
  builder.at(31).emit({ type: 'play.end', play: 'Verify the lab', seconds: 30 })
  builder.emit({ type: 'run.end', exit: 70, seconds: 31, roundTrips: 12, memoryBytes: 92_000_000, hosts: {} })
  return builder.events
}

/** A run with a play that reports nothing, two parallel plays, and a play on the cluster. */
export function sideBySideRun(began?: number, check = false): readonly Event[] {
  const builder = new RunBuilder(began)
  const [share, prepare] = ['Share a folder', 'Prepare the workers']
  const outcome = check ? 'would-change' : 'changed'
  const changes = [{ attribute: 'mode', before: null, after: '0644' }]
  const plays = ['Remove what has left', 'Prepare the workers', 'Share a folder', 'Apply manifests']
  builder.emit({
    type: 'run.start',
    playbook: 'up',
    lab: 'demo',
    inventory: 'inventory/demo.yaml',
    check,
    hosts,
    plays,
  })
  builder.emit({ type: 'play.start', play: 'Remove what has left', hosts: ['front'] })
  builder.emit({ type: 'play.end', play: 'Remove what has left', seconds: 0 })
  const workers = ['worker1', 'worker2']
  builder.emit({ type: 'play.start', play: prepare, hosts: workers })
  builder.emit({ type: 'play.start', play: share, hosts: ['store'] })
  for (const [at, id] of ['a', 'b'].entries()) {
    for (const [i, host] of workers.entries()) {
      const seconds = 0.6 + i
      builder.at(2 * at + seconds)
      emitResourceStart(builder, prepare, host, 'base', `file /etc/${id}/${host}`)
      emitResourceEnd(builder, prepare, host, 'base', `file /etc/${id}/${host}`, outcome, { changes, seconds })
    }
    emitResourceEnd(builder, share, 'store', 'share', `directory /srv/${id}`, outcome, { changes })
  }
  builder.at(4).emit({ type: 'play.end', play: share, seconds: 3.9 })
  emitResourceEnd(builder, prepare, 'worker1', 'base', 'file /etc/late', outcome, { changes })
  builder.at(11)
  emitResourceEnd(builder, prepare, 'worker2', 'base', 'file /etc/late', outcome, { changes })
  builder.at(12).emit({ type: 'play.end', play: prepare, seconds: 12 })
  builder.emit({ type: 'play.start', play: 'Apply manifests', hosts: ['cluster'] })
  emitResourceStart(builder, 'Apply manifests', 'cluster', 'manifests', 'manifest Namespace demo')
  emitResourceEnd(builder, 'Apply manifests', 'cluster', 'manifests', 'manifest Namespace demo', outcome, { changes })
  builder.at(12.5).emit({ type: 'play.end', play: 'Apply manifests', seconds: 0.5 })
  const { cluster, ...counts } = builder.counts()
  const end = { exit: check ? 2 : 0, seconds: 12.5, roundTrips: 9, memoryBytes: 92_000_000, hosts: counts }
  builder.emit({ type: 'run.end', ...end, ...(cluster && { others: { cluster } }) })
  return builder.events
}

/** A run of `status`, which has no plays. */
export function readOnlyRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  const start = { playbook: 'status', lab: 'demo', inventory: 'inventory/demo.yaml', check: false, hosts }
  builder.emit({ type: 'run.start', ...start })
  builder.emit({ type: 'notice', level: 'info', text: 'front  running 10.20.0.10', data: { host: 'front' } })
  builder.emit({ type: 'run.end', exit: 0, seconds: 0.2, roundTrips: 1, memoryBytes: 92_000_000, hosts: {} })
  return builder.events
}

/** Ended by a second interrupt, in the middle of a play. */
export function abandonedRun(began?: number): readonly Event[] {
  const builder = new RunBuilder(began)
  const play = 'Install the store'
  builder.emit({
    type: 'run.start',
    playbook: 'up',
    lab: 'demo',
    inventory: 'inventory/demo.yaml',
    check: false,
    hosts,
  })
  builder.emit({ type: 'play.start', play, hosts: ['store'] })
  emitResourceStart(builder, play, 'store', 'store', 'directory /srv')
  emitResourceEnd(builder.at(2), play, 'store', 'store', 'directory /srv', 'changed', { seconds: 2 })
  emitResourceStart(builder, play, 'store', 'store', 'apt-packages store-server')
  builder
    .at(60)
    .emit({ type: 'notice', level: 'warning', text: 'Still under way on store: apt-get install store-server' })
  builder.emit({
    type: 'run.end',
    exit: 130,
    seconds: 60,
    roundTrips: 4,
    memoryBytes: 92_000_000,
    hosts: builder.counts(),
  })
  return builder.events
}

export const runs = {
  failing: failingRun,
  check: checkRun,
  quiet: quietRun,
  verify: verifyRun,
  sideBySide: sideBySideRun,
  look: readOnlyRun,
  left: abandonedRun,
}
