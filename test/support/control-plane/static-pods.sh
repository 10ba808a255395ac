#!/bin/sh
# Stands in for the kubelet: runs the command of each manifest as a process, until stdin closes.
# Usage: static-pods.sh FOLDER PROGRAM..., as process 1 of new mount and PID namespaces.
set -eu
cd "$1"
shift
mkdir etc work var run
mount -t overlay overlay -o lowerdir=/etc,upperdir=etc,workdir=work /etc
mount -t tmpfs tmpfs /usr/local/bin
for program; do
  touch "/usr/local/bin/${program##*/}"
  mount --bind "$program" "/usr/local/bin/${program##*/}"
done
ln -s /bin/true /usr/local/bin/systemctl
mount -t tmpfs tmpfs /run
mount --bind var /var
mkdir /var/tmp /var/lib

while sleep 0.5; do
  for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    manifest=/etc/kubernetes/manifests/$name.yaml
    if pid=$(pidof -s $name); then
      cmp -s $manifest run/$name || kill -9 "$pid" || :
    elif cp $manifest run/$name 2>/dev/null; then
      data=$(sed -n 's,^ *path: \(/var/lib/etcd.*\),\1,p' run/$name)
      sed -n "s,=/var/lib/etcd\$,=$data,; s/^ *- --/--/p" run/$name | xargs -d '\n' $name >>$name.log 2>&1 &
      until pidof -q $name || ! kill -0 $! 2>/dev/null; do sleep 0.1; done
    fi
  done
done &
echo started
cat >/dev/null
