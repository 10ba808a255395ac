import type { Run } from '../../../engine/play/run/run.ts'
import type { Check } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { type CheckedLab, systemsOf } from '../../../kube/systems/system.ts'
import { autoscaler, usage } from '../../../systems/metrics/checks.ts'
import { controlPlaneAlerts } from '../../../systems/monitoring/checks.ts'
import { viewerIsReadOnly } from '../../../systems/monitoring/viewer.ts'
import { isolation } from '../../../systems/policies/checks.ts'
import { createSharedSandbox } from '../../../systems/sandbox.ts'
import { componentsRun } from '../lessons/checks/cluster.ts'
import { concurrentChecks, type Lesson } from '../lessons/checks/lesson.ts'
import { nodeAffinity, taints } from '../lessons/checks/placement.ts'
import { installed as ingressController } from '../small-ingress/checks.ts'
import { pipeline, rbac, watch } from './checks/api.ts'
import * as availability from './checks/availability.ts'
import { restore, snapshot, snapshotTimer } from './checks/backup.ts'
import { certificates } from './checks/certificates.ts'
import { clientCertificate, encryption, store, topology } from './checks/etcd.ts'
import { cni, dns, lostDnsReplica, podNetwork, proxyRules, serviceLoadBalancing } from './checks/network.ts'
import { kubelets, namespaces, runtime } from './checks/nodes.ts'
import * as workloads from './checks/workloads.ts'

export function checks(lab: CheckedLab): readonly Check[] {
  const { run } = lab
  const getSandbox = createSharedSandbox(lab, 'cluster')
  const inOneNamespace: readonly Lesson[] = [
    { ...componentsRun, id: 'S4-01' },
    ...[pipeline, watch, store, encryption(run)],
    ...[workloads.objectFlow, workloads.reconciliation, workloads.liveness, workloads.resourceFilter],
    { ...nodeAffinity, id: 'S4-12-labels' },
    { ...taints, id: 'S4-12-taints' },
    ...[serviceLoadBalancing, proxyRules(run), podNetwork, dns, cni, runtime, namespaces],
  ]
  const clusterChecks = [
    ...concurrentChecks(lab, inOneNamespace, getSandbox),
    ...[topology, clientCertificate, snapshot, snapshotTimer(run), kubelets, certificates, rbac, workloads.limits],
    ...[availability.controlPlanes(run), availability.leases(run)],
  ]
  return [
    ...clusterChecks.toSorted((a, b) => a.id.localeCompare(b.id, 'en')),
    // Runs after the checks above, because it deletes their pods.
    workloads.namespaceDeletion(getSandbox),
    skipUnlessInstalled(run, 'metrics', { ...usage, id: 'S4-18' }),
    skipUnlessInstalled(run, 'metrics', { ...autoscaler, id: 'S4-19' }),
    skipUnlessInstalled(run, 'policies', { ...isolation, id: 'S4-22' }),
    skipUnlessInstalled(run, 'monitoring', viewerIsReadOnly),
    skipUnlessInstalled(run, 'monitoring', controlPlaneAlerts),
    skipUnlessInstalled(run, 'small-ingress', { ...ingressController, id: 'S4-31' }),
  ]
}

/** The least disruptive checks come first: a lab that does not recover would fail all later ones. */
export const disruptiveChecks = ({ run }: CheckedLab): readonly Check[] => [
  restore,
  lostDnsReplica,
  availability.stoppedKubelet,
  availability.lostWorker(run),
  availability.takeover(run),
  availability.lostApiServer(run),
  availability.quorum(run),
]

function skipUnlessInstalled(run: Run, name: string, check: Check): Check {
  const isInstalled = systemsOf(run.view(sharedTarget)).some(({ system }) => system.name === name)
  return isInstalled ? check : { ...check, skip: `needs vars: { ${name}: { installed: true } }` }
}
