#!/bin/sh
# Copies Node and its libraries into the folder $1. `sync` flushes a file system, for which Node has no call.
set -eu
root=$1
mkdir -p "$root/usr/bin" "$root/usr/lib"
ln -s usr/lib "$root/lib"
ln -s usr/lib "$root/lib64"
for name in node sync; do
  program=$(readlink -f "$(command -v "$name")")
  cp "$program" "$root/usr/bin/$name"
  ldd "$program" | grep -o '/[^ ]*' | xargs cp -L -t "$root/usr/lib"
done
install -D -m 0644 /usr/local/LICENSE "$root/usr/share/doc/node/LICENSE"
