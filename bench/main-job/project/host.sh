#!/bin/sh
# The part of bare.sh that runs on a host, as root, beside its folders of files/.
# Usage: host.sh storage | host.sh node PACKAGES IMAGES
set -eu
export DEBIAN_FRONTEND=noninteractive

# put FOLDER GROUP: installs the files of a folder below /, and fails if all were there already.
put() {
  status=1
  for file in $(cd "$1" && find . -type f); do
    if cmp -s "$1/$file" "/$file"; then continue; fi
    install -D -m "$(stat -c %a "$1/$file")" -g "$2" "$1/$file" "/$file" || exit
    status=0
  done
  return $status
}

has_packages() { [ "$(dpkg-query -Wf '${db:Status-Status}\n' "$@" 2>/dev/null | grep -cx installed)" = $# ]; }
install_packages() { apt-get -qq install -o Dpkg::Options::=--force-confold -o Dpkg::Use-Pty=0 "$@" >/dev/null; }

storage() {
  has_packages nfs-kernel-server docker-registry || install_packages nfs-kernel-server docker-registry
  install -d -o 10001 -g 10001 -m 0770 /mnt/nfs-share /mnt/nfs-share/FileManagerDir
  if put nfs root; then exportfs -ra; fi
  if put registry docker-registry; then systemctl restart docker-registry; fi
  systemctl start nfs-server docker-registry
}

# shellcheck disable=SC2086 # the arguments are lists of words
node() {
  is_edited=
  if put node root; then is_edited=yes; fi
  if ! has_packages $1 nfs-common; then
    apt-get -qq update -o Dir::Etc::sourcelist=sources.list.d/cluster.sources -o Dir::Etc::sourceparts=- -o APT::Get::List-Cleanup=0
    install_packages $1 nfs-common
    apt-mark hold $1
    systemctl --quiet enable kubelet
  fi
  if [ $is_edited ]; then systemctl restart systemd-modules-load systemd-sysctl containerd; fi
  systemctl start containerd
  if [ -e /etc/kubernetes/kubelet.conf ]; then return; fi
  for image in $2; do
    ctr --namespace k8s.io images pull --hosts-dir /etc/containerd/certs.d "$image" >/dev/null
  done
  if [ -d control-plane ]; then
    put control-plane root || :
    kubeadm init --config /etc/kubernetes/kubeadm.yaml
  fi
}

"$@"
