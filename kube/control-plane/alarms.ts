// With an alarm, etcd refuses every write, but stays ready, and so does the API server.
import { get } from 'node:http'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { waitForResponse } from '../../engine/connection/http-response.ts'
import { AndamioError } from '../../engine/errors.ts'
import type { Failure } from '../../engine/report/events.ts'
import { type Answer, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { type NodesReader, type NodesWriter, nodesProbe } from '../nodes/target.ts'
import { etcdctlScript, findHealthyMember } from './etcd.ts'

export type Alarm = 'NOSPACE' | 'CORRUPT'

const metricsPort = 2381

async function readHealth(socket: Duplex): Promise<string> {
  const request = get({
    path: '/health?serializable=true',
    createConnection: () => socket,
    signal: AbortSignal.timeout(5000),
  })
  return text(await waitForResponse(request))
}

/** Reads the alarm from the first member that responds; null if there is none. The slow etcdctl is the fallback. */
export async function readAlarm(nodes: NodesReader, hosts: readonly string[]): Promise<Answer<Alarm | null>> {
  for (const host of hosts) {
    const health = await nodes
      .tunnelTo?.(host)?.(metricsPort)
      .then(readHealth)
      .catch(() => undefined)
    const answer = health?.includes('"health"')
      ? present(health)
      : await nodes.read(host, `${etcdctlScript}\netcdctl alarm list`).catch(() => undefined)
    if (answer?.is === 'present')
      return present((['CORRUPT', 'NOSPACE'] as const).find(alarm => answer.state.includes(alarm)) ?? null)
  }
  return unknown('no member of etcd answers')
}

/** Defines the shell function `compact`, which drops earlier revisions and frees their space on every member. */
export const compactScript = `${etcdctlScript}
compact() {
  revision=$(etcdctl get / --write-out fields | sed -n 's/^"Revision" : //p')
  said=$(etcdctl compaction --physical --command-timeout 120s "$revision" 2>&1) ||
    case $said in (*'has been compacted'*) ;; (*) echo "$said" >&2; return 1 ;; esac
  etcdctl defrag --cluster --command-timeout 120s >&2
}`

/** Defines the shell function `reclaim`. A member that is down fails the defragmentation, but the others can write again. */
export const reclaimScript = `${compactScript}
reclaim() {
  case $(etcdctl alarm list) in
    (*CORRUPT*) ;;
    (*NOSPACE*) compact || :; etcdctl alarm disarm >&2 ;;
  esac
}`

export const alarmFailures: Readonly<Record<Alarm, Failure & { readonly next: string }>> = {
  NOSPACE: {
    code: 'etcd-alarm',
    message: 'etcd is full (alarm NOSPACE), and refuses every write',
    next: 'Raise its quota in the inventory, then run up: vars: { control-plane: { etcdFlags: { quota-backend-bytes: 8589934592 } } }',
  },
  CORRUPT: {
    code: 'etcd-alarm',
    message: "etcd's members disagree about its data (alarm CORRUPT), and it refuses every write",
    next: 'Restore a backup, with --no-volumes to keep the files of the volumes.',
  },
}

/** etcd has no alarm. If it does not answer, the resources of its static pods and of the API report that. */
export function etcdWritable(members: readonly string[]): Resource<Alarm | null, NodesWriter> {
  return {
    kind: 'etcd-writable',
    id: 'etcd',
    // An alarm is raised by the next write, which may come after this resource was checked.
    waits: true,
    probe: nodesProbe(nodes =>
      readAlarm(nodes, members).then(alarm => (alarm.is === 'present' ? alarm : present(null))),
    ),
    diff: current =>
      current.is === 'present' && current.state ? [{ attribute: 'alarm', before: current.state, after: null }] : [],
    refuse: current => (current.is === 'present' && current.state === 'CORRUPT' ? alarmFailures.CORRUPT : undefined),
    // Queued behind the rolling restarts, so that the other members have a raised quota first.
    apply: nodes => nodes.runSerially(members[0] ?? '', () => reclaimSpace(nodes, members)),
  }
}

async function reclaimSpace(nodes: NodesWriter, members: readonly string[]): Promise<void> {
  const { shell } = await findHealthyMember(nodes, members)
  const script = `${reclaimScript}\nreclaim\netcdctl put /andamio/write-check ''\netcdctl del /andamio/write-check`
  await shell.run(script, { what: 'compact and defragment etcd', timeoutSeconds: 900 }).catch(error => {
    if (!(error instanceof AndamioError && error.failure.stderr?.join().includes('space exceeded'))) throw error
    const cause = 'It is over its quota even after compaction and defragmentation.'
    throw new AndamioError({ ...alarmFailures.NOSPACE, place: shell.host, cause })
  })
}
