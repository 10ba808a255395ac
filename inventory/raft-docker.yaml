# yaml-language-server: $schema=../lab/inventory/schema.json
# The lab of raft.yaml on containers of Docker or Podman; more about these in docker.yaml and docs/guides/providers.md#docker.
#   andamio up --inventory raft-docker
lab: raft-docker
provider: docker
source: upstream # on Linux also `mirror`
hosts:
  cp: { groups: [control-plane], memory: 2G }
  worker[1:4]: { groups: [workers], memory: 1G }
  nfs: { groups: [storage, registry], memory: 1G }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU, Mem] }
  raft: { replicas: 3 } # 1, 3 or 5
  # Without the lab's own test servers.
  images: { names: [] }
  manifests: { folders: [] }
