# yaml-language-server: $schema=../lab/inventory/schema.json
# The lab of docker.yaml with two workers, for Docker or Podman in a virtual machine with 4 GiB of memory.
#   andamio up --inventory small
lab: small
provider: docker
source: upstream
hosts: # `memory` is a limit; nothing is reserved
  cp: { groups: [control-plane], memory: 1536M }
  worker[1:2]: { groups: [workers], memory: 1G }
  nfs: { groups: [storage, registry, builder], memory: 1536M }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU, Mem] }
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
