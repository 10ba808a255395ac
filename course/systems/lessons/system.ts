import { defineSystem } from '../../../kube/systems/system.ts'
import { checks } from './checks.ts'

export default defineSystem({
  name: 'lessons',
  summary: 'Small workloads that show what Kubernetes does.',
  vars: { installed: false },
  requires: ['volumes', 'metrics'],
  use: ({ installed }) =>
    installed
      ? {
          images: ['toolbox'],
          manifests: ['lessons'],
          data: { folder: 'lessons' },
          credentials: { certificate: [], tokens: ['password'] },
          storage: { shared: 'lessons' },
          needs: { workers: 1, storage: true },
          shows: 'The demo tries each lesson in a namespace of its own.',
          next: (_, commandFor) =>
            `\`${commandFor('kubectl')} -n lessons get all\` for the lessons of docs/guides/practice.md#lessons`,
        }
      : undefined,
  checks,
  demo: checks,
})
