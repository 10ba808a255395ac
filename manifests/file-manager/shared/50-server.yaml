# The servers. Variants differ in their number, their nodes and their storage.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: server-deployment
  labels:
    app: server
<% if (!it.fileManager.claim) { -%>
  annotations:
    andamio.dev/data-volumes: files
<% } -%>
spec:
  replicas: <%= it.fileManager.replicas %>
  selector:
    matchLabels:
      app: server
  strategy:
    # Stop one before its replacement starts: if each has a node of its own, one is then free.
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app: server
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Replaces the pod of a lost node after one minute instead of five.
      tolerations:
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 60 }
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60 }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
<% if (it.fileManager.node) { -%>
      nodeSelector:
        kubernetes.io/hostname: <%= it.fileManager.node %>
<% } else { -%>
      # Preferred and not required: if a node is lost, its server can run beside another.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: server
      # The same again, without counting terminating pods.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: server
<% } -%>
      containers:
        - name: server
          image: <%= it.image('file-manager/server') %>
          args: [broker-service]
          ports:
            - containerPort: 32001
          # Without a claim, the files are in the pod, and any change of this template deletes those of existing labs.
<% if (it.fileManager.claim) { -%>
          startupProbe:
            tcpSocket:
              port: 32001
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
<% } -%>
          readinessProbe:
            # Checks the storage by HTTP, because starting a process takes long on a small, busy host.
            httpGet:
              path: /
              port: 32003
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 3
          livenessProbe:
            # Checks only that the port is open: lost storage is no reason to restart its clients.
            tcpSocket:
              port: 32001
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          # Serves until all nodes know that it is stopping, so that no client is sent to a closed port.
          lifecycle:
            preStop:
              sleep:
                seconds: 5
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
            - name: files
              mountPath: /app/FileManagerDir
<% if (it.fileManager.subPath) { -%>
              subPath: <%= it.fileManager.subPath %>
<% } -%>
      volumes:
        - name: credentials
          secret:
            secretName: file-manager-server
            defaultMode: 0o444
        - name: files
<% if (it.fileManager.claim) { -%>
          persistentVolumeClaim:
            claimName: <%= it.fileManager.claim %>
<% } else { -%>
          emptyDir:
            sizeLimit: 5Gi
<% } -%>
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: server
  labels:
    app: server
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: server
---
apiVersion: v1
kind: Service
metadata:
  name: server-service
  labels:
    app: server
spec:
  type: NodePort
  externalTrafficPolicy: Cluster
  sessionAffinity: None
  selector:
    app: server
  ports:
    - port: 32001
      targetPort: 32001
      nodePort: 32001
