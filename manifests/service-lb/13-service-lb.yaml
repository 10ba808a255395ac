# A proxy that serves each Service of type LoadBalancer at its own ports of the first control plane.
apiVersion: v1
kind: ServiceAccount
metadata:
  namespace: kube-system
  name: service-lb
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: service-lb
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [service-lb-ports]
    verbs: [get, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: service-lb
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: service-lb
subjects:
  - kind: ServiceAccount
    namespace: kube-system
    name: service-lb
---
# The proxy watches it instead of mounting it, so that a change ends no connection.
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: kube-system
  name: service-lb-ports
  annotations:
    andamio.dev/lists-apps: "true"
data:
  config.json: |
    <%= it.serviceLb.config(it.serviceLb.publicAddress) %>
---
# A DaemonSet, so that it stays while its node is drained.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: kube-system
  name: service-lb
  labels:
    app: service-lb
spec:
  selector:
    matchLabels:
      app: service-lb
  template:
    metadata:
      labels:
        app: service-lb
    spec:
      serviceAccountName: service-lb
      enableServiceLinks: false
      priorityClassName: system-node-critical
      hostNetwork: true
      nodeSelector:
        kubernetes.io/hostname: "<%= it.serviceLb.node %>"
      tolerations:
        - operator: Exists
      securityContext:
        # Only root keeps a capability.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: service-lb
          image: <%= it.image('service-lb') %>
          args: [-address=<%= it.serviceLb.address %>]
          startupProbe:
            tcpSocket:
              host: 127.0.0.1
              port: 10262
            periodSeconds: 1
            failureThreshold: 300
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # Recent kernels demand NET_ADMIN for the filter of a TCP socket, which enforces source ranges.
              add: [NET_BIND_SERVICE, NET_ADMIN]
