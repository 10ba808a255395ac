import { defineSystem } from '../../../kube/systems/system.ts'
import { requestSite } from '../../../systems/site-address.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'

export default defineSystem({
  name: 'rollouts',
  summary: 'Four deployment strategies: rolling update, recreate, blue-green, canary.',
  vars: { installed: false },
  requires: ['ingress'],
  use: ({ installed }) =>
    installed
      ? {
          images: ['page'],
          manifests: ['rollouts'],
          disturbs: 'This replaces pods of the examples in the namespace rollouts.',
          shows: 'The demo replaces pods of the examples in the namespace rollouts.',
          next: (_, commandFor) => `\`${commandFor('kubectl')} -n rollouts get pods\` for the examples of rollouts`,
        }
      : undefined,
  request: (run, node) => requestSite(run, node, 'updates', '/'),
  checks,
  disruptiveChecks,
  demo,
})
