# yaml-language-server: $schema=../lab/inventory/schema.json
# What a release's mirror archive holds: the parts and images of the inventories `local` and `practice`.
lab: release
provider: local
source: mirror
hosts:
  cp: { groups: [control-plane], memory: 4G, cpus: 2 }
  worker[1:3]: { groups: [workers], memory: 2G, cpus: 1 }
  nfs: { groups: [storage, registry], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  file-manager: { variant: advanced2 }
  ingress: { installed: true, gatewayApi: always }
  load-balancers: { installed: true }
  metrics: { installed: true }
  policies: { installed: true }
  service-lb: { installed: true }
  volumes: { installed: true }
