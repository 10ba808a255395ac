/** The causes that keep a pod's containers from being started: its image, its node, its volumes, its settings. */
import { conditionOf } from '../../../api/objects.ts'
import { podReadiness, podState } from '../../../api/readiness.ts'
import { mountAdvice, summarizeMountError } from '../../../nodes/mount-failure.ts'
import { parseQuantity } from '../../quantity.ts'
import { type Cause, type Evidence, isPullFailure, timeOf } from './evidence.ts'
import { correctImage, pullErrors, type Row } from './pull-causes.ts'

const addConfig = 'Add the ConfigMap, Secret or key that the message names, or correct the container.'

/** Patterns for `REASON: MESSAGE` of the pod's state. The first that matches wins. */
const states: readonly Row[] = [
  { pattern: /^(InvalidImageName|ErrImageNeverPull):/, seconds: 0, next: correctImage },
  {
    pattern: /^CreateContainerConfigError:.*runAsNonRoot/,
    seconds: 0,
    next: 'Set `securityContext.runAsUser` to a number other than 0, or remove `runAsNonRoot`.',
  },
  // The kubelet tries again every 10 to 15 s.
  { pattern: /^CreateContainerConfigError:/, seconds: 16, isCurable: true, next: addConfig },
  {
    pattern: /^CreateContainerError:.*no command specified/,
    seconds: 0,
    next: 'Add a `CMD` to the Dockerfile, or a `command` to the container.',
  },
  {
    pattern: /^Unschedulable:.*persistentvolumeclaim "[^"]+" not found/,
    seconds: 15,
    isCurable: true,
    warnAfterSeconds: 10,
    next: "Add the PersistentVolumeClaim, or correct the volume's `claimName`.",
  },
  {
    pattern: /^Unschedulable:.*Insufficient/,
    needsCapacity: true,
    seconds: 15,
    isCurable: true,
    next: "Lower the pod's resource requests, or give the lab more or larger workers.",
  },
  {
    pattern: /^Unschedulable:.*(free ports|anti-affinity|Too many pods|ReadWriteOncePod)/,
    needsCapacity: true,
    seconds: 15,
    isCurable: true,
    warnAfterSeconds: 10,
    next: 'Lower the number of replicas, add a worker, or update with `strategy: { type: Recreate }`.',
  },
  {
    pattern:
      /^Unschedulable:(?!.*(unschedulable|topology spread|pod affinity|volume)).*didn't match Pod's node affinity/,
    seconds: 15,
    next: "Correct the pod's node selector or affinity, or label a node.",
  },
  {
    pattern:
      /^Unschedulable:(?!.*(topology spread|pod affinity))(.*were unschedulable| 0\/(\d+) nodes are available: \3 node\(s\) had untolerated)/,
    seconds: 15,
    next: 'Make a worker schedulable with kubectl uncordon, or remove its taint.',
  },
  {
    pattern: /^Unschedulable:.*(volume node affinity conflict|match PersistentVolume's node affinity)/,
    seconds: 15,
    isCurable: true,
    next: "Name a worker of this lab in the PersistentVolume's `nodeAffinity`.",
  },
  { pattern: /^Unschedulable:/, warnAfterSeconds: 10, next: "Fix the cause in the scheduler's message." },
]

/** Patterns for the warnings about the pod's volumes and claims, which its state does not show. */
const volumes: readonly Row[] = [
  {
    pattern: /hostPath type check failed/,
    seconds: 5,
    isCurable: true,
    next: 'Create the path on the nodes, correct it, or write `type: DirectoryOrCreate`.',
  },
  {
    pattern: /^MountVolume.*((secret|configmap) "(?!kube-root-ca)[^"]+" not found|references non-existent)/,
    seconds: 10,
    isCurable: true,
    next: addConfig,
  },
  {
    pattern: /^MountVolume.NewMounter.* does not exist/,
    seconds: 5,
    isCurable: true,
    next: 'Create the folder of the local PersistentVolume on its node, or let a claim of the class `local` do that.',
  },
  {
    pattern: /Mounting arguments: .*(No such file or directory|access denied|Failed to resolve server)/s,
    seconds: 10,
    isCurable: true,
    next: mountAdvice,
  },
  // Time for an NFS server outside the cluster that is still starting.
  { pattern: /Mounting arguments: /, seconds: 60, isCurable: true, next: mountAdvice },
  {
    pattern: /^storageclass\S* "[^"]+" not found/,
    seconds: 10,
    isCurable: true,
    next: "Remove the claim's `storageClassName`, or add that StorageClass.",
  },
]

/** No container starts with less. */
const leastMemory = 2 ** 20

/** The runtime's errors for such a limit vary, and few of them name memory. */
function explainMemoryUnit({ pod: { spec } }: Evidence): Cause | undefined {
  for (const { name, resources } of [...(spec.initContainers ?? []), ...spec.containers]) {
    const limit = resources?.limits?.memory
    const bytes = parseQuantity(limit)
    if (!(bytes > 0 && bytes < leastMemory)) continue
    return {
      message: `container ${name} has too little memory: its limit of ${limit} means ${bytes} bytes`,
      next: `Write \`memory: ${Number.parseFloat(limit ?? '')}Mi\`. The unit m is a thousandth, and is meant for CPUs.`,
      seconds: 0,
    }
  }
  return undefined
}

function explainVolume({ pod: { status }, warnings }: Evidence): Cause | undefined {
  // A sandbox is created after the volumes are mounted.
  if (status.podIP || conditionOf(status.conditions, 'PodReadyToStartContainers')?.status === 'True') return undefined
  for (const warning of warnings.toReversed()) {
    const { message = '' } = warning
    const row = volumes.find(({ pattern }) => pattern.test(message))
    if (row) return { ...row, message: summarizeMountError(message) ?? message, attemptedAt: timeOf(warning) }
  }
  return undefined
}

function explainState({ pod, warnings, pullError }: Evidence): Cause | undefined {
  const { reason, message = '' } = podState(pod)
  const row = isPullFailure(reason)
    ? pullErrors.find(({ pattern }) => pattern.test(pullError ?? message))
    : states.find(({ pattern }) => pattern.test(`${reason}: ${message}`))
  if (!row) return undefined
  const attempts = warnings.filter(warning => row.attempt?.test(warning.message ?? '')).map(timeOf)
  const why = pullError === undefined ? podReadiness(pod).why : `its image cannot be pulled: ${pullError}`
  return { ...row, message: why, ...(row.attempt && { attemptedAt: Math.max(0, ...attempts) }) }
}

export function explainStart(evidence: Evidence): Cause | undefined {
  const { pod } = evidence
  if (podState(pod).ready || pod.metadata.deletionTimestamp || pod.status.phase === 'Failed') return undefined
  return explainMemoryUnit(evidence) ?? explainVolume(evidence) ?? explainState(evidence)
}
