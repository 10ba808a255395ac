# Sets the number of workers by the length of their queue: images/microservicios/worker/scaler.py.
apiVersion: v1
kind: ServiceAccount
metadata:
  namespace: microservicios
  name: scaler
---
# All that it may do in the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  namespace: microservicios
  name: scaler
rules:
  - apiGroups: [apps]
    resources: [deployments/scale]
    resourceNames: [worker]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  namespace: microservicios
  name: scaler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: scaler
subjects:
  - kind: ServiceAccount
    namespace: microservicios
    name: scaler
---
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: microservicios
  name: scaler
spec:
  # Two of them would only do the same.
  replicas: 1
  selector:
    matchLabels:
      app: scaler
  template:
    metadata:
      labels:
        app: scaler
    spec:
      serviceAccountName: scaler
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: scaler
          image: <%= it.image('microservicios/worker') %>
          command: [python, scaler.py]
          env:
            - name: LEAST
              value: "<%= it.microservicios.workers %>"
            - name: MOST
              value: "<%= it.microservicios.mostWorkers %>"
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: broker
                  key: password
            # Pika's default gives a busy broker 15 s for the handshake.
            - name: AMQP_URL
              value: amqp://bakery:$(PASSWORD)@rabbitmq/%2F?stack_timeout=60
          readinessProbe:
            httpGet:
              path: /ready
              port: 8080
          livenessProbe:
            httpGet:
              path: /live
              port: 8080
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
