# yaml-language-server: $schema=../lab/inventory/schema.json
# The embedded default: five hosts on this machine, each a Linux kernel that runs as an ordinary process. Needs
# Linux x86-64, and for the hosts 5.5 GiB of memory and 11.6 GiB of disk that are free (docs/reference/inventory.md: Memory and disk).
#   andamio up
lab: lab
provider: local
source: mirror # packages and images are built here; `upstream` takes them from pkgs.k8s.io, registry.k8s.io and ghcr.io
# One CPU each: more CPUs than the machine has only make the hosts wait for each other. kubeadm requires two on
# a control plane; `ignorePreflightErrors` below turns that check off.
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 1 }
  worker1: { groups: [workers], memory: 2G, cpus: 1 }
  worker2: { groups: [workers], memory: 2G, cpus: 1 }
  worker3: { groups: [workers], memory: 2G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU] }
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
