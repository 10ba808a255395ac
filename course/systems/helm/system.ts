import { defineSystem } from '../../../kube/systems/system.ts'
import fullstack from '../fullstack/system.ts'
import site from '../site/system.ts'
import { checks, demo } from './checks.ts'

export default defineSystem({
  name: 'helm',
  summary: 'Helm in a pod, with a repository of charts.',
  vars: { installed: false },
  use({ installed }, view) {
    if (!installed && view.requiredBy.length === 0) return undefined
    const stacks = [fullstack, site].filter(system => view.varsOf(system).replicas > 0).map(({ name }) => name)
    return {
      images: ['helm', 'page'],
      manifests: ['helm'],
      data: { stacks },
      shows: 'The demo installs a web page in the namespace dev, and removes it.',
      next: (_, commandFor) => `\`${commandFor('kubectl')} -n default exec -it deploy/helm -- bash\` for Helm`,
    }
  },
  checks,
  demo,
})
