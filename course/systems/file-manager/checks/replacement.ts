import type { Run } from '../../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import type { Pod } from '../../../../kube/api/objects.ts'
import { clusterOf, expectVolumeBound, until, writerOf } from '../../../../kube/checks/cluster-reader.ts'
import { runKubectl } from '../../../../kube/checks/scene.ts'
import { describeEarlierImage, hasEarlierImage } from '../../earlier-image.ts'
import { readBrokerLog } from './broker-log.ts'
import { connectToNamedServer, describeConnectionStats, listFileNames, startConnectionProbe } from './connections.ts'
import type { FileManagerFixture } from './fixture.ts'
import { describePod, namespace, podRef, podsOf, readyPods, restartsOf } from './pods.ts'
import { findProcessScript, mountPath } from './storage.ts'

const serverImage = 'file-manager/server'
/** Seconds until a replacement is ready. */
const limitSeconds = 180
/** Seconds during which nodes may still forward to a deleted server. */
const endpointSeconds = 5
/** Number of connections after which every server has almost certainly been reached. */
export const maxConnectionAttempts = 200

/** A19 and A20: a server is deleted; another replaces it, and users hardly notice. */
export function replacement(fixture: FileManagerFixture): readonly Check[] {
  let newPod: Pod | undefined
  return [
    {
      id: 'S1-A19',
      title: 'A server that is deleted is replaced',
      async look() {
        const replaced = await replaceOne(fixture)
        newPod = replaced.newPod
        return replaced.summary
      },
    },
    {
      id: 'S1-A20',
      title: 'The new server has the files, and is known to the broker',
      async look() {
        expect(newPod !== undefined, 'there is no new server')
        return checkNewServer(fixture, newPod)
      },
    },
  ]
}

async function replaceOne(fixture: FileManagerFixture): Promise<{ readonly newPod: Pod; readonly summary: string }> {
  const { run, variant } = fixture
  const writer = await writerOf(run)
  const before = await readyPods(writer, 'server')
  const [victim, ...others] = before
  expect(victim !== undefined && before.length === variant.replicas, `${before.length} servers are ready`)
  const probe = startConnectionProbe(fixture)
  let newPod: Pod | undefined
  const deleteAndAwaitReplacement = async () => {
    await writer.delete(podRef(victim.metadata.name), victim.metadata.uid)
    return until(run, 'another server', limitSeconds, async () => {
      const now = await readyPods(writer, 'server')
      newPod = now.find(({ metadata }) => !before.some(old => old.metadata.uid === metadata.uid))
      return newPod && now.length === variant.replicas ? true : `${now.length} servers are ready`
    })
  }
  const seconds = await deleteAndAwaitReplacement().finally(() => probe.stop())
  const stats = await probe.stats
  const now = await podsOf(writer, 'server')
  const disturbed = others.filter(pod => {
    const same = now.find(({ metadata }) => metadata.uid === pod.metadata.uid)
    return same === undefined || restartsOf(same) !== restartsOf(pod)
  })
  expect(disturbed.length === 0, `${disturbed.map(describePod).join(', ')} also restarted or disappeared`)
  expect(stats.longest <= endpointSeconds, describeConnectionStats(stats))
  expect(newPod !== undefined, 'there is no new server')
  const summary = `${describePod(victim)} deleted, ${describePod(newPod)} ready after ${seconds.toFixed(0)} s; ${describeConnectionStats(stats)}`
  return { newPod, summary }
}

async function checkNewServer(fixture: FileManagerFixture, pod: Pod): Promise<string> {
  const { name } = pod.metadata
  const mount = await mountOf(fixture.run, pod)
  const expected = fixture.files.map(({ name }) => name)
  const listed = await connectToNamedServer(fixture, name, maxConnectionAttempts, listFileNames)
  const missing = expected.filter(file => !listed.includes(file))
  expect(missing.length === 0, `${name} does not list ${missing.join(', ')}`)
  const lines = await readBrokerLog(await writerOf(fixture.run))
  expect(
    lines.some(line => line.includes(`server registered: ${name} `)),
    `the broker's log does not mention ${name}`,
  )
  return `${name}: ${mount}; lists ${expected.join(', ')}; registered at the broker`
}

/** A6: the volume on the NFS export is bound to the servers' claim. */
export const volume = (_: FileManagerFixture): Check => ({
  id: 'S1-A6',
  title: "The servers' volume is bound",
  look: run => expectVolumeBound(run, { volume: 'nfs-pv', claim: 'nfs-pvc', namespace }),
})

/** A9: every server sees its files on the NFS export. */
export const mounted = ({ run }: FileManagerFixture): Check => ({
  id: 'S1-A9',
  title: 'Every server has the export mounted',
  async look() {
    const pods = await podsOf(await clusterOf(run), 'server')
    expect(pods.length > 0, 'there are no servers')
    const mounts = await Promise.all(pods.map(async pod => `${describePod(pod)}: ${await mountOf(run, pod)}`))
    const isEarlier = pods.some(pod => hasEarlierImage(run, pod, serverImage))
    return mounts.join(', ') + (isEarlier ? describeEarlierImage(run, 'df and mount') : '')
  },
})

/**
 * Source and free space of the files, as a server's own processes see them; the check fails unless the mount is NFS.
 */
async function mountOf(run: Run, pod: Pod): Promise<string> {
  if (hasEarlierImage(run, pod, serverImage)) return describeMount(await readMountFromNode(run, pod))
  const script = `mount | grep ' ${mountPath} '; df -h | grep ' ${mountPath}$' || :`
  return describeMount(await runKubectl(run, ['exec', '-n', namespace, pod.metadata.name, '--', 'sh', '-c', script]))
}

async function readMountFromNode(run: Run, pod: Pod): Promise<string> {
  const node = pod.spec.nodeName
  expect(node !== undefined, `${pod.metadata.name} is on no node`)
  const script = `${findProcessScript(pod)}awk '$2 == "${mountPath}" { print $1, "on", $2, "type", $3 }' "$process/mounts" && df -hP "$process/root${mountPath}" | tail -n 1`
  const result = await run.reach().readOn(node, script)
  expect(
    result.is === 'present',
    `${describePod(pod)}: ${result.is === 'unknown' ? result.why : 'its host does not exist'}`,
  )
  return result.state
}

/** Parses a line of mount(8) and one of df(1). */
export function describeMount(output: string): string {
  const [line = '', dfLine = ''] = output.split('\n')
  const [, source, kind] = /^(\S+) on \S+ type (\S+)/.exec(line) ?? []
  expect(kind === 'nfs4', `${mountPath} is ${kind ?? 'not mounted'} ${source ?? ''}`.trim())
  const [, size, , free] = dfLine.trim().split(/\s+/)
  expect(free !== undefined, `df does not list ${mountPath}`)
  return `${source} by ${kind}, ${free} of ${size} free`
}
