import { isHighlyAvailable } from '../../../kube/api/cluster.ts'
import { etcdHostsOf } from '../../../kube/control-plane/etcd.ts'
import { defineSystem } from '../../../kube/systems/system.ts'

export default defineSystem({
  name: 'cluster',
  summary: 'Checks and a demo of the cluster itself: API server, etcd, scheduler, kubelets, network. It runs no pod.',
  vars: { installed: false },
  use({ installed }, { lab }) {
    if (!installed) return undefined
    const stopsComponents = isHighlyAvailable(lab) || etcdHostsOf(lab).length > 1
    const outage = stopsComponents ? ' It stops parts of the control plane: the API is down for a minute or more.' : ''
    return {
      images: ['toolbox'],
      manifests: ['cluster'],
      needs: { workers: 1 },
      disturbs: `This runs drills, deletes a pod of CoreDNS, stops a kubelet, and may end all pods of a worker.${outage}`,
      shows: `The demo of the cluster creates a Deployment in a namespace of its own.${outage}`,
      next: (_, commandFor) => `\`${commandFor('demo', 'cluster')}\` to follow a Deployment through the cluster`,
    }
  },
  checks: async lab => (await import('./checks.ts')).checks(lab),
  disruptiveChecks: async lab => (await import('./checks.ts')).disruptiveChecks(lab),
  demo: async lab => (await import('./demo.ts')).demo(lab),
})
