import { defineRole, type RoleView } from '../../engine/play/roles/role.ts'
import { aptPackages } from '../../engine/resources/apt-packages.ts'
import { mergeOptions } from './options.ts'

export const nfsClient = defineRole({
  name: 'nfs-client',
  summary: 'Installs nfs-common, for shared volumes.',
  vars: {
    /** Also volumes of iSCSI targets. The lab has none. */
    iscsi: false,
    /** Options of nfs(5) for the lab's volumes, merged over `nfsvers=4.1`, `hard` and `noatime`. */
    mountOptions: [] as readonly string[],
  },
  resources({ iscsi, mountOptions }) {
    checkMountOptions(mountOptions)
    return [
      // Without the mount helper, the kubelet only reports `bad option`.
      aptPackages(['nfs-common']),
      ...(iscsi ? [aptPackages(['open-iscsi'])] : []),
    ]
  },
})

/** Kubernetes passes them on unchecked, and a pod with a wrong one never starts. */
const knownOption = new RegExp(
  `^(${`
    (no)?(ac|acl|atime|diratime|relatime|strictatime|cto|lock|rdirplus|resvport|sharecache|fsc|softreval|migration)
    (no)?(dev|exec|suid|intr) hard soft softerr ro rw sync async tcp
    (nfs)?vers=(3|4|4\\.[012]) proto=tcp sec=sys lookupcache=(all|none|pos|positive)
    local_lock=(all|flock|posix|none) write=(lazy|eager|wait)
    (timeo|retrans|retry|rsize|wsize|nconnect|max_connect|actimeo|ac(reg|dir)(min|max)|port|mountport)=\\d+`
    .trim()
    .replace(/\s+/g, '|')})$`,
)

function checkMountOptions(options: readonly string[]): void {
  const unknown = options.find(option => !knownOption.test(option))
  if (unknown !== undefined)
    throw new TypeError(`mountOptions has ${JSON.stringify(unknown)}: give one option of nfs(5) in each item`)
}

const settingOf = (option: string): string =>
  option
    .replace(/=.*|^no/g, '')
    .replace(/^(soft|softerr)$/, 'hard')
    .replace(/^(rel|strict)atime$/, 'atime')
    .replace(/^nfsvers$/, 'vers')

/** For the templates of manifests: the mount options of a volume with these further ones, as a YAML list. */
export function mountOptionsOf({ lab }: RoleView): (...own: readonly string[]) => string {
  const [node] = [...lab.hostsOf('workers'), ...lab.hostsOf('cluster')]
  const given = node === undefined ? [] : lab.varsOf(node, nfsClient).mountOptions
  return (...own) => `[${mergeOptions(['nfsvers=4.1', 'hard', 'noatime', ...own], given, settingOf).join(', ')}]`
}
