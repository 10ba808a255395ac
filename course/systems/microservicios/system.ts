import { defineSystem } from '../../../kube/systems/system.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'

export default defineSystem({
  name: 'microservicios',
  summary: 'A bakery of three services: orders in Go, workers in Python, RabbitMQ between them.',
  vars: {
    /** Least number of pods that take orders; 0: not installed. More of them start under load. */
    replicas: 0,
    /** Least number of pods that bake; more of them start when orders wait. */
    workers: 4,
  },
  requires: ['volumes', 'ingress', 'metrics', 'policies'],
  use({ replicas, workers }) {
    if (replicas === 0) return undefined
    return {
      images: ['microservicios/rabbitmq', 'microservicios/order-service', 'microservicios/worker'],
      manifests: ['microservicios'],
      data: { replicas, workers, mostReplicas: 3 * replicas, mostWorkers: 3 * workers },
      credentials: { certificate: [], tokens: ['broker'] },
      needs: { workers: 1 },
      disturbs: "This kills pods of the bakery and cuts the power of its broker's node, while orders arrive.",
      shows: 'The demo orders from the bakery, and kills a worker and the broker meanwhile.',
    }
  },
  request: (run, node) => requestSite(run, node, 'orders', '/readyz'),
  checks,
  disruptiveChecks,
  demo,
})
