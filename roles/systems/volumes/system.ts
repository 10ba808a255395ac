import { defineSystem } from '../system.ts'
import { volumesFromClaims } from './checks.ts'

/** Folder of the NFS export for the volumes of the class `nfs`. */
const folder = 'volumes'

export default defineSystem({
  name: 'volumes',
  summary: 'Dynamic provisioning: folders on the disks of nodes, and on the NFS export.',
  vars: { installed: false },
  use({ installed }, { lab, requiredBy }) {
    if (!installed && requiredBy.length === 0) return undefined
    const nfs = lab.hostsOf('storage').length > 0
    return {
      images: ['volumes', 'toolbox'],
      manifests: ['volumes'],
      data: { nfs, folder },
      ...(nfs ? { storage: { shared: folder } } : {}),
    }
  },
  checks: () => [volumesFromClaims],
})
