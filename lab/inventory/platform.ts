// The platform that images are built for: the CPU architecture of the nodes.

import { machine } from 'node:os'
import { unlessAborted } from '../../engine/connection/failures.ts'
import { usageError } from '../../engine/errors.ts'
import { inventoryVarsOf } from '../../engine/play/roles/role.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { controlPlaneGroup } from '../../kube/api/cluster.ts'
import { platformFact, platformFor } from '../../kube/images/platform.ts'

const amd64 = 'linux/amd64'
const supported = [amd64, 'linux/arm64']

/**
 * Provides the fact `platform`: the one in the inventory, else that of the nodes. Works before they exist. Throws
 * `architecture-unsupported` and `architectures-mixed`.
 */
export async function findPlatform(run: Run): Promise<void> {
  const platforms = await platformsOfNodes(run)
  const found = [...new Set(platforms.values())]
  const cause = found
    .map(
      platform => `${[...platforms.keys()].filter(host => platforms.get(host) === platform).join(', ')}: ${platform}`,
    )
    .join('; ')
  if (found.some(platform => !supported.includes(platform)))
    throw usageError({
      code: 'architecture-unsupported',
      message: 'Only amd64 and arm64 hosts are supported',
      place: run.lab.file,
      cause,
      next: 'Use 64-bit x86 or ARM hosts with a 64-bit operating system.',
    })
  const given =
    inventoryVarsOf(run.lab, sharedTarget, 'images').platform ??
    inventoryVarsOf(run.lab, sharedTarget, 'manifests').platform
  if (found.length > 1 && given === undefined && !(await hasMixedCluster(run, platforms)))
    throw usageError({
      code: 'architectures-mixed',
      message: 'The nodes have different CPU architectures, and images are built for only one',
      place: run.lab.file,
      cause,
      next: `Use hosts of one architecture. If your pods run on one kind only, name it: vars: { images: { platform: ${amd64} } }.`,
    })
  const platform = String(given ?? (found.length === 1 ? found[0] : amd64))
  const isNew = run.view(sharedTarget).lab.fact(platformFact).value !== platform
  if (isNew && found.some(other => !platform.startsWith(other))) {
    const text = `Images are built for ${platform}, and do not run on nodes of another architecture (${cause}).`
    run.emit({ type: 'notice', level: 'warning', text })
  }
  run.facts.set(platformFact, platform)
}

/** If this run includes no node, uses the other hosts instead. */
async function platformsOfNodes(run: Run): Promise<ReadonlyMap<string, string>> {
  const nodes = run.hosts.inGroup('cluster')
  const entries = (nodes.length > 0 ? nodes : run.hosts.inGroup('all')).map(async host => {
    // The host's own plays report why it or its provider cannot be reached.
    const architecture = await architectureOf(run, host).catch(() => undefined)
    return architecture === undefined ? [] : [[host, platformFor(architecture)] as const]
  })
  return new Map((await Promise.all(entries)).flat())
}

/** Timeout for the SSH login. A slower login continues in the background, and the first play waits for it. */
const loginMs = 15_000

async function architectureOf(run: Run, host: string): Promise<string | undefined> {
  if (run.lab.provider === 'local') return 'x86_64'
  if (run.provider.architecture) return run.provider.architecture(host)
  if (run.hosts.found.get(host)?.is !== 'running')
    return ['multipass', 'vagrant'].includes(run.lab.provider) ? machine() : undefined
  const facts = run.hosts.session(host).then(session => session.facts)
  return (await unlessAborted(AbortSignal.timeout(loginMs), facts, () => undefined)).arch
}

/** Whether a cluster may already run on hosts of both architectures. Such a cluster is still accepted. */
async function hasMixedCluster(run: Run, platforms: ReadonlyMap<string, string>): Promise<boolean> {
  const existing = [...platforms].filter(([host]) => run.hosts.found.get(host)?.is !== 'absent')
  const [controlPlane] = run.lab.groups.get(controlPlaneGroup) ?? []
  if (controlPlane === undefined || new Set(existing.map(([, platform]) => platform)).size < 2) return false
  const answer = await run.reach().readOn(controlPlane, '[ ! -e /etc/kubernetes/admin.conf ] || echo exists')
  return answer.is === 'unknown' || (answer.is === 'present' && answer.state !== '')
}
