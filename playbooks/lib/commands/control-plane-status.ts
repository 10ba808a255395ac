import type { Run } from '../../../engine/play/run.ts'
import type { Json } from '../../../engine/report/events.ts'
import { counted } from '../../../engine/report/text.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { certificatesScript, nextExpiry } from '../../../kube/control-plane/certificates.ts'
import { describeHealth, hasQuorum, readMembers } from '../../../kube/control-plane/etcd.ts'
import { runningScript, stoppedComponents } from '../../../kube/control-plane/static-pods.ts'
import { nodePaths } from '../../../kube/kubeadm/config.ts'
import { type Files, parseFiles, readerOf } from '../../../kube/nodes/target.ts'

export interface Finding {
  readonly text: string
  readonly data: Readonly<Record<string, Json>>
  /** Set if it makes the lab unhealthy. */
  readonly trouble?: string | undefined
}

interface Seen {
  readonly host: string
  readonly files: Files
}

/** What the hosts of the control plane show, also while the API is down: processes, etcd's quorum, certificates. */
export async function controlPlaneFindings(run: Run): Promise<readonly Finding[]> {
  const hosts = run.lab.groups.get(controlPlaneGroup) ?? []
  const script = `${certificatesScript(nodePaths())}\n${runningScript}`
  const answers = hosts.map(async (host): Promise<readonly Seen[]> => {
    const answer = await run
      .reach()
      .readOn(host, script)
      .catch(() => undefined)
    const files = answer?.is === 'present' ? parseFiles(answer.state) : undefined
    return files?.has(nodePaths().ca) ? [{ host, files }] : []
  })
  const seen = (await Promise.all(answers)).flat()
  return [...processFindings(seen), ...(hosts.length > 1 ? await etcdFindings(run, seen) : []), ...expiryFindings(seen)]
}

export const processFindings = (seen: readonly Seen[]): readonly Finding[] =>
  seen.flatMap(({ host, files }) =>
    stoppedComponents(files).map(component => {
      const trouble = `${component} is not running on ${host}`
      return { text: `CONTROL PLANE  ${trouble}`, data: { controlPlane: host, component, running: false }, trouble }
    }),
  )

async function etcdFindings(run: Run, seen: readonly Seen[]): Promise<readonly Finding[]> {
  const etcd = await readMembers(
    readerOf(run.reach()),
    seen.map(({ host }) => host),
  )
  if (etcd.is !== 'present') return []
  const healthy = etcd.state.filter(({ isHealthy }) => isHealthy).length
  const quorum = hasQuorum(etcd.state)
  const health = `${quorum ? '' : 'no quorum: '}${describeHealth(etcd.state)}`
  const trouble = healthy < etcd.state.length ? `etcd: ${health}` : undefined
  return [{ text: `ETCD  ${health}`, data: { etcd: { members: etcd.state.length, healthy, quorum } }, trouble }]
}

export function expiryFindings(seen: readonly Seen[], now = new Date()): readonly Finding[] {
  const [next] = seen
    .flatMap(({ host, files }) => [nextExpiry(files, nodePaths()) ?? []].flat().map(expiry => ({ host, ...expiry })))
    .sort((a, b) => a.at.getTime() - b.at.getTime())
  if (!next) return []
  const days = Math.floor((next.at.getTime() - now.getTime()) / 86_400_000)
  const [what, day] = [`${next.file} on ${next.host}`, next.at.toISOString().slice(0, 10)]
  const trouble = days < 0 ? `${what} expired on ${day}` : undefined
  const text = `CERTIFICATES  ${trouble ?? `the next expires on ${day}, in ${counted(days, 'day')}: ${what}`}`
  return [{ text, data: { certificate: what, expires: next.at.toISOString() }, trouble }]
}
