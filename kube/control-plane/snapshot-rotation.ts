/**
 * Defines the shell function `keep_newest N SNAPSHOT...`, which needs `etcdctl`. Snapshots are files or folders whose
 * names sort by time. It deletes only those with the UID of this cluster's namespace kube-system, so that a cluster
 * which was initialized after a loss never displaces the snapshots of the lost one. If namespaces are encrypted, there is no
 * UID to find, and every snapshot matches.
 */
export const keepNewestScript: string = `keep_newest() (
  count=$1; shift
  any=$(etcdctl get '' --prefix --limit 1 --keys-only) && [ -n "$any" ] || exit 0
  namespace=$(etcdctl get /registry/namespaces/kube-system --write-out fields) || exit 0
  uid=$(printf '%s\\n' "$namespace" | grep -aoE '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' | head -n 1)
  for old in $(printf '%s\\n' "$@" | head -n "-$count"); do
    if LC_ALL=C grep -rqF -e "$uid" "$old"; then rm -r "$old"; fi
  done
)`
