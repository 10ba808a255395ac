#!/bin/sh
# The first process of a QEMU host, run by BusyBox. It gives the devices the names that they have in User Mode Linux, so
# that one disk boots on both.
set -eu
trap 'poweroff -f' EXIT

busybox mount -t proc proc /proc
busybox --install -s /bin
mount -t devtmpfs dev /dev
for driver in /drivers/*; do insmod "$driver"; done
ln -s vda /dev/ubda
ln -s vdb /dev/ubdb
ip link set eth0 name vec0

if grep -qw andamio.trial /proc/cmdline; then
  tar -tf /dev/vdc >/dev/null
  echo 'andamio: the trial boot has passed'
  exit
fi

mount -t ext4 /dev/vda /root
# Written last, so that a power cut cannot leave half of the modules.
installed=/root/usr/lib/modules/$(uname -r)/.installed
if ! [ -e "$installed" ]; then
  tar -xf /dev/vdc -C /root
  sync
  : >"$installed"
fi

mount --move /dev /root/dev
mount --move /proc /root/proc
exec switch_root /root /sbin/init
