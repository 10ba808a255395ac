# Replicas and clients read this list again and again, so a change of it needs no restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: raft
  annotations:
    andamio.dev/restart: "false"
data:
  peers: |
<% it.raft.nodes.forEach((_, index) => { -%>
    raft-<%= index %>.raft:6000
<% }) -%>
---
# Gives each replica a name of its own: raft-0.raft.
apiVersion: v1
kind: Service
metadata:
  name: raft
  labels:
    app: raft
spec:
  clusterIP: None
  # Replicas must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector:
    app: raft
  ports:
    - port: 6000
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raft
  labels:
    app: raft
spec:
  serviceName: raft
  replicas: <%= it.raft.nodes.length %>
  # All at once: the first one is not ready before a majority runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: raft
  template:
    metadata:
      labels:
        app: raft
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: raft
          image: <%= it.image('raft/srvraft') %>
          command: [srvraft]
          args:
            - -address=$(NAME).raft:6000
            - -folder=/data/$(NAME)
            - -peers=@/etc/raft/peers
            - -patience=2s
          env:
            - name: NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - containerPort: 6000
          readinessProbe:
            httpGet:
              path: /readyz
              port: 6000
            periodSeconds: 3
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 20m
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
            - name: peers
              mountPath: /etc/raft
      volumes:
        - name: peers
          configMap:
            name: raft
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: ""
        resources:
          requests:
            storage: 1Gi
---
# Nodes are drained one after the other, so that a majority always runs.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: raft
