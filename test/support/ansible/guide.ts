/** The examples of docs/guides/from-ansible.md, as the files of a user's project. */
import { readFileSync } from 'node:fs'

export const guide = readFileSync(new URL('../../../docs/guides/from-ansible.md', import.meta.url), 'utf8')

const printed: Readonly<Record<string, string>> = Object.fromEntries(
  [...guide.matchAll(/^`([\w.]+)`:\n```\w*\n(.*?)^```/gms)].map(([, name, content]) => [name, content]),
)
const roleOfMesh = (name: string) =>
  printed['mesh.mjs']?.replace(/^await playbook.*/ms, `export default ${name}\n`) ?? ''

export const guideFiles: Readonly<Record<string, string>> = {
  ...printed,
  'roles/keys.mjs': roleOfMesh('keys'),
  'roles/mesh.mjs': roleOfMesh('mesh'),
}

/** The plays of mesh.mjs as the `roles:` of an inventory, for `up` and `drift`. */
export const meshRoles = ['./roles/keys.mjs', { role: './roles/mesh.mjs', after: 'keys' }]

/** For a kernel without WireGuard. Debian 12 names the program otherwise than wg-quick expects. */
export const installWireGuardGo = `apt-get install -qq --no-install-recommends wireguard-go
command -v wireguard-go || ln -s wireguard /usr/bin/wireguard-go`

/** Shell text that fails unless sshd answers at each address. */
export const reachAll = (addresses: readonly string[]): string =>
  addresses.map(address => `timeout 60 bash -c 'head -c 4 </dev/tcp/${address}/22' | grep SSH-`).join(' &&\n')
