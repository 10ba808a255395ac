#!/bin/sh
# Turns the disk image of local hosts into a box for vagrant-libvirt. Needs a mount namespace of its own.
#   build-box.sh DISK_IMAGE SCRATCH_FOLDER BOX [cloud] <APT_SOURCES
# With `cloud`, its disk is like a cloud image: it has cloud-init, but no Kubernetes, NFS server or user for Vagrant.
set -eu
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
cd "$2"
cp --sparse=always "$1" disk.ext4
mkdir -p root
mount -o loop,nobarrier disk.ext4 root
mount -t proc proc root/proc
cd root

cat >etc/apt/sources.list.d/debian.sources
cp /etc/resolv.conf etc/
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin usr/sbin/policy-rc.d
echo '/dev/vda / ext4 defaults,noatime 0 0' >etc/fstab
mkdir -p etc/initramfs-tools/conf.d usr/share/initramfs-tools/modules.d
printf '%s\n' MODULES=list COMPRESS=gzip COMPRESSLEVEL=1 RESUME=none >etc/initramfs-tools/conf.d/small
printf '%s\n' virtio_pci virtio_blk virtio_net crc32c_generic ext4 >usr/share/initramfs-tools/modules.d/virtio
# A role installs containerd. The other packages of a node stay, because they take minutes under emulation.
chroot . dpkg --force-hold --purge containerd.io
chroot . apt-get update
INITRD=No chroot . apt-get install -y -o Dpkg::Options::=--force-unsafe-io apparmor linux-image-amd64 systemd-timesyncd
if [ "${4:-}" = cloud ]; then
  INITRD=No chroot . apt-get install -y cloud-init netplan.io
  # The plan for the default box takes these for absent. A folder stands in for Debian's archive.
  chroot . dpkg --force-hold --purge kubeadm kubelet kubectl kubernetes-cni nfs-kernel-server
  mkdir var/local/archive
  chroot . env -C /var/local/archive apt-get download nfs-kernel-server
  env -C var/local/archive apt-ftparchive packages . >var/local/archive/Packages
  echo 'deb [trusted=yes] file:/var/local/archive ./' >etc/apt/sources.list.d/archive.list
fi
chroot . update-initramfs -c -k all
chroot . apt-get clean
# The machine does not reach Debian's archive.
rm -r usr/sbin/policy-rc.d etc/apt/sources.list.d/debian.sources var/lib/apt/lists/*

chroot . systemctl disable local-host-seed local-host-quirks systemd-timesyncd
printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n' >etc/systemd/network/eth0.network
# The dnsmasq of vagrant-libvirt's management network.
echo 'nameserver 192.168.121.1' >etc/resolv.conf
echo bookworm >etc/hostname
printf '127.0.0.1 localhost\n127.0.0.2 bookworm\n' >etc/hosts
cat >etc/systemd/system/host-key.service <<'end'
[Unit]
Before=ssh.service
ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key
[Service]
Type=oneshot
ExecStart=ssh-keygen -q -t ed25519 -N "" -f /etc/ssh/ssh_host_ed25519_key
end
chroot . systemctl add-wants ssh.service host-key.service

if [ "${4:-}" = cloud ]; then
  rm etc/systemd/network/eth0.network etc/systemd/system/ssh.service.wants/host-key.service
  # The machine reaches no archive, so it must not get sources.
  echo 'apt: { preserve_sources_list: true }' >etc/cloud/cloud.cfg.d/90-apt.cfg
else
  chroot . useradd --create-home --shell /bin/bash vagrant
  echo 'vagrant ALL=(ALL) NOPASSWD:ALL' >etc/sudoers.d/vagrant
  install -D -m 0600 "$(dpkg --listfiles vagrant | grep -m1 '/vagrant\.pub$')" home/vagrant/.ssh/authorized_keys
  chroot . chown -R vagrant: /home/vagrant
fi
touch etc/.updated var/.updated

cd ..
cp root/boot/vmlinuz-* vmlinuz
cp root/boot/initrd.img-* initrd.img
sync -f root
fstrim root
umount -R root
qemu-img convert -f raw -O qcow2 disk.ext4 box.img
echo '{ "provider": "libvirt", "format": "qcow2", "virtual_size": 16 }' >metadata.json
cat >Vagrantfile <<'ruby'
Vagrant.configure('2') do |config|
  config.vm.provider 'libvirt' do |libvirt|
    libvirt.kernel = File.join(__dir__, 'vmlinuz')
    libvirt.initrd = File.join(__dir__, 'initrd.img')
    libvirt.cmd_line = 'root=/dev/vda rw net.ifnames=0 console=ttyS0 quiet mitigations=off cryptomgr.notests'
  end
end
ruby
tar -cf "$3" metadata.json Vagrantfile vmlinuz initrd.img box.img
openssl sha256 -r "$3" | head -c 64 >"$3.sha256"
