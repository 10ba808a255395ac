# yaml-language-server: $schema=../lab/inventory/schema.json
# The reference platform: a site with its database, and around it what a company's cluster has. docs/systems/samples.md#the-site
#   andamio up --inventory site
lab: site
provider: local
source: mirror
hosts:
  cp: { groups: [control-plane], memory: 3G, cpus: 1 }
  worker[1:3]: { groups: [workers], memory: 3G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU] }
  ingress: { domain: mi-cluster.com, nodePort: 30080 }
  # The way of a request: name server, load balancer, any node, ingress controller.
  name-server: { installed: true }
  load-balancer: { installed: true }
  load-balancers: { installed: true }
  small-ingress: { installed: true }
  site: { replicas: 2 }
  helm: { installed: true }
  gitops: { installed: true }
  lessons: { installed: true }
  nfs-client: { iscsi: true }
  metrics: { installed: true }
  monitoring: { installed: true }
  search: { data: 2 }
  # Without the lab's own test servers.
  images: { names: [] }
  manifests: { folders: [] }
