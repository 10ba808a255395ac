// All that the core knows of the course material, besides the commands of the group Teaching. It works without any entry.
import cluster from '../course/systems/cluster/system.ts'
import { fileManagerClient } from '../course/systems/file-manager/client-role.ts'
import fileManager from '../course/systems/file-manager/system.ts'
import fullstack from '../course/systems/fullstack/system.ts'
import gitops from '../course/systems/gitops/system.ts'
import helm from '../course/systems/helm/system.ts'
import lessons from '../course/systems/lessons/system.ts'
import microservicios from '../course/systems/microservicios/system.ts'
import mlServing from '../course/systems/ml-serving/system.ts'
import page from '../course/systems/page/system.ts'
import raft from '../course/systems/raft/system.ts'
import rollouts from '../course/systems/rollouts/system.ts'
import search from '../course/systems/search/system.ts'
import site from '../course/systems/site/system.ts'
import smallIngress from '../course/systems/small-ingress/system.ts'
import type { Run } from '../engine/play/run/run.ts'
import type { Check } from '../engine/play/steps/checks.ts'
import type { AnySystem } from '../kube/systems/system.ts'

/** The checks of a system that run commands of andamio, which a system cannot import. */
export type CommandChecks = (
  system: AnySystem,
  run: Run,
) => Readonly<Record<'harmless' | 'disruptive', readonly Check[]>>

const commandChecks: readonly (() => Promise<{ readonly commandChecks: CommandChecks }>)[] = [
  () => import('../course/command-checks.ts'),
]

export const course = {
  systems: {
    cluster,
    fileManager,
    fullstack,
    gitops,
    helm,
    lessons,
    microservicios,
    mlServing,
    page,
    raft,
    rollouts,
    search,
    site,
    smallIngress,
  },
  roles: { fileManager: fileManagerClient },
  commandChecks,
}
