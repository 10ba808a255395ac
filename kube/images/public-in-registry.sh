# shellcheck shell=sh
# Functions for the public images in the store of docker-registry, whose folder is $root. They write its files, because
# its API refuses an index unless it has the images of all platforms.
# shellcheck disable=SC2154 # The caller sets root.
store=$root/docker/registry/v2
partial=$root/public-image.partial
umask 022

# The registry must be able to push into the same folders.
make_folders() {
  setpriv --reuid "$(stat -c %u "$root")" --regid "$(stat -c %g "$root")" --keep-groups mkdir -p "$@"
}

blob_file() {
  echo "$store/blobs/sha256/${1%"${1#??}"}/$1/data"
}

has_hash() {
  [ -f "$1" ] && [ "$(sha256sum <"$1")" = "$2  -" ]
}

# Prints the size of the disk and its free bytes, and then those of these hashes that have no intact blob.
list_missing() {
  df --output=size,avail -B1 "$root" | tail -n 1
  for hash; do has_hash "$(blob_file "$hash")" "$hash" || echo "$hash"; done
}

keep_partial() {
  has_hash "$partial" "$1" || { echo "sha256:$1 arrived with other content" >&2; return 1; }
  sync "$partial"
  file=$(blob_file "$1")
  make_folders "${file%/*}"
  mv "$partial" "$file"
}

# Stores stdin as the blob of this hash.
receive() {
  trap 'rm -f "$partial"' EXIT
  cat >"$partial"
  keep_partial "$1"
}

# Makes the request that stdin configures, and prints the headers of the last response, and its body. The arguments are a
# CA to trust, and optionally the hash under which the body is stored instead.
request() {
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch" "$partial"' EXIT
  { cat /etc/ssl/certs/ca-certificates.crt; echo "$1"; } >"$scratch/ca"
  hash=${2-}
  status=$(curl --config - --silent --show-error --location --cacert "$scratch/ca" --connect-timeout 15 \
    --speed-limit 1 --speed-time 30 --dump-header "$scratch/headers" --output "$partial" --write-out '%{http_code}')
  echo "$status"
  awk '/^HTTP\// { text = "" } /: / { text = text $0 "\n" } END { print text }' "$scratch/headers" | tr -d '\r'
  if [ -z "$hash" ]; then
    [ ! -e "$partial" ] || cat "$partial"
  elif [ "$status" = 200 ]; then
    keep_partial "$hash"
  fi
}

# An image's record has its name and digest, and then this for each of its files.
describe_files() {
  TZ=UTC xargs stat -c '%n %s %y'
}

# Writes the links that stdin lists as PATH DIGEST, and last the record. The arguments are the record and its first line.
link_image() {
  cd "$store" || return
  files=$(while read -r link digest; do
    if ! grep -qsxF "$digest" "$link"; then make_folders "${link%/*}"; printf %s "$digest" >"$link"; fi
    file=$(blob_file "${digest#sha256:}")
    printf '%s\n' "$link" "${file#"$store/"}"
  done)
  { echo "$2"; echo "$files" | describe_files; } >"$1.new"
  mv "$1.new" "$1"
}

list_files() {
  tail -q -n +2 "$@" | cut -d ' ' -f 1
}

has_intact_blobs() {
  list_files "$1" | grep ^blobs/ | while read -r file; do
    has_hash "$file" "$(basename "${file%/*}")" || exit
  done
}

# Prints NAME DIGEST intact|damaged for each image. The blobs of the names in the arguments are read; for the others, sizes
# and times must do.
list_images() {
  [ -d "$store/repositories/public" ] || return 0
  cd "$store" || return
  find repositories/public -name record -type f | while read -r record; do
    read -r name digest <"$record" || continue
    state=intact
    [ "$(list_files "$record" | describe_files 2>&1)" = "$(tail -n +2 "$record")" ] || state=damaged
    case " $* " in *" $name "*) has_intact_blobs "$record" || state=damaged ;; esac
    echo "$name $digest $state"
  done
}

# Deletes these records, and the links that no other record has.
unlink_images() {
  cd "$store" || return
  rm -f "$@"
  kept=$(find repositories/public -name record -type f | while read -r record; do list_files "$record"; done)
  find repositories/public -name link -type f | grep -vxF "$kept" | xargs -r rm
  find repositories/public -type d -empty -delete
}
