#!/bin/sh
# Copies Node into the folder $1, with a shell and the tools that `kubectl exec` and `kubectl cp` need. All of them are
# in the base image, so the build needs no network.
set -eu
root=$1
mkdir -p "$root/usr/bin" "$root/usr/lib" "$root/etc"
ln -s usr/bin "$root/bin"
ln -s usr/lib "$root/lib"
ln -s usr/lib "$root/lib64"

copy_program() {
  program=$(readlink -f "$(which "$1")")
  install "$program" "$root/usr/bin/$1"
  ldd "$program" | grep -o '/[^ ]*' | xargs cp -L -t "$root/usr/lib"
}

for name in sh bash awk basename cat chmod cp cut date dd df diff dirname du echo env false find getent grep gzip head \
  hostname id ln ls mkdir mount mv printenv pwd rm rmdir sed seq sha256sum sleep sort stat sync tail tar tee test touch \
  tr true uname uniq wc whoami xargs; do
  copy_program "$name"
done
# Last, so that Node keeps its own version of a library that a tool loads too.
copy_program node
# conda-forge's copy has 20 MB of debugging symbols.
cp -L /usr/lib/*/libstdc++.so.6 "$root/usr/lib"
LD_LIBRARY_PATH=$root/usr/lib "$root/usr/bin/node" --eval ''

printf '%s\n' root:x:0:0::/:/bin/sh app:x:10001:10001::/:/bin/sh >"$root/etc/passwd"
printf '%s\n' root:x:0: app:x:10001: >"$root/etc/group"
install -D -m 0644 /usr/local/LICENSE "$root/usr/share/doc/node/LICENSE"
