# yaml-language-server: $schema=../lab/inventory/schema.json
# Two hosts on which you run kubeadm yourself. Needs Linux x86-64. Tasks: rubrics/kubeadm.md, etcd-restore.md
#   andamio up --inventory kubeadm
lab: kubeadm
provider: local
source: mirror
manualCluster: true # `up` prepares the hosts, and never creates, joins or resets a cluster
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 2 } # kubeadm refuses a control plane with one CPU
  worker1: { groups: [workers], memory: 2G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars: # without the lab's own test servers
  images: { names: [] }
  manifests: { folders: [] }
