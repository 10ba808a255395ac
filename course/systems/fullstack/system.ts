import { usageError } from '../../../engine/errors.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { domainOf } from '../../../roles/load-balancer/ingress-vars.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'

/** `maxReplicas` of the HorizontalPodAutoscaler. */
const maxReplicas = 5

export default defineSystem({
  name: 'fullstack',
  summary: 'A lab notebook on the web, with PostgreSQL, a cache, backups and autoscaling.',
  vars: {
    /** Replicas without load, 1 to 5; more are added under load. 0: not installed. */
    replicas: 0,
  },
  requires: ['volumes', 'ingress', 'metrics', 'policies'],
  use({ replicas }, view) {
    if (replicas === 0) return undefined
    if (!Number.isInteger(replicas) || replicas < 0 || replicas > maxReplicas) throw invalidReplicasError(replicas)
    return {
      images: ['fullstack/api', 'fullstack/postgres', 'fullstack/redis'],
      manifests: ['fullstack'],
      data: { replicas, most: maxReplicas },
      credentials: { certificate: [], tokens: ['database'] },
      needs: { workers: 1, storage: true },
      disturbs:
        "This kills pods of the notebook, cuts the power of its database's worker, and sends load until more replicas run.",
      shows: 'The demo writes into the notebook, and deletes its database pod.',
      next: () => `https://fullstack.${domainOf(view)} for the lab notebook`,
    }
  },
  request: (run, node) => requestSite(run, node, 'fullstack', '/readyz'),
  checks,
  disruptiveChecks,
  demo,
})

const invalidReplicasError = (replicas: number) =>
  usageError({
    code: 'fullstack-replicas',
    message: `The notebook cannot have ${replicas} replicas`,
    place: 'vars: { fullstack: { replicas } }',
    next: `Use 1 to ${maxReplicas}, or 0 for no notebook.`,
  })
