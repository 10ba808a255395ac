import { usageError } from '../../engine/errors.ts'
import { confirm } from '../../engine/play/consent/consent.ts'
import { evaluateRoles } from '../../engine/play/plays/role-evaluation.ts'
import type { Run } from '../../engine/play/run/run.ts'
import type { Failure } from '../../engine/report/events.ts'
import { probeResources } from '../../engine/resource/probe-runner.ts'
import { isHighlyAvailable } from '../../kube/api/cluster.ts'
import { findDroppedEncryption } from '../../kube/control-plane/static-pods.ts'
import type { Difference } from '../../kube/kubeadm/compare.ts'
import { controlPlane } from '../../roles/control-plane/role.ts'
import { kubelet } from '../../roles/kubelet/role.ts'

/**
 * Releases up to 0.2.0 left kubeadm's files alone, and editing them was the only way to set a flag. Before the first repair
 * of such a lab, this shows what would be overwritten and prompts. Without confirmation, the run continues and keeps
 * the files.
 */
export async function confirmOverwrite(run: Run, blocker: Failure | undefined): Promise<boolean> {
  if (blocker) return keepManualChanges(run, `${blocker.message}.`, blocker.next ?? '')
  const hosts = run.lab.groups.get('cluster') ?? []
  const found = await Promise.all(hosts.map(async host => ({ host, changes: await findDifferences(run, host) })))
  const lines = found.flatMap(({ host, changes }) =>
    changes.map(
      ({ attribute, before, after }) => `  ${host}: ${attribute}: ${before ?? 'not set'} -> ${after ?? 'not set'}`,
    ),
  )
  if (lines.length === 0) return true
  const [encryption] = found.flatMap(({ host, changes }) => findDroppedEncryption(host, changes) ?? [])
  if (encryption) return keepManualChanges(run, `${encryption.message}.`, encryption.next ?? '')
  const list = `These settings differ from the inventory. An earlier release left them alone:\n${lines.join('\n')}`
  const next = 'Add the settings to keep to the inventory (docs/guides/control-plane.md), then run up --yes.'
  if (run.options.check)
    run.ending.remind('An earlier release built this lab, so up asks before it first repairs the settings of kubeadm.')
  // A separate prompt, because the run continues after a no.
  const isAgreed = await confirm(run, { about: 'optional', text: list, prompt: 'Overwrite them?' })
  if (!isAgreed) return keepManualChanges(run, list, next)
  await run.gate.consent(
    found
      .filter(({ changes }) => changes.length > 0)
      .map(({ host, changes }) => ({
        host,
        what: "its manual edits of kubeadm's files",
        detail: changes.map(({ attribute }) => attribute).join(', '),
        consent: 'given',
      })),
  )
  return true
}

function keepManualChanges(run: Run, why: string, next: string): false {
  if (isHighlyAvailable(run.view('').lab))
    throw usageError({ code: 'not-confirmed', message: 'No control plane was added', cause: why, next })
  run.ending.remind(`${why}\nThe settings and certificates of kubeadm were left as they are. ${next}`)
  return false
}

const settingsKinds = ['kubelet-settings', 'static-pods', 'cluster-settings']

/** Ignores certificate expiry and stopped processes: they are not manual edits. */
async function findDifferences(run: Run, host: string): Promise<readonly Difference[]> {
  const roles = run.lab.groups.get(controlPlane.name)?.includes(host) ? [controlPlane] : [kubelet]
  const wanted = await evaluateRoles(run, host, roles)
  const resources = wanted.map(({ resource }) => resource).filter(({ kind }) => settingsKinds.includes(kind))
  const answers = await probeResources(resources, { session: api => run.hosts.api(api) })
  const unreadable = [...answers].find(([{ kind }, { is }]) => kind === 'kubelet-settings' && is === 'unknown')
  if (unreadable && !run.options.check)
    return [{ attribute: 'kubelet', before: 'cannot be read', after: "the inventory's" }]
  return [...answers]
    .flatMap(([resource, answer]) => (answer.is === 'present' ? resource.diff(answer, { change: () => false }) : []))
    .filter(({ attribute }) => !/ (expiry|running)$/.test(attribute)) as readonly Difference[]
}
