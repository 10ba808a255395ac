import { spawnSync } from 'node:child_process'
import { quote } from '../../../engine/shell/quote.ts'

/** Network and host key of a machine, as its hypervisor and its box set them. */
export interface Guest {
  readonly hostKey: string
  /** In the order in which the kernel numbers them. */
  readonly nics: readonly GuestNic[]
}

interface GuestNic {
  readonly name: string
  /** `10.0.2.15/24` */
  readonly address: string
  readonly gateway?: string
  /** Made by a program in the machine, such as a container bridge, without hardware behind it. */
  readonly virtual?: boolean
}

export const hostKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g root@box'
/**
 * VirtualBox gives the first NIC of each machine this address behind NAT (its manual, "Network Address Translation").
 */
export const nat: GuestNic = { name: 'eth0', address: '10.0.2.15/24', gateway: '10.0.2.2' }

/** A machine of VirtualBox with a private network, as most Vagrantfiles describe it. */
export const guestAt = (address: string): Guest => ({
  hostKey,
  nics: [nat, { name: 'eth1', address: `${address}/24` }],
})

/**
 * Output of a command in the machine, as `vagrant ssh -c` gives it: a login bash runs it (Vagrant 2.4,
 * `lib/vagrant/action/builtin/ssh_run.rb`). Shell, `ip` and `ls` are the real ones, in a network namespace that has the
 * machine's NICs. Needs root.
 */
export function runInGuest(
  { hostKey, nics }: Guest,
  command: string,
): { stdout: string; stderr: string; code: number } {
  const setUp = [
    'set -e',
    'mount -t tmpfs none /etc/ssh',
    `echo ${quote(hostKey)} > /etc/ssh/ssh_host_ed25519_key.pub`,
    'mount -t tmpfs none /sys/class/net',
    ...nics.flatMap(({ name, address, gateway, virtual }, i) => [
      `ip link add ${name} type veth peer name peer${i}`,
      `ip link set peer${i} up`,
      `ip addr add ${address} brd + dev ${name}`,
      `ip link set ${name} up`,
      `mkdir -p /sys/class/net/${name}${virtual ? '' : '/device'}`,
      ...(gateway === undefined ? [] : [`ip route add default via ${gateway} dev ${name}`]),
    ]),
    'exec bash -l -c "$1"',
  ]
  const args = ['--net', '--mount', 'sh', '-c', setUp.join('\n'), 'sh', command]
  // Without the profile of the user who runs the test.
  const env = { PATH: process.env.PATH, HOME: '/nonexistent' }
  const { stdout, stderr, status, error } = spawnSync('unshare', args, { encoding: 'utf8', timeout: 30_000, env })
  if (error) throw error
  return { stdout, stderr, code: status ?? 1 }
}
