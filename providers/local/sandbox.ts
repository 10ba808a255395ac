// Confines the kernel of a local host. With `seccomp=on`, a program in a guest can take over that process.
import { sh } from '../../engine/shell/sh.ts'

/** systemd's "Users, Groups, UIDs and GIDs" lists this range as unused. */
const firstUid = 0x70000000
/** A user namespace maps only 65,536 ids. */
const containerUids = { first: 10000, count: 50000 }

/** Each running host has a user of its own, so that it can neither signal nor inspect another process. */
export const uidOfHost = (pid: number): number => firstUid + pid

/** Room for the kernel's other files beside the guest's memory, which is a file too. */
const spareBytes = 2 ** 26

/**
 * Shell code that execs the kernel with the script's arguments, keeping its PID. It runs as root, in the host's
 * folder and in a mount namespace of its own. The kernel sees the machine's /usr, its own disk and seed, and a tmpfs. Its
 * one capability, for the raw socket of its network interface, is of use only inside the lab's network namespace.
 */
export const renderSandbox = (kernel: string, memoryBytes: number): string => sh`
PATH=/usr/sbin:/usr/bin:/sbin:/bin
uid=$((${firstUid} + $$))
chgrp $uid disk.img 2>/dev/null || uid=$((${containerUids.first} + $$ % ${containerUids.count}))
chgrp $uid disk.img seed.tar
chmod 0660 disk.img
chmod 0640 seed.tar
chmod a+rx ${kernel} 2>/dev/null || :

# Every machine has this folder, and it hides nothing that is needed below.
root=/sys
mount -t tmpfs -o ${`nosuid,mode=0755,size=${memoryBytes + spareBytes}`},uid=$uid guest $root
umask 022
mkdir $root/dev $root/proc
for folder in /usr /bin /lib /lib64; do
  if [ -L $folder ]; then cp -P $folder $root/
  elif [ -d $folder ]; then mkdir $root$folder; mount --rbind $folder $root$folder
  fi
done
share() { : >"$root/$2"; mount --bind "$1" "$root/$2"; }
for device in null random urandom; do share /dev/$device dev/$device; done
share ${kernel} linux
share disk.img disk.img
share seed.tar seed.tar
mount -t proc -o hidepid=invisible proc $root/proc 2>/dev/null || mount --rbind /proc $root/proc

caps=-all,+net_raw
exec chroot $root setpriv --reuid=$uid --regid=$uid --clear-groups --no-new-privs \
  --bounding-set=$caps --inh-caps=$caps --ambient-caps=$caps env -i PATH=/usr/bin:/bin HOME=/ TMPDIR=/ /linux "$@"
`
