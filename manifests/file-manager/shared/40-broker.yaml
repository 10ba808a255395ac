# There is one broker: it knows the running servers, and tells clients where to find them. After a replacement, servers
# register again by themselves.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: broker-deployment
  labels:
    app: broker
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: broker
  template:
    metadata:
      labels:
        app: broker
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Replaces the pod of a lost node after one minute instead of five: without the broker no client finds a server.
      tolerations:
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60 }
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60 }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: broker
          image: <%= it.image('file-manager/broker') %>
          ports:
            - containerPort: 32002
          startupProbe:
            tcpSocket:
              port: 32002
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
          readinessProbe:
            tcpSocket:
              port: 32002
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 6
          livenessProbe:
            tcpSocket:
              port: 32002
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: credentials
              mountPath: /etc/file-manager
              readOnly: true
      volumes:
        - name: credentials
          secret:
            secretName: file-manager-broker
            defaultMode: 0o444
---
# The port is built into servers and clients.
apiVersion: v1
kind: Service
metadata:
  name: broker-service
  labels:
    app: broker
spec:
  type: NodePort
  selector:
    app: broker
  ports:
    - port: 32002
      targetPort: 32002
      nodePort: 32002
