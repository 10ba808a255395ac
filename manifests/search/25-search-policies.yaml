# OpenSearch has no passwords here. Masters and data nodes speak only with the cluster's own nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: opensearch
  namespace: search
spec:
  podSelector:
    matchLabels:
      app: opensearch
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: opensearch
      ports:
        - port: 9300
---
# Every program of the lab may ask the coordinators.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: coordinadores
  namespace: search
spec:
  podSelector:
    matchLabels:
      kind: coordinador
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: 9200
