import { defineSystem } from '../../../kube/systems/system.ts'
import { checks, demo, disruptiveChecks } from './checks.ts'

export default defineSystem({
  name: 'small-ingress',
  summary: 'A second ingress controller, small enough to be read: it writes the configuration of nginx.',
  vars: { installed: false },
  requires: ['ingress'],
  use: ({ installed }) =>
    installed
      ? {
          images: ['small-ingress', 'toolbox'],
          manifests: ['small-ingress'],
          disturbs:
            'This lets the second ingress controller answer at the NodePorts for a moment, in place of Traefik.',
          shows: 'The demo lets the second ingress controller answer at the NodePorts for a moment.',
        }
      : undefined,
  checks,
  disruptiveChecks,
  demo,
})
