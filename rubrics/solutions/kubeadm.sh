#!/usr/bin/env bash
# Solves ../kubeadm.md from your machine, after up.   bash kubeadm.sh [INVENTORY]
set -euo pipefail
inventory=${1:-kubeadm}
# Without an andamio on the PATH, the one that this script came with runs.
PATH=$PATH:$(dirname "$0")/../../playbooks/terminal/bin

start_control_plane() {
  kubeadm init --kubernetes-version "$(kubeadm version -o short)" --pod-network-cidr 10.244.0.0/16 --skip-token-print
  install -D -m 0600 /etc/kubernetes/admin.conf /root/.kube/config
  kubectl apply -f /opt/flannel.yaml
}

finish() {
  kubectl wait nodes --all --for condition=Ready --timeout 5m
  kubectl rollout status -n kube-flannel daemonset/flannel --timeout 5m
  kubectl rollout status -n kube-system deployment/coredns --timeout 5m
  kubeadm token list -o 'jsonpath={.token}{"\n"}' | xargs kubeadm token delete
}

# as_root HOST COMMAND runs the command on that host, where it may be one of the functions above.
as_root() {
  { declare -f start_control_plane finish; echo "$2"; } |
    andamio ssh "$1" --inventory "$inventory" -- sudo -H bash -euo pipefail
}

as_root cp start_control_plane
join=$(as_root cp 'kubeadm token create --print-join-command')
as_root worker1 "$join"
as_root cp finish
