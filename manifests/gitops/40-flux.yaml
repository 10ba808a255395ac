# source-controller fetches each new commit and offers it as an archive; kustomize-controller applies that.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: flux-sources
rules:
  - apiGroups: [source.toolkit.fluxcd.io]
    resources: ["*"]
    verbs: [get, list, watch, update, patch]
  # Logins for private repositories.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: v1
kind: Service
metadata:
  name: source-controller
  namespace: flux-system
spec:
  selector:
    app: source-controller
  ports:
    - port: 80
      targetPort: 9090
<%
const controllers = [
  ['source-controller', 'flux-sources', ['--storage-path=/data', '--storage-adv-addr=source-controller.flux-system']],
  // A repository describes the cluster, namespaces and rights included.
  ['kustomize-controller', 'cluster-admin', ['--no-remote-bases']],
]
for (const [name, role, args] of controllers) { -%>
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: <%= name %>
  namespace: flux-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: flux-<%= name %>
subjects:
  - kind: ServiceAccount
    name: <%= name %>
    namespace: flux-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: <%= role %>
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: <%= name %>
  namespace: flux-system
  annotations:
    andamio.dev/scratch: "true"
spec:
  # Never two at once, so they need no election.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: <%= name %>
  template:
    metadata:
      labels:
        app: <%= name %>
    spec:
      serviceAccountName: <%= name %>
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: manager
          image: <%= it.image(`flux/${name}`) %>
          args: <%= JSON.stringify([...args, '--log-encoding=console', '--max-retry-delay=30s']) %>
          env:
            - name: RUNTIME_NAMESPACE
              value: flux-system
          readinessProbe:
            httpGet:
              path: /readyz
              port: 9440
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: temporary
              mountPath: /tmp
      volumes:
        - name: data
          emptyDir: {}
        - name: temporary
          emptyDir: {}
<% } -%>
