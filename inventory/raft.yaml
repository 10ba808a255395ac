# yaml-language-server: $schema=../lab/inventory/schema.json
# A key/value store that is replicated by Raft, on five nodes with a registry beside them: docs/systems/samples.md#the-raft-store.
#   andamio up --inventory raft
lab: raft
provider: local
source: mirror
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 1 }
  worker[1:4]: { groups: [workers], memory: 1G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU] }
  raft: { replicas: 3 } # 1, 3 or 5
  # Without the lab's own test servers.
  images: { names: [] }
  manifests: { folders: [] }
