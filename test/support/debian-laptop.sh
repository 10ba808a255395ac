#!/bin/sh
# Runs the Debian system in the folder $1 as a laptop: with its own processes and network, and this machine's Node, Go and micromamba.
# Prints the process id for `nsenter --all --target`. Killing that process ends everything in it.
set -eu
root=$1

if [ $$ != 1 ]; then
  unshare --mount --net --uts --ipc --pid --fork "$0" "$root" >"$root.log" 2>&1 &
  parent=$!
  until pid=$(pgrep --parent "$parent" --exact tail); do kill -0 "$parent"; sleep 0.1; done
  # slirp4netns ends when its input closes, and writes a byte once the link is up.
  { tail --pid "$pid" -f /dev/null |
    slirp4netns --configure --disable-host-loopback --cidr 192.168.77.0/24 --exit-fd 0 --ready-fd 3 "$pid" wlan0 3>&1 >/dev/null &
  } 2>/dev/null | head -c 1 >/dev/null
  echo "$pid"
  exit
fi

mount --bind "$root" "$root"
cd "$root"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --rbind /sys/fs/cgroup sys/fs/cgroup
mount --rbind /dev dev
for folder in run dev/net dev/shm; do mount -t tmpfs tmpfs $folder; done
mknod -m 0666 dev/net/tun c 10 200
mkdir -p run/lock usr/local/go
mount --bind -o ro "$(go env GOROOT)" usr/local/go
ln -sf ../go/bin/go usr/local/bin/
cp "$(command -v node)" "$(command -v micromamba)" usr/local/bin/
cp -rT "$(dirname "$(realpath "$(command -v npm)")")/.." usr/local/lib/npm
for program in npm npx; do ln -sf ../lib/npm/bin/$program-cli.js usr/local/bin/$program; done
echo 'nameserver 192.168.77.3' >etc/resolv.conf
hostname laptop
printf '127.0.0.1 localhost\n127.0.1.1 laptop\n' >etc/hosts

# A process in a chroot cannot create a user namespace.
pivot_root . mnt
umount --lazy /mnt
# The first process collects the exit status of daemons, which happens by itself while SIGCHLD is ignored.
exec env --ignore-signal=CHLD tail -f /dev/null
