# yaml-language-server: $schema=../lab/inventory/schema.json
# An empty cluster for the exercises of CKA and CKAD, with the add-ons that they assume: docs/guides/practice.md.
#   andamio up --inventory practice
lab: practice
provider: local
source: mirror
hosts:
  cp: { groups: [control-plane, storage, registry], memory: 3G, cpus: 1 }
  worker[1:2]: { groups: [workers], memory: 2G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
vars:
  control-plane: { ignorePreflightErrors: [NumCPU] }
  ingress: { installed: true, gatewayApi: always } # Ingress, Gateway and HTTPRoute
  load-balancers: { installed: true } # Services of type LoadBalancer
  metrics: { installed: true } # kubectl top, and autoscalers
  policies: { installed: true } # NetworkPolicies
  volumes: { installed: true } # the StorageClasses `local` and `nfs`
  # Without the lab's own test servers.
  images: { names: [] }
  manifests: { folders: [] }
