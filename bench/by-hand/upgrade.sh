#!/bin/sh
# Upgrades a lab with the steps of kubeadm's guide "Upgrading kubeadm clusters", and waits only at the end.
#   sh upgrade.sh SSH_CONFIG VERSION WORKER...
set -eu
config=$1 version=$2
shift 2
sources=/etc/apt/sources.list.d/kubernetes.sources
began=$(date +%s)

say() { echo "$(($(date +%s) - began)) s  $*"; }
# The shell reads the whole block first, so that no command can read the rest of the script from stdin.
on() {
  printf '{\nexport KUBECONFIG=/etc/kubernetes/admin.conf DEBIAN_FRONTEND=noninteractive\n%s\n} </dev/null\n' "$2" |
    ssh -F "$config" "$1" sudo -n sh -eu -s
}
# A new kubelet restarts the control plane once more.
retry() { echo "tries=0; until $*; do [ \$((tries += 1)) -lt 200 ]; sleep 2; done"; }
install() { echo "apt-get install -qq --allow-change-held-packages $* >/dev/null; apt-mark hold kubeadm kubelet kubectl"; }

upgrade_kubeadm() {
  on "$1" "sed -i -E 's,stable:/v[0-9.]+/,stable:/v${version%.*}/,' $sources
apt-get update -qq -o Dir::Etc::sourcelist=$sources -o Dir::Etc::sourceparts=- -o APT::Get::List-Cleanup=0
$(install "kubeadm=$version-*")"
}

upgrade_kubelet() {
  on cp "$(retry kubectl drain "$1" --ignore-daemonsets --delete-emptydir-data)"
  on "$1" "$(install "kubelet=$version-*" "kubectl=$version-*")
systemctl daemon-reload; systemctl restart kubelet"
  on cp "$(retry kubectl uncordon "$1")"
  say "$1 is upgraded"
}

upgrade_kubeadm cp
# With the lab's image tags, kubeadm would keep etcd and CoreDNS as they are.
on cp "kubectl -n kube-system get configmap kubeadm-config -o yaml | sed '/^ *imageTag:/d' | kubectl replace -f -
kubeadm upgrade apply --yes v$version --patches /var/lib/andamio/patches"
say 'the control plane is upgraded'
upgrade_kubelet cp

for worker; do
  upgrade_kubeadm "$worker"
  on "$worker" "$(retry kubeadm upgrade node --patches /var/lib/andamio/patches)"
  upgrade_kubelet "$worker"
done

on cp "kubectl wait node --all --for 'jsonpath={.status.nodeInfo.kubeletVersion}=v$version' --timeout 100s
kubectl wait node --all --for condition=Ready --timeout 100s
kubectl -n kube-system rollout status daemonset/kube-proxy --timeout 300s
kubectl wait deployment --all --all-namespaces --for condition=Available --timeout 300s
kubectl -n kube-system rollout status deployment/coredns --timeout 300s
kubectl -n probe rollout status deployment/probe --timeout 300s
kubectl rollout status deployment/web --timeout 300s"
say 'all pods run'
