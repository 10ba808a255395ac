# Five containers of Docker or Podman, on this machine (Linux, macOS or Windows) or where DOCKER_HOST points. They may use
# 7.5 GiB of memory in all. Packages and images come from their publishers, so the hosts need the internet. More in
# docs/guides/docker.md.
#   npx zx playbooks/up.mjs --inventory docker --check
lab: docker
provider: docker
source: upstream # on Linux also `mirror`: packages and images are built here
hosts:
  cp: { groups: [control-plane], memory: 2G }
  worker1: { groups: [workers], memory: 1536M }
  worker2: { groups: [workers], memory: 1536M }
  worker3: { groups: [workers], memory: 1536M }
  nfs: { groups: [storage, registry], memory: 1G } # needs the kernel module nfsd
groups:
  cluster: { children: [control-plane, workers] }
vars:
  # Containers have the architecture of the machine. On ARM, such as Apple's processors, build the images for it:
  # images: { platform: linux/arm64 }
  # manifests: { platform: linux/arm64 }
  control-plane: { ignorePreflightErrors: [NumCPU, Mem] }
