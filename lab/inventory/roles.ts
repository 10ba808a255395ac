import { labKey } from '../../engine/inventory/lab.ts'
import { defineRole } from '../../engine/play/roles/role.ts'
import { clientAccess, clientFileAbsent } from '../../roles/clients/role.ts'
import system from '../../systems/file-manager/system.ts'
import { credentials, variantOf } from '../../systems/file-manager/variants.ts'

export { addons } from '../../roles/addons/role.ts'
export { apiProxy } from '../../roles/api-proxy/role.ts'
export { base } from '../../roles/base/role.ts'
export { clients } from '../../roles/clients/role.ts'
export { containerd } from '../../roles/containerd/role.ts'
export { controlPlane } from '../../roles/control-plane/role.ts'
export { etcdSnapshotStore, etcdSnapshots } from '../../roles/etcd-snapshots/role.ts'
export { flannel } from '../../roles/flannel/role.ts'
export { images } from '../../roles/images/role.ts'
export { kubelet } from '../../roles/kubelet/role.ts'
export { kubernetes } from '../../roles/kubernetes/role.ts'
export { loadBalancer } from '../../roles/load-balancer/role.ts'
export { localStorage } from '../../roles/local-storage/role.ts'
export { manifests } from '../../roles/manifests/role.ts'
export { nameServer } from '../../roles/name-server/role.ts'
export { nfsClient } from '../../roles/nfs-client/role.ts'
export { nfsServer, nfsServerNarrowed } from '../../roles/nfs-server/role.ts'
export { nodeImages } from '../../roles/node-images/role.ts'
export { registry } from '../../roles/registry/role.ts'
export { serviceNetwork } from '../../roles/service-network/role.ts'
export { worker } from '../../roles/worker/role.ts'

/** For users' own playbooks: the role `clients` does this for every system of the lab. */
export const fileManager = defineRole({
  name: system.name,
  summary: 'Writes the credentials of the file manager, if the lab has one, for clients on this machine.',
  vars: system.vars,
  resources: ({ variant }, view) => [
    variantOf(variant) ? clientAccess(view, system.name, credentials) : clientFileAbsent(labKey(view.lab), system.name),
  ],
})
