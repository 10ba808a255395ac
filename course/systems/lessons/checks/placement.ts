import { expect } from '../../../../engine/play/steps/checks.ts'
import type { Json } from '../../../../engine/report/events.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { conditionOf, type Pod } from '../../../../kube/api/objects.ts'
import { kubectl } from '../../../../kube/checks/scene.ts'
import type { Sandbox } from '../../../../systems/sandbox.ts'
import { kinds, type Lesson } from './lesson.ts'

/** Creates a pod that is scheduled but never starts, because it mounts a missing ConfigMap. */
export const createPlaceholderPod = (
  sandbox: Sandbox,
  name: string,
  spec: Readonly<Record<string, Json>> = {},
): Promise<void> =>
  sandbox.createPod(name, { ...spec, volumes: [{ name: 'settings', configMap: { name: 'missing' } }] })

/** Where the scheduler puts a pod, or why it finds no node. */
async function readSchedulingResult(
  sandbox: Sandbox,
  name: string,
): Promise<{ readonly node?: string; readonly why?: string }> {
  const pod = await sandbox.writer.get<Pod>(sandbox.ref(kinds.pod, name))
  const scheduled = conditionOf(pod?.status.conditions, 'PodScheduled')
  if (pod?.spec.nodeName !== undefined) return { node: pod.spec.nodeName }
  return scheduled?.message === undefined ? {} : { why: scheduled.message }
}

export async function untilScheduled(sandbox: Sandbox, name: string, expected?: string): Promise<string> {
  let found = ''
  await sandbox.until(`a node for ${name}`, async () => {
    const { node, why = 'the scheduler has not seen it yet' } = await readSchedulingResult(sandbox, name)
    found = node ?? ''
    return node === undefined ? why : true
  })
  expect(expected === undefined || found === expected, `${name} is on ${found}, not on ${expected}`)
  return found
}

export async function untilUnschedulable(sandbox: Sandbox, name: string): Promise<string> {
  let refusal = ''
  await sandbox.until(`the scheduler to refuse ${name}`, async () => {
    const { node, why } = await readSchedulingResult(sandbox, name)
    expect(node === undefined, `${name} is on ${node}`)
    refusal = why ?? ''
    return why === undefined ? 'the scheduler has not seen it yet' : true
  })
  return refusal
}

const required = (matchExpressions: readonly { key: string; operator: string; values: readonly string[] }[]) => ({
  requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
})
const speedAbove = (megahertz: number) => [{ key: 'lessons/cpu-speed', operator: 'Gt', values: [String(megahertz)] }]

/** Labels and taints of nodes have the prefix `lessons/`, so that they do not collide with the lab's own. */
export const nodeAffinity: Lesson = {
  id: 'S3-30',
  title: 'Required node affinity keeps a pod Pending, preferred node affinity does not',
  async look(sandbox) {
    const node = { ...kinds.node, name: sandbox.run.lab.groups.get('workers')?.at(-1) ?? '' }
    const label = (gpu: string | null, speed: string | null) =>
      sandbox.writer.patch(node, { metadata: { labels: { 'lessons/gpu': gpu, 'lessons/cpu-speed': speed } } })
    await createPlaceholderPod(sandbox, 'needs-gpu', { nodeSelector: { 'lessons/gpu': 'true' } })
    await createPlaceholderPod(sandbox, 'needs-speed', { affinity: { nodeAffinity: required(speedAbove(3000)) } })
    const preference = { weight: 1, preference: { matchExpressions: speedAbove(2500) } }
    const preferred = { preferredDuringSchedulingIgnoredDuringExecution: [preference] }
    await createPlaceholderPod(sandbox, 'prefers-speed', { affinity: { nodeAffinity: preferred } })
    const anywhere = await untilScheduled(sandbox, 'prefers-speed')
    for (const name of ['needs-gpu', 'needs-speed']) await untilUnschedulable(sandbox, name)
    try {
      await label('true', '3200')
      for (const name of ['needs-gpu', 'needs-speed']) await untilScheduled(sandbox, name, node.name)
    } finally {
      await label(null, null)
    }
    return `without labels, only the pod that prefers speed got a node, ${anywhere}; the others waited for the labels of ${node.name}`
  },
}

const podAffinity: Lesson = {
  id: 'S3-31',
  title: 'Pod affinity schedules a pod beside another',
  async look(sandbox) {
    await createPlaceholderPod(sandbox, 'partner')
    const node = await untilScheduled(sandbox, 'partner')
    const podAffinityTerm = {
      labelSelector: { matchLabels: { app: 'partner' } },
      topologyKey: 'kubernetes.io/hostname',
    }
    const preferredDuringSchedulingIgnoredDuringExecution = [{ weight: 100, podAffinityTerm }]
    await createPlaceholderPod(sandbox, 'follower', {
      affinity: { podAffinity: { preferredDuringSchedulingIgnoredDuringExecution } },
    })
    await untilScheduled(sandbox, 'follower', node)
    return `both on ${node}`
  },
}

export const taints: Lesson = {
  id: 'S3-33',
  title: 'A tainted node takes only pods that tolerate the taint',
  alone: true,
  async look(sandbox) {
    const node = sandbox.run.lab.groups.get('workers')?.[0] ?? ''
    const taint = (text: string) => kubectl(sandbox.run, sh`taint node ${node} --overwrite ${text}`)
    const nodeSelector = { 'kubernetes.io/hostname': node }
    let refusal: string
    try {
      await taint('lessons/reserved=true:NoSchedule')
      await createPlaceholderPod(sandbox, 'stranger', { nodeSelector })
      await createPlaceholderPod(sandbox, 'guest', {
        nodeSelector,
        tolerations: [{ key: 'lessons/reserved', operator: 'Exists' }],
      })
      await untilScheduled(sandbox, 'guest', node)
      refusal = await untilUnschedulable(sandbox, 'stranger')
    } finally {
      await taint('lessons/reserved-')
    }
    expect(refusal.includes('untolerated taint'), refusal)
    await untilScheduled(sandbox, 'stranger', node)
    return `${node} took the pod that tolerates the taint; the other pod waited until the taint was removed`
  },
}

export const placement: readonly Lesson[] = [nodeAffinity, podAffinity, taints]
