# shellcheck shell=sh
# Functions that keep a copy of a folder in use. They run on its host, in that folder, with $work set to a private one.
: "${work:?}"
export LC_ALL=C

# Runs a command, and ignores its complaints about files that have gone or changed meanwhile: the next listing
# shows those.
unless_changed() {
  "$@" 2>"$work/errors" && return
  [ -s "$work/errors" ] || return
  ! grep -vE -e 'No such file or directory|Not a directory|Exiting with failure status' \
    -e 'changed as we read it|replaced while being copied|File removed before' "$work/errors" >&2
}

# Writes one record for each entry: TYPE INODE CTIME SIZE PATH. It walks the folder once, because pods may be paused.
# An NFS client with a write delegation may change a file without changing its ctime. Opening the file ends that.
list_entries() {
  format='%y %i %C@ %s %p\0'
  # A container does not see the delegations of its NFS server.
  if [ -e "${container:-}" ]; then find . -type f -exec head -qc 0 {} + 2>/dev/null || :; fi
  sed -n 's/.* DELEG .* WRITE .*:[0-9a-f]*:\([0-9]*\) .*/^f \1 /p' "${locks:-/proc/locks}" >"$work/delegated"
  unless_changed find . -printf "$format" >"$work/unsorted"
  if [ -s "$work/delegated" ]; then
    grep -zf "$work/delegated" "$work/unsorted" | cut -zd ' ' -f 5- >"$work/recalled"
    grep -zvf "$work/delegated" "$work/unsorted" >"$work/others"
    xargs -0r -a "$work/recalled" head -qc 0 2>/dev/null || :
    # shellcheck disable=SC2016
    unless_changed xargs -0r -a "$work/recalled" sh -c 'find "$@" -maxdepth 0 -printf "$0"' "$format" >>"$work/others"
    mv "$work/others" "$work/unsorted"
  fi
  sort -z "$work/unsorted" >"$work/$1"
}

# Filters for these records, and for shorter ones: TYPE PATH.
shorten() { cut -zd ' ' -f 1,5- | sort -z; }
paths() { cut -zd ' ' -f 2-; }

list_copy() { (cd "$work/copy" && find . -printf '%y %p\0') | sort -z >"$work/copied"; }

# Makes $work/copy equal to the folder. It copies only what has changed since the last call. Give `last` if no call follows.
refresh_copy() {
  mkdir -p "$work/copy"
  touch "$work/old"
  list_entries new
  # A write to a mapped page changes the file's ctime only if the page is clean.
  [ "${1:-}" = last ] || sync -f .
  shorten <"$work/new" >"$work/wanted"
  comm -z13 "$work/old" "$work/new" | shorten >"$work/changed"
  [ -e "$work/copied" ] || list_copy
  # Only paths that find has seen in the copy, so that none leads through a link.
  { comm -z23 "$work/copied" "$work/wanted"; comm -z12 "$work/copied" "$work/changed" | sed -z '/^d /d'; } | paths |
    (cd "$work/copy" && xargs -0r rm -rf --)
  comm -z13 "$work/copied" "$work/wanted" | sort -zu - "$work/changed" >"$work/due"
  sed -z '/^d /d' "$work/due" | paths >"$work/files"
  unless_changed xargs -0r -s 1000000 -a "$work/files" cp -a --reflink=auto --parents -t "$work/copy" --
  # Folders come last, for their times, and because an empty one has no file that creates it.
  sed -zn '/^d /p' "$work/due" | paths >"$work/folders"
  if [ -s "$work/folders" ]; then
    set -- --numeric-owner --acls --xattrs --xattrs-include='*' --file "$work/folders.tar"
    unless_changed tar --create --format posix "$@" --no-recursion --null --files-from "$work/folders"
    tar --extract "$@" --directory "$work/copy"
  fi
  mv "$work/new" "$work/old"
  rm "$work/copied"
}

# Prints the paths that have changed since the last refresh began, one in a line.
list_changes() {
  list_entries new
  ! cmp -s "$work/old" "$work/new" || return 0
  { comm -z23 "$work/old" "$work/new"; comm -z13 "$work/old" "$work/new"; } | shorten | paths | sort -zu |
    tr '\n\0' '?\n'
}
