/** A /dev/kvm in a mount namespace. It is the null device, so QEMU can open it, and fails at its first ioctl. */

/** A desktop's user is admitted by an ACL, and others by the group `kvm`. */
export type KvmAccess = 'an ACL' | 'a group' | 'nothing'

const kvmGroup = 60999

/** Returns the user's command prefix on a machine with the stand-in. */
export function withKvmStandIn(
  user: { readonly uid: number; readonly within: readonly string[] },
  access: KvmAccess,
): readonly string[] {
  const script = `mount -t tmpfs -o mode=0755 none /mnt
cp -a /dev/null /dev/random /dev/urandom /dev/fd /mnt
mkdir /mnt/net
mknod -m 0660 /mnt/kvm c 1 3
chgrp ${kvmGroup} /mnt/kvm
${access === 'an ACL' ? `setfacl -m user:${user.uid}:rw /mnt/kvm` : ''}
mount --move /mnt /dev
exec "$@"`
  const within = user.within.map(word =>
    access === 'a group' ? word.replace('--clear-groups', `--groups ${kvmGroup}`) : word,
  )
  return ['unshare', '--mount', 'sh', '-euc', script, 'sh', ...within, 'ANDAMIO_ACCELERATOR=kvm']
}
