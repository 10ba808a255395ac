# yaml-language-server: $schema=../lab/inventory/schema.json
# One host on this machine that is control plane, worker, storage and registry. Needs Linux x86-64.
#   andamio up --inventory single
lab: single
provider: local
source: mirror
hosts:
  cp: { groups: [control-plane, workers, storage, registry], memory: 4G, cpus: 2 } # Kubernetes itself requests almost one CPU
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 }
  cluster: { installed: true } # `verify cluster` and `demo cluster`: docs/guides/practice.md#the-cluster-itself
