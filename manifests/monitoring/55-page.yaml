# The page for people, https://monitoring.<%= it.ingress.domain %>, and the list of pods and nodes for Prometheus.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: page
  namespace: monitoring
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: monitoring-page
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: monitoring-page
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: monitoring-page
subjects:
  - kind: ServiceAccount
    name: page
    namespace: monitoring
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: page
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app: page
  template:
    metadata:
      labels:
        app: page
    spec:
      serviceAccountName: page
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: page
          image: <%= it.image('monitoring/page') %>
          args:
            - -lab=<%= it.monitoring.lab %>
            - -private-logs=<%= String(it.monitoring.privateLogs) %>
            - /prometheus/=http://prometheus:9090
            - /alertmanager/=http://alertmanager:9093
            - /logs/select/=http://logs:9428
          ports:
            - containerPort: 8080
          readinessProbe:
            httpGet:
              path: /
              port: 8080
            periodSeconds: 10
          resources:
            requests:
              cpu: 5m
              memory: 16Mi
            limits:
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
---
apiVersion: v1
kind: Service
metadata:
  name: page
  namespace: monitoring
spec:
  selector:
    app: page
  ports:
    - port: 80
      targetPort: 8080
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: page
  namespace: monitoring
spec:
  ingressClassName: traefik
  tls:
    - hosts: [monitoring.<%= it.ingress.domain %>]
  rules:
    - host: monitoring.<%= it.ingress.domain %>
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: page
                port:
                  number: 80
