# yaml-language-server: $schema=../lab/inventory/schema.json
# The default lab on five containers of Docker or Podman: on Linux, macOS or WSL2, or where DOCKER_HOST points. With 4 GiB
# of memory for Docker, use small.yaml. Packages and images come from their publishers, so the hosts need the internet.
# More in docs/guides/providers.md#docker.
#   andamio up --inventory docker --check
lab: docker
provider: docker
source: upstream # on Linux also `mirror`: packages and images are built here
hosts: # `memory` is a limit; nothing is reserved
  cp: { groups: [control-plane], memory: 2G }
  worker1: { groups: [workers], memory: 1536M }
  worker2: { groups: [workers], memory: 1536M }
  worker3: { groups: [workers], memory: 1536M }
  nfs: { groups: [storage, registry], memory: 1G }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU, Mem] }
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
