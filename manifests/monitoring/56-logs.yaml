# The logs of all containers, kept for three days and searchable: https://monitoring.<%= it.ingress.domain %>/logs/select/vmui/
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: logs
  namespace: monitoring
spec:
  storageClassName: local
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: logs
  namespace: monitoring
spec:
  # Two of them cannot share one folder.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: logs
  template:
    metadata:
      labels:
        app: logs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: logs
          image: <%= it.image('monitoring/logs') %>
          args:
            - -storageDataPath=/data
            - -retentionPeriod=3d
            - -retention.maxDiskSpaceUsageBytes=500MB
            - -http.pathPrefix=/logs
            - -loggerLevel=WARN
          ports:
            - containerPort: 9428
          readinessProbe:
            httpGet:
              path: /logs/health
              port: 9428
            periodSeconds: 10
          resources:
            requests:
              cpu: 10m
              memory: 48Mi
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: logs
---
apiVersion: v1
kind: Service
metadata:
  name: logs
  namespace: monitoring
spec:
  selector:
    app: logs
  ports:
    - port: 9428
---
# On each node, an agent follows the files into which containerd writes what containers print.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: logs-agent
  namespace: monitoring
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: logs-agent
rules:
  # Which pod a file belongs to.
  - apiGroups: [""]
    resources: [namespaces, nodes, pods]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: logs-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: logs-agent
subjects:
  - kind: ServiceAccount
    name: logs-agent
    namespace: monitoring
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: logs-agent
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app: logs-agent
  template:
    metadata:
      labels:
        app: logs-agent
    spec:
      serviceAccountName: logs-agent
      enableServiceLinks: false
      tolerations:
        - operator: Exists
      securityContext:
        # Only root may read the files. It has no other rights here.
        runAsUser: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: agent
          image: <%= it.image('monitoring/logs') %>
          args:
            - -kubernetesCollector
            - -kubernetesCollector.includePodLabels=false
            - -remoteWrite.url=http://logs:9428/logs/insert/native
            - -remoteWrite.queues=1
            # Logs wait here while the server does not answer.
            - -remoteWrite.maxDiskUsagePerURL=100MB
            - -tmpDataPath=/data
            - -loggerLevel=WARN
          env:
            - name: GOMAXPROCS
              value: "1"
          ports:
            - containerPort: 9428
          readinessProbe:
            httpGet:
              path: /health
              port: 9428
            periodSeconds: 30
          resources:
            requests:
              cpu: 5m
              memory: 24Mi
            limits:
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: logs
              mountPath: /var/log
              readOnly: true
            - name: data
              mountPath: /data
      volumes:
        - name: logs
          hostPath:
            path: /var/log
        # How far each file was read: a new agent continues there.
        - name: data
          hostPath:
            path: /var/lib/andamio/logs-agent
            type: DirectoryOrCreate
