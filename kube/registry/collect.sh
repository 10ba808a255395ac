# shellcheck shell=sh
# Functions that delete builds. Each reads lines of NAME TAG DIGEST, and can be repeated after an interruption.

# Deletes the tags that still have their digest, and their manifests unless another tag or an index names them.
unlink_builds() {
  while read -r name tag digest; do
    manifests=repositories/$name/_manifests
    if grep -qsxF "$digest" "$manifests/tags/$tag/current/link"; then rm -r "$manifests/tags/$tag"; fi
    [ -d "$manifests/revisions/sha256" ] || continue
    find "$manifests/revisions/sha256" -name link -printf '%h\n' | sed -E 's,.*/((..).*),blobs/sha256/\2/\1/data,' >"$list"
    find "$manifests" -path '*/tags/*' -name link >>"$list"
    # A file that cannot be read may name it too.
    xargs -r -a "$list" cat >"$references" || continue
    grep -qF "$digest" "$references" || rm -rf "$manifests/revisions/sha256/${digest#sha256:}"
  done
}

# The collector leaves each repository's links to the layers that it deletes.
unlink_missing_layers() {
  find repositories -type d -path '*/_layers/sha256/*' -prune | while read -r link; do
    hash=${link##*/}
    [ -e "blobs/sha256/${hash%"${hash#??}"}/$hash" ] || rm -r "$link"
  done
}

find_uploads() {
  find repositories -name _manifests -prune -o -path '*/_uploads/*' -prune "$@"
}

# On a full disk the registry cannot cancel an upload, and keeps its file open.
remove_uploads() {
  cd "$1/docker/registry/v2" || return
  [ -n "$(find_uploads -print)" ] || return 0
  trap 'systemctl start docker-registry' EXIT
  trap 'exit 1' HUP INT PIPE TERM
  systemctl stop docker-registry
  find_uploads -exec rm -r {} +
}

# The collector would delete layers under a push that completes meanwhile, so that listener stops. Pulls go on.
collect_registry() {
  cd "$1/docker/registry/v2" || return
  list=$(mktemp -p /run) references=$(mktemp -p /run)
  trap 'rm -f "$list" "$references"; systemctl start docker-registry' EXIT
  trap 'exit 1' HUP INT PIPE TERM
  systemctl stop docker-registry
  find_uploads -exec rm -r {} +
  # After a first push that failed, the collector would not find its folders.
  [ -d blobs ] || return 0
  unlink_builds
  docker-registry garbage-collect /etc/docker/registry/push.yml >/dev/null
  unlink_missing_layers
  find blobs -mindepth 2 -type d -empty -delete
}

# containerd has a pulled image under its tag, its digest and its id. All of them go, unless it has a further name.
collect_node() {
  images=$(ctr --namespace k8s.io images list)
  while read -r name tag digest; do
    printf '%s\n' "$images" | awk -v tagged="$1/$name:$tag" -v pinned="$1/$name@$digest" -v digest="$digest" '
      $3 != digest { next }
      $1 == tagged { print $1; next }
      $1 == pinned || $1 ~ /^sha256:/ { aliases = aliases $1 "\n"; next }
      { is_shared = 1 }
      END { if (!is_shared) printf "%s", aliases }'
  done | xargs -r ctr --namespace k8s.io images remove --sync >/dev/null
}
