# Kinds of objects that Flux reads. The lab uses GitRepository and Kustomization; the controllers stop without the others.
apiVersion: v1
kind: Namespace
metadata:
  name: flux-system
<%
// The controllers rely on the API server for these defaults (`+kubebuilder:default` in their Go types).
const kinds = [
  ['source', 'GitRepository', 'gitrepositories', { timeout: '60s' }],
  ['source', 'OCIRepository', 'ocirepositories', { timeout: '60s', provider: 'generic' }],
  ['source', 'Bucket', 'buckets', { timeout: '60s', provider: 'generic' }],
  ['source', 'HelmRepository', 'helmrepositories', { provider: 'generic' }],
  ['source', 'HelmChart', 'helmcharts', { version: '*', reconcileStrategy: 'ChartVersion' }],
  ['kustomize', 'Kustomization', 'kustomizations', {}],
]
for (const [group, kind, plural, defaults] of kinds) { -%>
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: <%= plural %>.<%= group %>.toolkit.fluxcd.io
spec:
  group: <%= group %>.toolkit.fluxcd.io
  scope: Namespaced
  names:
    kind: <%= kind %>
    plural: <%= plural %>
    singular: <%= kind.toLowerCase() %>
  versions:
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - { name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status' }
        - { name: Status, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message' }
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                # One object that a controller cannot decode would keep it from reading any.
                interval: { type: string, pattern: '^([0-9.]+(ms|s|m|h))+$' }
<% for (const [field, value] of Object.entries(defaults)) { -%>
                <%= field %>: { type: string, default: "<%= value %>" }
<% } -%>
            status:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              default: { observedGeneration: -1 }
<% } -%>
