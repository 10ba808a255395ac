# yaml-language-server: $schema=schema.json
# The task sheet is etcd-restore.md.
name: etcd-restore
title: A snapshot and restore of etcd
checks:
  - id: snapshot
    title: A valid snapshot has the ConfigMap before
    points: 2
    on: control-plane
    run: |
      etcdutl snapshot status /var/backups/etcd.db
      grep -q /registry/configmaps/default/before /var/backups/etcd.db
    hint: Create the ConfigMap first. etcdctl snapshot save needs --cacert, --cert and --key.
  - id: old-data
    title: The replaced data is kept
    points: 1
    on: control-plane
    run: grep -rq /registry/configmaps/default/after /var/lib/etcd-old/member
    hint: Create the ConfigMap after, stop etcd, and only then move /var/lib/etcd to /var/lib/etcd-old.
  - id: restored
    title: The cluster is back at the snapshot
    points: 3
    on: control-plane
    run: |
      # etcd's data is younger than the snapshot.
      test "$(stat -c %W /var/lib/etcd/member)" -ge "$(stat -c %Y /var/backups/etcd.db)"
      uid=$(kubectl -n default get configmap before -o jsonpath='{.metadata.uid}')
      grep -qF "$uid" /var/backups/etcd.db
      after=$(kubectl -n default get configmap after --ignore-not-found)
      test -z "$after"
    hint: The restore must bring back the original ConfigMap before, and remove after.
  - id: member
    title: The restored member has its host's name and address
    points: 1
    on: control-plane
    run: |
      test "$(stat -c %W /var/lib/etcd/member)" -ge "$(stat -c %Y /var/backups/etcd.db)"
      peer=$(sed -n 's/.*--initial-advertise-peer-urls=//p' /etc/kubernetes/manifests/etcd.yaml)
      cd /etc/kubernetes/pki/etcd
      etcdctl --cacert ca.crt --cert server.crt --key server.key member list | grep -F ", $(hostname), $peer,"
    hint: Without --name, --initial-cluster and --initial-advertise-peer-urls, the member is localhost:2380.
  - id: revision
    title: Every kubelet has written at a revision above one billion
    points: 2
    get: leases
    namespace: kube-node-lease
    expect: { metadata.resourceVersion: { atLeast: 1000000000 } }
    hint: Restore with --bump-revision 1000000000 and --mark-compacted.
  - id: works
    title: A new Deployment is ready
    points: 1
    get: deployment/proof
    expect: { status.readyReplicas: { atLeast: 1 } }
    hint: It needs the scheduler and the controller manager. Are all four manifests back?
