import { isOnPath } from '../../../engine/inventory/called-as.mjs'
import { labKey } from '../../../engine/inventory/lab.ts'
import type { RoleView } from '../../../engine/play/roles/role.ts'
import { loopback } from '../../../engine/play/run/ports.ts'
import { defineSystem } from '../../../kube/systems/system.ts'
import { credentials, localFolder, noVariant, sharedFolder, type Variant, variantOf } from './variants.ts'

export default defineSystem({
  name: 'file-manager',
  summary: 'A distributed file manager: a broker, servers on the workers, and a client for people.',
  vars: {
    /** `none`, `basic`, `advanced1` or `advanced2`. */
    variant: noVariant,
  },
  dataFolders: [localFolder],
  use({ variant: name }, view) {
    const variant = variantOf(name)
    return (
      variant && {
        images: ['file-manager/broker', 'file-manager/server'],
        manifests: ['file-manager/shared', ...variant.folders],
        data: templateData(variant, view),
        credentials,
        ...(variant.storage && { storage: variant.storage }),
        needs: { workers: 1 },
        turnedOffBy: `file-manager: { variant: ${noVariant} }`,
        ...(variant.shared && {
          disturbs:
            'This deletes servers of the file manager, stops a worker, and restarts all workers: pods on them end.',
          shows: 'The demo deletes one of the file manager’s servers.',
        }),
        next(node) {
          const client = `${isOnPath() ? '' : 'npx '}clienteFileManager`
          return node === loopback
            ? `\`${client} --lab ${labKey(view.lab)} ${node}\` for the file manager`
            : `\`${client} ${node}\`, or any other node, for the file manager`
        },
      }
    )
  },
  // Loaded only when needed, because they import the client.
  request: async (run, node) => (await import('./checks/request.ts')).request(run, node),
  checks: async lab => (await import('./checks/index.ts')).checks(lab),
  disruptiveChecks: async lab => (await import('./checks/index.ts')).disruptiveChecks(lab),
  demo: async lab => (await import('./checks/index.ts')).demo(lab),
})

/** `node` is set if the servers keep their files on one node, which must then run them all. */
function templateData({ replicas, claim, storage, shared }: Variant, { lab }: RoleView) {
  const node = storage && 'firstWorker' in storage ? lab.hostsOf('workers')[0] : undefined
  return { replicas, claim, node, folder: localFolder, subPath: shared && sharedFolder }
}
