# yaml-language-server: $schema=../lab/inventory/schema.json
# Five Vagrant machines on this machine, with VirtualBox or libvirt and 10 GiB of memory in all. Packages and images come
# from their publishers, so this machine needs the internet. More in docs/guides/vagrant.md, also on using your own Vagrantfile
# instead of providers/vagrant/Vagrantfile.
#   andamio up --inventory vagrant --check
lab: vagrant
provider: vagrant
source: upstream
# vagrant:
#   hypervisor: libvirt # default: Vagrant's choice
#   box: ./my.box # a URL or a file; default: made from Debian's cloud image, with qemu-img
#   boxSha256: ... # of that file
#   network: 192.168.56.0/24 # of the hosts' second network cards; default: a free one that VirtualBox allows
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 2 }
  worker1: { groups: [workers], memory: 2G, cpus: 1 }
  worker2: { groups: [workers], memory: 2G, cpus: 1 }
  worker3: { groups: [workers], memory: 2G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 } # none, basic, advanced1: docs/systems/file-manager.md
