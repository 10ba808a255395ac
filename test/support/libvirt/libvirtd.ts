/** A libvirtd for one test, in the namespaces that test/run.ts has made. Its machines end with them. */
import assert from 'node:assert'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { runLocalScript } from '../../../providers/local/command.ts'
import { labNames } from '../../../providers/local/names.ts'
import { type SecondUpstream, startSecondUpstream } from '../second-upstream/second-upstream.ts'

/** Redirects all writes to /etc and /var into `folder`, and configures libvirt for a machine without systemd or KVM. */
export async function configureLibvirt(folder: string): Promise<void> {
  assert(process.env.ANDAMIO_ISOLATED, 'This test needs namespaces of its own: start it with npm run e2e')
  const script = sh`
cd ${folder}
for name in etc var; do
  mkdir "$name" "$name.work"
  mount -t overlay -o "lowerdir=/$name,upperdir=$name,workdir=$name.work,volatile" none "/$name"
done
umount --lazy /sys
mount -t sysfs none /sys
[ ! -e /dev/kvm ] || mount --bind /dev/null /dev/kvm
mkdir -p /etc/libvirt /var/lib/libvirt /var/log/libvirt
mount -t tmpfs none /etc/libvirt
mount -t tmpfs none /var/lib/libvirt
id libvirt-qemu || useradd --system --user-group libvirt-qemu
printf '%s = "none"\n' auth_unix_ro auth_unix_rw >/etc/libvirt/libvirtd.conf
cat >/etc/libvirt/qemu.conf <<'end'
user = "root"
group = "root"
security_driver = "none"
remember_owner = 0
stdio_handler = "file"
cgroup_controllers = []
namespaces = []
end`
  await runLocalScript('configuring libvirt', script)
}

export const virsh = async (...words: readonly string[]): Promise<string> =>
  (await runLocalScript(`virsh ${words[0]}`, sh`virsh --quiet --connect qemu:///system ${words}`)).trim()

export async function startLibvirtd(): Promise<void> {
  await runLocalScript('starting libvirtd', 'libvirtd --daemon')
  await virsh('list')
}

/** Its machines keep running. */
export async function stopLibvirtd(): Promise<void> {
  await runLocalScript('stopping libvirtd', 'start-stop-daemon --stop --retry 60 --pidfile /run/libvirtd.pid')
}

/** Makes the stand-in for upstream the name server, and the only network beyond libvirt's NAT. */
export async function connectUpstream(lab: string, folder: string): Promise<SecondUpstream> {
  const { namespace } = labNames(lab)
  const addresses = ['192.168.200.2', '192.168.200.3'] as const
  const script = sh`
ip route delete default
ip netns add ${namespace}
ip link add upstream up type veth peer switch netns ${namespace}
ip address add 192.168.200.1/24 dev upstream
ip -n ${namespace} address add ${addresses[0]}/24 dev switch
ip -n ${namespace} link set switch up
rm -f /etc/resolv.conf
echo nameserver ${addresses[0]} >/etc/resolv.conf`
  await runLocalScript('connecting the stand-in for upstream', script)
  const upstream = await startSecondUpstream({
    lab,
    addresses,
    folder: join(folder, 'upstream'),
    cacheFolder: cacheFolder(),
  })
  await writeFile(join(folder, 'ca.crt'), upstream.ca)
  return upstream
}
