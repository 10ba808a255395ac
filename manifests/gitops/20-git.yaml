apiVersion: v1
kind: Namespace
metadata:
  name: gitops
---
# The first commit of the repository.
apiVersion: v1
kind: ConfigMap
metadata:
  name: first-commit
  namespace: gitops
data:
  hello.yaml: |
    # A web page. Change its text or its replicas, commit and push: the cluster follows.
    apiVersion: v1
    kind: Namespace
    metadata:
      name: hello
    ---
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: hello
      namespace: hello
    spec:
      replicas: 1
      selector:
        matchLabels:
          app: hello
      template:
        metadata:
          labels:
            app: hello
        spec:
          containers:
            - name: page
              image: <%= it.image('page') %>
              args: [Hello, This page comes from a git repository.]
              readinessProbe:
                httpGet:
                  path: /
                  port: 8080
              resources:
                requests:
                  cpu: 5m
                  memory: 16Mi
                limits:
                  memory: 64Mi
    ---
    apiVersion: v1
    kind: Service
    metadata:
      name: hello
      namespace: hello
    spec:
      selector:
        app: hello
      ports:
        - port: 80
          targetPort: 8080
---
# On the storage host, so that the repository survives a lost worker.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: repositories
  namespace: gitops
spec:
  accessModes: [ReadWriteMany]
  storageClassName: nfs
  resources:
    requests:
      storage: 1Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: git
  namespace: gitops
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: git
  template:
    metadata:
      labels:
        app: git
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
        - name: git
          image: <%= it.image('gitops') %>
          readinessProbe:
            tcpSocket:
              port: 8080
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: repositories
              mountPath: /srv/git
            - name: temporary
              mountPath: /tmp
            - name: first-commit
              mountPath: /first-commit
      volumes:
        - name: repositories
          persistentVolumeClaim:
            claimName: repositories
        - name: temporary
          emptyDir: {}
        - name: first-commit
          configMap:
            name: first-commit
---
apiVersion: v1
kind: Service
metadata:
  name: git
  namespace: gitops
spec:
  selector:
    app: git
  ports:
    - port: 80
      targetPort: 8080
