import { defineSystem } from '../../kube/systems/system.ts'
import { isolation } from './checks.ts'

export default defineSystem({
  name: 'policies',
  summary: 'Enforces NetworkPolicies.',
  vars: { installed: false },
  use: ({ installed }, { requiredBy }) =>
    installed || requiredBy.length > 0 ? { images: ['policies', 'toolbox'], manifests: ['policies'] } : undefined,
  checks: () => [isolation],
})
