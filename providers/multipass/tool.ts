import type { Tool } from '../shared/call-tool.ts'

const daemonAdvice =
  'Check that its service runs and that you may use it: on Linux `snap services multipass` and the group that owns ' +
  '/var/snap/multipass/common/multipass_socket; on macOS and Windows start Multipass itself.'

/** Instances get their addresses from a DHCP server on this machine (canonical/multipass#2387). */
export const noAddressAdvice =
  'a firewall or VPN of this machine may block DHCP. On macOS, allow /usr/libexec/bootpd in System Settings > Network > ' +
  'Firewall > Options, and turn off "Block all incoming connections".'

export const multipass: Tool = {
  name: 'multipass',
  extraSearchPaths: ['/snap/bin', '/var/lib/snapd/snap/bin', '/usr/local/bin', '/opt/homebrew/bin'],
  minimum: { version: '1.11', for: 'its option --memory' },
  installAdvice:
    'Install a current one: `sudo snap install multipass` on Linux, `brew install --cask multipass` on macOS; or use ' +
    'another provider (--inventory local, vagrant, static).',
  timeoutAdvice:
    'The daemon hangs: restart it (`sudo snap restart multipass`, or quit and start Multipass), then run again.',
  errorAdvice: [
    { when: /socket access denied|cannot connect to the multipass socket|daemon/i, next: daemonAdvice },
    {
      when: /not authenticated/i,
      next: 'Run `multipass authenticate` with the passphrase that was set at its installation (`multipass set local.passphrase`), then run again.',
    },
    {
      when: /unable to find an image|remote ".*" is unknown or unreachable|cannot connect to the image servers/i,
      next: 'Check that `multipass find` lists the release and that this machine reaches the image servers. The inventory sets it in multipass: { release: ... }.',
    },
    {
      when: /below minimum for this image|not enough|insufficient|no space left/i,
      next:
        'Give the host more `disk`, or free up local disk space (`multipass delete --purge` instances that ' +
        'you no longer need).',
    },
    {
      when: /home directories outside of \/home|cannot perform operation|snap-confine/i,
      next: "The snap's confinement forbids it, not andamio: see `snap help` on home folders, or run as a user whose home is under /home.",
    },
    {
      when: /kvm|virtuali[sz]ation|hypervisor|hyper-v/i,
      next: 'This machine cannot run virtual machines as it is: enable virtualisation in its firmware, or use --inventory local, which needs none.',
    },
    {
      when: /timed out/i,
      next: `Run again: the next run continues with the instance. If \`multipass info\` shows no address for it, ${noAddressAdvice}`,
    },
  ],
}
