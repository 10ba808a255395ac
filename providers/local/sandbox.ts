// Confines the process of a local host. A guest can take over User Mode Linux by design, and QEMU through a bug.
import { raw, sh } from '../../engine/shell/sh.ts'

/** systemd's "Users, Groups, UIDs and GIDs" lists this range as unused. */
const firstUid = 0x70000000
/** A user namespace maps only 65,536 ids. */
const containerUids = { first: 10000, count: 50000 }

/** Each running host has a user of its own, so that it can neither signal nor inspect another process. */
export const uidOfHost = (pid: number): number => firstUid + pid

/** Room for the kernel's other files beside the guest's memory, which is a file too. */
const spareBytes = 2 ** 26

/** A program, and all that it gets besides the machine's /usr, the host's disk and seed, and a tmpfs. */
export interface ConfinedProgram {
  readonly command: readonly string[]
  /** Paths on this machine, by their names in the sandbox. */
  readonly files?: Readonly<Record<string, string>>
  /** The guest's memory, if the program keeps it in a file. */
  readonly memoryFileBytes?: number
  /** As setpriv(1) names them. */
  readonly capabilities?: readonly string[]
  /** Paths below /dev. */
  readonly devices?: readonly string[]
  /**
   * For a program that opens its devices as the operator, whom /dev/kvm admits by an ACL or a group, and then changes
   * its user itself: the option for that, to which `UID:GID` is appended.
   */
  readonly userOption?: string
}

/**
 * Shell code that execs the program as a user of its own, keeping its PID. It runs as root, in the host's folder and in
 * a mount namespace of its own.
 */
export function renderSandbox(program: ConfinedProgram): string {
  const { files = {}, devices = [], memoryFileBytes = 0 } = program
  const shareFile = ([name, path]: [string, string]) => sh`chmod a+rX ${path} 2>/dev/null || :; share ${path} ${name}`
  return sh`
PATH=/usr/sbin:/usr/bin:/sbin:/bin
uid=$((${firstUid} + $$))
chgrp $uid disk.img 2>/dev/null || uid=$((${containerUids.first} + $$ % ${containerUids.count}))
chgrp $uid disk.img seed.tar
chmod 0660 disk.img
chmod 0640 seed.tar

# Every machine has this folder, and it hides nothing that is needed below.
root=/sys
mount -t tmpfs -o ${`nosuid,mode=0755,size=${memoryFileBytes + spareBytes}`},uid=$uid guest $root
umask 022
mkdir $root/dev $root/dev/net $root/proc
for folder in /usr /bin /lib /lib64; do
  if [ -L $folder ]; then cp -P $folder $root/
  elif [ -d $folder ]; then mkdir $root$folder; mount --rbind $folder $root$folder
  fi
done
share() { : >"$root/$2"; mount --bind "$1" "$root/$2"; }
for device in ${['null', 'random', 'urandom', ...devices]}; do share /dev/$device dev/$device; done
${raw(Object.entries(files).map(shareFile).join('\n'))}
share disk.img disk.img
share seed.tar seed.tar
mount -t proc -o hidepid=invisible proc $root/proc 2>/dev/null || mount --rbind /proc $root/proc

exec chroot $root ${raw(renderCommand(program))}
`
}

function renderCommand({ command, capabilities = [], userOption }: ConfinedProgram): string {
  const program = ['env', '-i', 'PATH=/usr/bin:/bin', 'HOME=/', 'TMPDIR=/', ...command]
  // The change of user takes these two capabilities away.
  if (userOption)
    return sh`setpriv --no-new-privs --bounding-set=-all,+setuid,+setgid --inh-caps=-all ${program} ${raw(userOption)}$uid:$uid`
  const caps = ['-all', ...capabilities].join(',+')
  const limits = ['--no-new-privs', `--bounding-set=${caps}`, `--inh-caps=${caps}`, `--ambient-caps=${caps}`]
  return sh`setpriv --reuid=$uid --regid=$uid --clear-groups ${limits} ${program}`
}
