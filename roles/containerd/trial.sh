#!/bin/sh
# Starts a second containerd with the configuration "$file". `containerd config dump` is not enough: with many mistakes
# the daemon starts without its CRI plugin. The trial has its own data, sockets, network and processes.
# shellcheck disable=SC2016,SC2154
unshare --mount --net --pid --fork --kill-child --mount-proc sh -ec '
  for folder in /run /var/lib/containerd; do mkdir -p $folder; mount -t tmpfs trial $folder; done
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind || :
  mkfifo /run/log
  timeout 120 containerd --config "$1" --log-level info >/run/log 2>&1 &
  problems= has_cri= last=
  while read -r line; do
    last=$line
    case $line in
      *"Ignoring unknown key"* | *"failed to load plugin"*io.containerd.*.cri*) echo "${line#time=* }"; problems=yes ;;
      *"loading plugin"*io.containerd.grpc.v1.cri*) has_cri=yes ;;
      *"containerd successfully booted"*)
        [ -n "$has_cri" ] || { echo "The CRI plugin is disabled, and the kubelet needs it."; exit 1; }
        [ -z "$problems" ]; exit ;;
    esac
  done </run/log
  echo "$last"; exit 1
' trial "$file"
