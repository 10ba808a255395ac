import { defineSystem } from '../../../kube/systems/system.ts'
import { checks, urlOf } from './checks.ts'

/** Git's `ext::` transport runs a command; `%S` expands to the remote service, such as git-upload-pack. */
const address = 'ext::kubectl -n gitops exec -i deploy/git -- %S /srv/git/lab.git'

export default defineSystem({
  name: 'gitops',
  summary: 'A git repository that the cluster follows, by Flux.',
  vars: {
    installed: false,
    /** Address of a public repository to follow instead of the lab's own. */
    origin: '',
    branch: 'main',
  },
  requires: ['volumes'],
  use: ({ installed, origin, branch }, { requiredBy }) =>
    !installed && requiredBy.length === 0
      ? undefined
      : {
          images: ['gitops', 'flux/source-controller', 'flux/kustomize-controller', 'page'],
          manifests: ['gitops'],
          data: { url: origin || urlOf('lab'), branch },
          needs: { workers: 1, storage: true },
          next: () =>
            origin === ''
              ? `\`git clone -c protocol.ext.allow=always '${address}'\` for the repository that the cluster follows`
              : `push to ${origin}, and the cluster follows`,
        },
  checks,
})
