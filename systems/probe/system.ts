import type { Check } from '../../engine/play/checks.ts'
import { expectVolumeBound } from '../../kube/checks/cluster-reader.ts'
import { defineSystem } from '../../kube/systems/system.ts'
import { manifests } from '../../roles/manifests/role.ts'
import { nodePorts } from './node-port.ts'
import { probe, transfers } from './transfers.ts'

/** Like check S1-A6: the volume on the NFS export is bound to its claim. */
const volumeBound: Check = {
  id: 'S1-A6-probe',
  title: "The probe's volume is bound",
  look: run => expectVolumeBound(run, probe),
}

const transferChecks = [
  transfers(5, { bothWays: true }),
  // Larger than every buffer along the network path. One direction only, because it takes long on a small machine.
  transfers(100, { bothWays: false }),
]

/** Installed on every lab whose inventory does not remove it from the variables `folders` and `names`. */
export default defineSystem({
  name: 'probe',
  summary: 'Three small servers with a shared volume, with which `verify` tests the lab itself.',
  vars: {
    /** False closes the routes that read and write files without a login; `verify` then tests no transfers. */
    files: true,
  },
  use: ({ files }, view) =>
    view.varsOf(manifests).folders.includes(probe.folder) ? { needs: { storage: true }, data: { files } } : undefined,
  checks: ({ vars }) => [nodePorts, volumeBound, ...(vars.files ? transferChecks : [])],
})
