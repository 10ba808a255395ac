# yaml-language-server: $schema=../lab/inventory/schema.json
# Three control planes on this machine: the API and the cluster's data survive the loss of any one of them. Needs what
# inventory/local.yaml needs. docs/guides/control-plane.md explains the rest.
#   andamio up --inventory ha
lab: ha
provider: local
source: mirror
hosts:
  cp[1:3]: { groups: [control-plane], memory: 3G, cpus: 1 }
  worker[1:3]: { groups: [workers], memory: 2G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU] }
  file-manager: { variant: advanced2 }
  cluster: { installed: true } # `verify cluster` and `demo cluster`: docs/guides/practice.md#the-cluster-itself
