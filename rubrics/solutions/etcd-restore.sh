#!/bin/sh
# Solves ../etcd-restore.md as root on cp.   andamio ssh cp --inventory kubeadm -- sudo sh <etcd-restore.sh
set -eu
export KUBECONFIG=/etc/kubernetes/admin.conf
manifests=/etc/kubernetes/manifests
pki=/etc/kubernetes/pki/etcd
snapshot=/var/backups/etcd.db
peer=$(sed -n 's/.*--initial-advertise-peer-urls=//p' $manifests/etcd.yaml)

# await CONDITION waits for at most five minutes.
await() {
  timeout 300 sh -c "until $1; do sleep 1; done" >/dev/null 2>&1 || { echo "Timed out: $1" >&2; exit 1; }
}

kubectl create configmap before
etcdctl --cacert $pki/ca.crt --cert $pki/server.crt --key $pki/server.key snapshot save $snapshot
kubectl delete configmap before
kubectl create configmap after

# etcd stops last: the API server needs it to shut down quickly.
aside=$(mktemp -d -p /etc/kubernetes)
mv $manifests/kube-*.yaml "$aside"
await '! pidof kube-apiserver kube-controller-manager kube-scheduler'
mv $manifests/etcd.yaml "$aside"
await '! pidof etcd'

mv -T /var/lib/etcd /var/lib/etcd-old
etcdutl snapshot restore $snapshot --data-dir /var/lib/etcd \
  --name "$(hostname)" --initial-cluster "$(hostname)=$peer" --initial-advertise-peer-urls "$peer" \
  --bump-revision 1000000000 --mark-compacted

mv "$aside"/*.yaml $manifests
rmdir "$aside"
await 'kubectl get configmap before --request-timeout 10s'

kubectl create deployment proof --image "$(crictl images | awk '$1 ~ /\/pause$/ { print $1 ":" $2; exit }')"
kubectl rollout status deployment/proof --timeout 5m
