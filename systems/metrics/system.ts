import { defineSystem } from '../../kube/systems/system.ts'
import { autoscaling, usage } from './checks.ts'

export default defineSystem({
  name: 'metrics',
  summary: 'metrics-server: `kubectl top` and the HorizontalPodAutoscaler.',
  vars: { installed: false },
  use: ({ installed }, { requiredBy }) =>
    installed || requiredBy.length > 0
      ? {
          images: ['metrics', 'toolbox'],
          manifests: ['metrics'],
          credentials: { certificate: ['metrics-server.kube-system.svc'], tokens: [] },
          // Systems that only require metrics have their own autoscaling demos.
          ...(installed && { shows: 'The demo sends load to a Deployment of its own until it scales up.' }),
          next: (_, commandFor) => `\`${commandFor('kubectl')} top nodes\` for CPU and memory usage`,
        }
      : undefined,
  checks: () => [usage, ...autoscaling()],
  demo: autoscaling,
})
