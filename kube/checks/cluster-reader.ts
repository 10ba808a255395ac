import type { Run } from '../../engine/play/run/run.ts'
import { CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { notYet, type Polling, pollUntil } from '../../engine/process/poll.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { cluster } from '../api/cluster.ts'
import { reasonToWait } from '../api/errors.ts'
import { type AnyObject, type ObjectRef, showRef } from '../api/objects.ts'
import type { ClusterReader } from '../api/reader.ts'
import type { ClusterWriter, ConditionResult } from '../api/writer.ts'

/** Read access to the cluster; the check fails if there is none. */
export async function clusterOf(run: Run): Promise<ClusterReader> {
  const session = await run.hosts.api(cluster)
  expect(session.is === 'present', session.is === 'unknown' ? session.why : 'there is no cluster')
  return session.state.reader
}

/** The cluster, with write access; needs the lab's lock. */
export async function writerOf(run: Run): Promise<ClusterWriter> {
  const session = await run.hosts.api(cluster)
  expect(session.is === 'present', session.is === 'unknown' ? session.why : 'there is no cluster')
  return session.state.writerFor(cluster.name)
}

/** The nodes' addresses for `run.ports`, by name; the check fails if one is missing. */
export const nodeAddresses = (run: Run): ReadonlyMap<string, string> => {
  const addresses = run
    .reach()
    .hostsOf('cluster')
    .map((host): [string, string] => {
      const address = run.ports.addressOf(host)
      expect(address !== undefined, `${host} is not running`)
      return [host, address]
    })
  return new Map(addresses)
}

/** A request got no response. This fails a check, unless the check is waiting for something. */
export class NoResponse extends CheckFailed {}

/** The parts of `Run` that `until` uses. */
export interface WaitingRun extends Pick<Run, 'signal'> {
  reach(): Pick<Reach, 'waiting'>
}

/**
 * Polls until `check` returns true, at intervals from 1 s to 5 s, and returns the elapsed seconds. On timeout, fails
 * with the last reason that `check` returned. An unreachable API or port does not end the wait.
 */
export async function until(
  run: WaitingRun,
  what: string,
  limitSeconds: number,
  check: () => Promise<ConditionResult>,
): Promise<number> {
  const began = performance.now()
  const seconds = () => (performance.now() - began) / 1000
  const timeoutError = (missing: string) => new CheckFailed(`${missing}, after ${Math.round(seconds())} s`)
  const polling: Polling<string> = {
    limitSeconds,
    // A slow request, such as a command in a pod, takes CPU time from what is waited for.
    everySeconds: round => Math.min(Math.max(1, round.seconds / 15, 2 * round.attemptSeconds), 5),
    onChange: missing => run.reach().waiting('cluster', what, limitSeconds, missing),
    signal: run.signal,
  }
  return pollUntil({ ...polling, timeoutError }, async () => {
    const missing = await check().catch(error => (error instanceof NoResponse ? error.message : reasonToWait(error)))
    if (missing === true) return seconds()
    if (run.signal.aborted) throw timeoutError(missing)
    return notYet(missing)
  })
}

/** Deletes an object if it exists, and waits for its finalizers. */
export async function deleteAndWait(run: Run, ref: ObjectRef): Promise<void> {
  const writer = await writerOf(run)
  await writer.delete(ref)
  await until(run, `${showRef(ref)} to be gone`, 300, async () =>
    (await writer.get(ref)) ? 'it is being deleted' : true,
  )
}

interface VolumeOrClaim extends AnyObject {
  readonly spec: {
    readonly accessModes: readonly string[]
    readonly capacity?: { readonly storage: string }
    readonly nfs?: { readonly server: string; readonly path: string }
  }
  readonly status: { readonly phase: string }
}

/** Describes the volume that all pods share. The check fails unless it is bound to its claim. */
export async function expectVolumeBound(
  run: Run,
  { volume: name, claim: claimName, namespace }: { volume: string; claim: string; namespace: string },
): Promise<string> {
  const reader = await clusterOf(run)
  const [volume, claim] = await Promise.all([
    reader.get({ apiVersion: 'v1', kind: 'PersistentVolume', name }) as Promise<VolumeOrClaim | undefined>,
    reader.get({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', name: claimName, namespace }) as Promise<
      VolumeOrClaim | undefined
    >,
  ])
  expect(
    volume !== undefined && claim !== undefined,
    `volume ${volume ? 'exists' : 'missing'}, claim ${claim ? 'exists' : 'missing'}`,
  )
  expect(
    volume.status.phase === 'Bound' && claim.status.phase === 'Bound',
    `volume ${volume.status.phase}, claim ${claim.status.phase}`,
  )
  expect(volume.spec.accessModes.includes('ReadWriteMany'), `access modes ${volume.spec.accessModes.join(', ')}`)
  return `${name} ${volume.spec.capacity?.storage} ReadWriteMany on ${volume.spec.nfs?.server}:${volume.spec.nfs?.path}, Bound to ${claimName}`
}
