#!/bin/sh
# Runs one host of native-host.ts until stdin closes, then removes it. So it also ends with a test that is killed.
# Usage: native-host.sh ID ROOT FOLDER BRIDGE ADDRESS [OPTION OF SYSTEMD-NSPAWN...], in a mount namespace of its own.
set -eu
id=$1 root=$2 folder=$3 bridge=$4 address=$5
shift 5

# Each systemd needs a cgroup of its own: a child of ours, in the hierarchies that systemd uses.
cgroups=$(findmnt -nf -t cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/$id
if [ -d /sys/fs/cgroup/systemd ]; then
  cgroups="$cgroups /sys/fs/cgroup/systemd$(sed -n 's/^.*:name=systemd://p' /proc/self/cgroup)/$id"
fi

remove() {
  set +e
  unified=${cgroups%% *}
  echo 1 >"$unified/cgroup.kill"
  while grep -q 'populated 1' "$unified/cgroup.events"; do sleep 0.1; done
  for cgroup in $cgroups; do find "$cgroup" -depth -type d -delete; done
  ip link delete "$id"
  umount -l "$folder/root"
  rm -rf --one-file-system "$folder"
}
trap remove EXIT

mount -t tmpfs tmpfs /run
mkdir "$folder/work" "$folder/root"
mount -t overlay overlay -o "lowerdir=$root,upperdir=$folder/upper,workdir=$folder/work,redirect_dir=on" "$folder/root"

ip netns add "$id"
ip link add "$id" type veth peer name eth0 netns "$id"
ip link set "$id" master "$bridge" up
ip -n "$id" address add "$address/24" dev eth0
ip -n "$id" link set eth0 up

# Of the kernel's settings, only those of the host's network namespace are writable.
export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_NSPAWN_TMPFS_TMP=0
for cgroup in $cgroups; do mkdir "$cgroup"; done
(
  # systemd-nspawn ends with 133 when the host reboots.
  status=133 boot=0
  while [ $status = 133 ]; do
    status=0 boot=$((boot + 1))
    for cgroup in $cgroups; do
      mkdir "$cgroup/$boot"
      echo 0 >"$cgroup/$boot/cgroup.procs"
    done
    systemd-nspawn --boot --quiet --keep-unit \
      --register=no --console=read-only --link-journal=no --resolv-conf=off --timezone=off --machine="$id" \
      --directory="$folder/root" --capability=CAP_NET_ADMIN --network-namespace-path="/run/netns/$id" "$@" || status=$?
  done
) </dev/null &
cat >/dev/null
