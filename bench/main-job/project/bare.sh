#!/bin/bash
# The floor for blank hosts: the work of site.yaml over OpenSSH, with as few commands as it takes. ../project.ts writes the settings.
# shellcheck disable=SC2154 # settings.sh has the variables
set -euo pipefail
# shellcheck source=/dev/null
. ./settings.sh

on() { ssh -F ssh_config "$@"; }
kubectl() { on cp sudo -n kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }
report() { echo "$SECONDS s: $1"; }

# configure HOST ARGUMENTS FOLDER...: runs host.sh on a host, with these folders of files/.
configure() {
  tar -c host.sh -C files "${@:3}" |
    on "$1" "work=\$(mktemp -d) && trap 'rm -r \$work' EXIT && cd \$work && tar -xp && sudo -n sh host.sh $2"
  report "$1 is configured"
}

store() {
  configure nfs storage nfs registry
  sh push.sh "$registry" "${images[@]}"
}

join() {
  on "$1" test -e /etc/kubernetes/kubelet.conf ||
    on "$1" sudo -n "$(on cp sudo -n kubeadm token create --ttl 15m --print-join-command)"
}

serve() {
  for _ in {1..60}; do
    if node "$client" --lab "$lab" "$1" lls; then return; fi
    sleep 1
  done
  return 1
}

# each FUNCTION ITEM...: calls a function for all items at once.
each() {
  local jobs=() item
  for item in "${@:2}"; do
    "$1" "$item" &
    jobs+=($!)
  done
  for item in "${jobs[@]}"; do wait "$item"; done
}

node_arguments="node '${held_packages[*]}' '${node_images[*]}'"
prepare() {
  case $1 in
    nfs) store ;;
    cp) configure cp "$node_arguments" node control-plane ;;
    *) configure "$1" "$node_arguments" node ;;
  esac
}

connect() {
  if [ "$1" = cp ]; then kubectl apply --server-side --filename - <manifests/flannel.yaml; else join "$1"; fi
}

each prepare nfs "${nodes[@]}"
each connect "${nodes[@]}"
report 'the workers have joined'
kubectl wait nodes --all --for=condition=Ready --timeout=5m
report 'the nodes are ready'
kubectl apply --server-side --filename - <manifests/applications.yaml
for namespace in kube-system probe default; do kubectl rollout status deployment --namespace $namespace --timeout=5m; done
each serve "${node_addresses[@]}"
report 'the client is served'
