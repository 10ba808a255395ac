# What the cluster follows. `up` does not wait for these: their state is that of the newest commit, which is the users' work.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: lab
  namespace: flux-system
  annotations:
    andamio.dev/wait: "false"
spec:
  url: <%= JSON.stringify(it.gitops.url) %>
  ref:
    branch: <%= JSON.stringify(it.gitops.branch) %>
  interval: 20s
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: lab
  namespace: flux-system
  annotations:
    andamio.dev/wait: "false"
spec:
  sourceRef:
    kind: GitRepository
    name: lab
  path: ./deploy
  # A new commit is applied at once. This is how often changes by hand are corrected.
  interval: 2m0s
  # An object goes with its manifest, but not with the system gitops.
  prune: true
  deletionPolicy: Orphan
