#!/bin/sh
# Has containerd unpack images, and writes the debugfs commands that put its state on a disk: see unpacked-images.ts.
# Usage: unpack-images.sh SCRATCH OUT SET...
# SCRATCH has containerd's package in `package`, and an OCI layout for each set. A set includes those before it.
set -eu
scratch=$1
out=$2
shift 2

# In memory, because overlayfs does not work on every file system.
mkdir -p "$scratch/memory" "$out/files"
mount -t tmpfs -o mode=0755 none "$scratch/memory"
cd "$scratch/memory"
PATH=$scratch/package/usr/bin:$PATH
# The path of a socket is limited to 107 characters.
socket=/proc/self/cwd/socket
# Leaves out the plugins that would read or write outside this folder.
cat >config.toml <<END
version = 3
imports = []
disabled_plugins = ['io.containerd.cri.v1.images', 'io.containerd.cri.v1.runtime', 'io.containerd.grpc.v1.cri',
  'io.containerd.internal.v1.opt', 'io.containerd.nri.v1.nri', 'io.containerd.shim.v1.manager']
END

import_images() {
  tar -C "$scratch/$1" --dereference -cf - . |
    TMPDIR=$PWD XDG_RUNTIME_DIR=$PWD ctr --address $socket --namespace k8s.io images import --local -
}

list_commands() {
  find containerd -printf '%y\t%04m\t%h\t%f\t%l\n' | while IFS='	' read -r type mode folder name target; do
    echo "cd \"/var/lib/$folder\""
    case $type in
    d) printf 'mkdir "%s"\nsif "%s" mode 04%s\n' "$name" "$name" "$mode" ;;
    l) printf 'symlink "%s" "%s"\n' "$name" "$target" ;;
    f)
      hash=$(sha256sum <"$folder/$name" | cut -c -16)
      [ -e "$out/files/$hash" ] || cat "$folder/$name" >"$out/files/$hash"
      printf 'write files/%s "%s"\nsif "%s" mode 010%s\n' "$hash" "$name" "$name" "$mode"
      ;;
    *) echo "$folder/$name is of type $type" >&2 && exit 1 ;;
    esac
  done
}

for set in "$@"; do
  setpriv --pdeathsig KILL containerd --config config.toml --root "$PWD/containerd" --state "$PWD/state" \
    --address $socket --log-level error &
  until [ -S socket ]; do
    kill -0 $!
    sleep 0.1
  done
  import_images "$set"
  kill $!
  wait $!
  # The folder has the id of this containerd, which hosts must not share.
  rm -rf socket containerd/io.containerd.grpc.v1.introspection
  list_commands >"$out/$set.debugfs"
done
