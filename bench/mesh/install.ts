/** The WireGuard mesh of docs/guides/from-ansible.md, in a user's project with andamio as an installed package. */
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { writeFiles } from '../../engine/testing/files.ts'
import { guideFiles, installWireGuardGo, meshRoles, reachAll } from '../../test/support/ansible/guide.ts'
import type { NativeHosts } from '../../test/support/native-host.ts'
import { project as checkout } from '../../test/support/run-playbook.ts'
import { noDifferences } from '../peers/render/shell.ts'
import { installPackage } from '../roles/install.ts'

const addressOf = (index: number): string => `10.9.0.${index + 1}`

/** Reads the state that any tool must read, but compares nothing, so its time is a lower bound. */
const probeScript = `set -e
{ dpkg-query -W wireguard-tools; wg pubkey </etc/wireguard/key; sha256sum /etc/wireguard/wg0.conf
  systemctl show -p ActiveState,UnitFileState wg-quick@wg0; } >/dev/null
echo '${noDifferences}'\n`

/** Writes `project/` with its `lab.yaml` into `folder`, and the equivalent files for Ansible and bare `ssh`. */
export async function installMesh(folder: string, { hosts, sshConfig }: NativeHosts): Promise<void> {
  const project = join(folder, 'project')
  const members = hosts.map(({ name }, index) => ({ name, mesh: { address: addressOf(index) } }))
  const inventory = {
    lab: 'mesh',
    provider: 'static',
    static: { sshConfig },
    hosts: Object.fromEntries(members.map(({ name, mesh }) => [name, { vars: { mesh } }])),
    roles: meshRoles,
  }
  writeFiles(project, { ...guideFiles, 'lab.yaml': stringify(inventory) })
  writeFiles(folder, {
    'limit/look': probeScript,
    ...Object.fromEntries(members.map(({ name, mesh }) => [`ansible/host_vars/${name}.yaml`, stringify(mesh)])),
  })
  for (const name of ['work.yaml', 'wg0.conf.j2'])
    await cp(new URL(name, import.meta.url), join(folder, 'ansible', name))
  await Promise.all([installPackage(project, checkout), ...hosts.map(host => host.sh(installWireGuardGo))])
}

/** A script that fails unless its host reaches all hosts through the mesh. */
export const verifyMeshScript = (hosts: number): string =>
  reachAll(Array.from({ length: hosts }, (_, index) => addressOf(index)))
