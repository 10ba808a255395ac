# yaml-language-server: $schema=../lab/inventory/schema.json
# Existing hosts. Copy this file, enter their addresses and the login user, and run
#   andamio up --inventory ./my-lab.yaml --check
# The addresses below are from a range kept for documentation; nothing answers there.
lab: own
provider: static
source: upstream # from pkgs.k8s.io, registry.k8s.io and ghcr.io, because these hosts cannot reach a mirror here
static: # login settings for all hosts; missing ones are read from ~/.ssh/config
  user: debian
  key: ~/.ssh/id_ed25519
hosts:
  cp: { groups: [control-plane], address: 192.0.2.10 }
  worker[1:3]: { groups: [workers], address: "192.0.2.[21:23]" } # one address for each
  nfs: { groups: [storage, registry], address: 192.0.2.30 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
