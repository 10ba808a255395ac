apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: microservicios
  name: worker
spec:
  # Without `replicas`: the scaler sets them, and the next `up` must not undo it.
  selector:
    matchLabels:
      app: worker
  template:
    metadata:
      labels:
        app: worker
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: worker
          image: <%= it.image('microservicios/worker') %>
          env:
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
