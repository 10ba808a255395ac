#!/bin/sh
# Starts a second containerd with the configuration "$file", and fails unless it reads every key and loads each of
# "$plugins". `containerd config dump` is not enough: with many mistakes the daemon starts without its CRI plugin. The
# trial has its own data, sockets, network and processes.
# shellcheck disable=SC2016,SC2154
unshare --mount --net --pid --fork --kill-child --mount-proc sh -ec '
  for folder in /run /var/lib/containerd; do mkdir -p $folder; mount -t tmpfs trial $folder; done
  ip link set lo up
  echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind || :
  mkfifo /run/pipe
  timeout 120 containerd --config "$1" --log-level info >/run/pipe 2>&1 &
  sed "/containerd successfully booted/q" /run/pipe >/run/log
  grep -q "containerd successfully booted" /run/log || { tail -n 1 /run/log; exit 1; }
  { grep "Ignoring unknown key" /run/log || grep "failed to load plugin" /run/log | grep -m 1 -F .cri; } && exit 1
  for plugin in $2; do
    grep "loading plugin" /run/log | grep -qwF -- "$plugin" || { echo "The plugin $plugin is unknown or disabled."; exit 1; }
  done
' trial "$file" "$plugins"
