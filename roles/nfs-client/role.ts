import { defineRole } from '../../engine/play/roles/role.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'

export const nfsClient = defineRole({
  name: 'nfs-client',
  summary: 'Installs nfs-common, for shared volumes.',
  vars: {
    /** Also volumes of iSCSI targets. The lab has none. */
    iscsi: false,
  },
  resources: ({ iscsi }) => [
    // Without the mount helper, the kubelet only reports `bad option`.
    aptPackages(['nfs-common']),
    ...(iscsi ? [aptPackages(['open-iscsi'])] : []),
  ],
})
