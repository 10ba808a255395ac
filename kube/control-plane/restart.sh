# shellcheck shell=sh
# Replaces the static pods of a control plane, and puts the old ones back if a new one does not start.
#
# restart.ts defines runs_here, get, healthy and reclaim, writes the new manifests into $work/new, and calls
# replace_manifests. Each manifest is replaced by a rename, from outside the folder that the kubelet reads.
: "${manifests:?}" "${work:?}" "${components:?}" "${is_down:?}" "${start_seconds:?}" "${api_port_hex:?}" "${rolled_back:?}"

say() { echo "$*" >&2 || :; }

# The logs of a component, without those of the pods that it had before the change.
logs() {
  for file in /var/log/pods/kube-system_"$1"-*/"$1"/*.log; do
    if [ -e "$file" ]; then echo "$file"; fi
  done | grep -vFf "$work/$1.pods"
}

restarts() { { echo 0; logs "$1" | sed 's,.*/,,; s,.log,,'; } | sort -n | tail -n 1; }

# Saves the last errors of a component. The kubelet may remove a crashed container's log before the next has a line.
save_errors() {
  errors=' F ([Ee]rror|[EF][0-9]{4}|flag provided|."level":"(error|fatal)")'
  found=$(logs "$1" | xargs -r grep -shE "$errors" | cut -d' ' -f4- | uniq | tail -n 6)
  if [ -n "$found" ]; then printf '%s\n' "$found" >"$work/$1.errors"; fi
}

# Asks without a login, as the kubelet and HAProxy do. kubectl would prompt for a password; Kubernetes ignores it.
probe() {
  NO_PROXY='*' kubectl --kubeconfig /dev/null --server "$1" --username none --password none \
    --insecure-skip-tls-verify --request-timeout 10s get --raw "$2"
}

# A new manifest must also pass its own probe. Counts the refusals, which waiting does not end.
ready() {
  healthy "$1" || return 1
  [ -s "$work/$2/$1.probe" ] || return 0
  read -r server path <"$work/$2/$1.probe" || :
  answer=$(probe "$server" "$path" 2>&1) && return
  case $answer in *'logged in'* | *Forbidden* | *refused*) refusals=$((refusals + 1)) ;; esac
  return 1
}

is_old() { [ -s "$work/$1.pid" ] && [ "$(pidof -s "$1")" = "$(cat "$work/$1.pid")" ]; }

# An API server whose manifest was replaced closes its port, and then waits for its watches, which never end, until the
# kubelet kills it after 30 s. Other requests get 3 s here. Once its etcd has ended, it can complete no request, and the
# kubelet would wait 34 s for one before it starts the new etcd.
end_old_api_server() {
  is_old kube-apiserver || return 0
  if [ ! -s "$work/etcd.pid" ] || is_old etcd; then
    if grep -qsE ":$api_port_hex 0+:0000 0A" /proc/net/tcp6 /proc/net/tcp; then return; fi
    sleep 3
  fi
  if is_old kube-apiserver; then kill -9 "$(cat "$work/kube-apiserver.pid")" || :; fi
}

# A kubelet that has not reached the API since its start removes no pod, and so starts none in its place.
forget_old_pods() {
  replaced=$(for name in $group; do if [ -e "$work/$name.pid" ]; then echo "$name"; fi; done)
  [ -n "$replaced" ] || return 0
  systemctl stop kubelet
  for name in $replaced; do pidof "$name" | xargs -r kill -9 || :; done
  systemctl start kubelet
}

# Waits for a process other than the one before the change. A third restart means that it keeps crashing.
await() {
  runs_here "$1" || return 0
  say "[control-plane] waiting for $1"
  refusals=0 old=$(cat "$work/$1.pid" 2>/dev/null || :) end=$(($(date +%s) + start_seconds))
  # An API server has exited for as long as its etcd was away.
  most=3
  if [ "$1" = kube-apiserver ]; then most=$(($(restarts "$1") + 3)); fi
  until pid=$(pidof -s "$1") && [ "$pid" != "$old" ] && ready "$1" "$2"; do
    if [ "$refusals" -ge 3 ]; then refused="It runs, but refuses the kubelet's anonymous probe: $answer"; return 1; fi
    if [ -e "$work/$1.pid" ]; then
      count=$(restarts "$1")
      if [ "$count" -gt 0 ]; then save_errors "$1"; fi
      [ "$count" -lt "$most" ] || return 1
    fi
    [ "$(date +%s)" -lt "$end" ] || return 1
    end_old_api_server
    sleep 2
  done
}

# A controller manager without leader election outlives the API server. It would miss the heartbeats of the nodes, and
# mark them and their pods as not ready as soon as the API is back. Either folder has a manifest that starts it again.
controller=kube-controller-manager.yaml
stop_controller_manager() {
  if "$is_down" || ! grep -qse --leader-elect=false "$manifests/$controller"; then return; fi
  [ -e "$work/old/$controller" ] || return 0
  if [ -e "$work/$1/etcd.yaml" ] || [ -e "$work/$1/kube-apiserver.yaml" ]; then rm "$manifests/$controller"; fi
}

restore_controller_manager() {
  if [ -e "$work/old/$controller" ] && [ ! -e "$manifests/$controller" ]; then mv "$work/old/$controller" "$manifests/"; fi
}

# Installs the manifests of one folder, and sets $failed to a component that does not become healthy.
#
# etcd and the API server go first, because the others exit without them. They go together, unless the host is down: its
# etcd may then wait for a quorum for longer than an API server does.
roll() {
  failed='' from=$1
  stop_controller_manager "$from"
  if "$is_down"; then set -- etcd kube-apiserver; else set -- 'etcd kube-apiserver'; fi
  for group in "$@" 'kube-controller-manager kube-scheduler'; do
    for name in $group; do
      rm -f "$work/$name.pid"
      : >"$work/$name.pods"
      if [ -e "$work/$from/$name.yaml" ] && ! cmp -s "$work/$from/$name.yaml" "$manifests/$name.yaml"; then
        pidof -s "$name" >"$work/$name.pid" || :
        ls -d /var/log/pods/kube-system_"$name"-* >"$work/$name.pods" 2>/dev/null || :
        sync "$work/$from/$name.yaml"
        mv -f "$work/$from/$name.yaml" "$manifests/"
      fi
    done
    if "$is_down"; then forget_old_pods; fi
    for name in $group; do
      await "$name" "$from" || { failed=$name; return; }
      # An API server that cannot write may not start.
      if [ "$name" = etcd ] && runs_here etcd && ! get http://127.0.0.1:2381 /health; then reclaim >/dev/null 2>&1 || :; fi
    done
  done
}

etcd_image() { grep -so ' image: .*' "$1/etcd.yaml" || :; }

replace_manifests() {
  for name in $components; do
    if [ -e "$work/new/$name.yaml" ] && pidof -q "$name"; then cp "$manifests/$name.yaml" "$work/old/" || :; fi
  done
  trap restore_controller_manager EXIT
  trap 'exit 143' TERM
  refused=
  roll new
  if [ -z "$failed" ]; then rm -rf "$work"; return; fi

  broken=$failed
  save_errors "$broken"
  log=$(cat "$work/$broken.errors" 2>/dev/null || :)
  # An etcd that has started in a new version may have converted its data.
  if [ "$broken" != etcd ] && [ "$(etcd_image "$work/old")" != "$(etcd_image "$manifests")" ]; then
    rm -f "$work/old/etcd.yaml"
  fi
  if [ -e "$work/old/$broken.yaml" ]; then
    roll old
    if [ -z "$failed" ]; then say "$rolled_back"; else broken=$failed; fi
  fi
  say "${refused:-$log}"
  say "$broken does not start"
  exit 1
}
