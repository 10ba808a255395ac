#!/bin/bash
# Closes an entry of the build cache after its use, and opens it for the next. Nothing else may use it meanwhile.
#
#   cache-entry.sh close|open ENTRY [foreign]
#
# ENTRY/data is the content. A closed entry has ENTRY/seal, with "BYTES FILES CHECKSUM". `open` fails unless the content
# still matches it.
#
# `foreign` content belongs to the user's subordinate ids, and this script to RootlessKit's root. While it is closed,
# others may write to it, so that the user's `rm -r` neither fails nor asks. Only the user can enter ENTRY. Changing the
# owner instead would drop setuid bits and file capabilities.
set -euo pipefail
export LC_ALL=C
action=$1 foreign=${3:-}
cd "$2"

list() { find data -printf '%k %y %s %T@ %p\0' "$@"; }

# A file's blocks change when it is written back, and a folder's size after fsck.
checksum() { sed -zE 's/^[0-9]+ (d [0-9]+)?//' | sort -z | cksum | tr ' ' -; }

change_modes() { xargs -0r -a "modes/$1" chmod "$2" --; }

if [ "$action" = open ]; then
  read -r _ _ sealed <seal
  rm seal
  [ "$({ list; cat modes/*; } | checksum)" = "$sealed" ]
  if [ "$foreign" ]; then
    for bit in r w x; do change_modes $bit o-$bit; done
    change_modes t +t
  fi
else
  mkdir -p modes
  list ! -type l \( ! -perm -o=w -fprint0 modes/w , -type d \
    \( ! -perm -o=r -fprint0 modes/r , ! -perm -o=x -fprint0 modes/x , -perm -1000 -fprint0 modes/t \) \) >files
  if [ "$foreign" ]; then
    for bit in r w x; do change_modes $bit o+$bit; done
    change_modes t a-t
  fi
  size=$(cut -zd ' ' -f 1 files | tr '\0' '\n' | awk '{ sum += $1 } END { printf "%.0f %d", sum * 1024, NR }')
  echo "$size $(cat files modes/* | checksum)" >seal
  rm files
fi
