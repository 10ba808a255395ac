# yaml-language-server: $schema=../lab/inventory/schema.json
# Five Multipass instances with Ubuntu on this machine (Linux, macOS or WSL2), with 10 GiB of memory in all. Packages and
# images come from their publishers, so this machine needs the internet. More in docs/guides/vagrant.md#multipass.
#   andamio up --inventory multipass --check
lab: multipass
provider: multipass
source: upstream
multipass:
  release: "24.04"
  # network: 10.21.124.0/24 # network of the right addresses, if Multipass lists others first
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 2, disk: 16G }
  worker1: { groups: [workers], memory: 2G, cpus: 1, disk: 16G }
  worker2: { groups: [workers], memory: 2G, cpus: 1, disk: 16G }
  worker3: { groups: [workers], memory: 2G, cpus: 1, disk: 16G }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1, disk: 16G }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [Mem] }
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
