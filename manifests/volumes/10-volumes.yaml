# Storage for claims, without volumes that are created by hand. A claim without a class gets one of `local`.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
provisioner: andamio.dev/local
reclaimPolicy: Delete
# The volume is a folder on the disk of one node: the pod's, once the scheduler has chosen it.
volumeBindingMode: WaitForFirstConsumer
<% for (const name of it.volumes.classes().aliases) { -%>
---
# The same under the name that another cluster has for it.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: <%= name %>
  annotations:
    andamio.dev/fallback: "true"
provisioner: andamio.dev/local
reclaimPolicy: Delete
volumeBindingMode: WaitForFirstConsumer
<% } -%>
---
apiVersion: v1
kind: ServiceAccount
metadata:
  namespace: kube-system
  name: volumes
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: volumes
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, delete]
  # Updates a claim whose node is gone, so that the scheduler chooses another one.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: volumes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: volumes
subjects:
  - kind: ServiceAccount
    namespace: kube-system
    name: volumes
---
# One instance on each node makes and removes the folders on its disk.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: kube-system
  name: volumes-local
  labels:
    app: volumes-local
spec:
  selector:
    matchLabels:
      app: volumes-local
  template:
    metadata:
      labels:
        app: volumes-local
    spec:
      serviceAccountName: volumes
      enableServiceLinks: false
      priorityClassName: system-node-critical
      securityContext:
        # Root with three of its rights: pods leave files of any user, in folders that only this user can open.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: volumes
          image: <%= it.image('volumes') %>
          args: [-provisioner=andamio.dev/local, -path=<%= it.volumes.localFolder %>, -node=$(NODE)]
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          ports:
            - name: metrics
              containerPort: 8080
          # Nothing connects to it afterwards, so no other probe has to keep it awake.
          startupProbe:
            tcpSocket:
              port: metrics
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 60
          resources:
            requests:
              cpu: 5m
              memory: 32Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [CHOWN, DAC_OVERRIDE, FOWNER]
          volumeMounts:
            - name: volumes
              mountPath: /data
      volumes:
        - name: volumes
          hostPath:
            path: <%= it.volumes.localFolder %>
            type: DirectoryOrCreate
<% if (it.volumes.nfs) { -%>
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: nfs
provisioner: andamio.dev/nfs
reclaimPolicy: Delete
mountOptions: <%= it.storage.mountOptions() %>
---
# One instance makes and removes the folders of the NFS export, as root for the same reason. It also serves the
# ReadWriteMany claims of the other classes.
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: kube-system
  name: volumes-nfs
  labels:
    app: volumes-nfs
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: volumes-nfs
  template:
    metadata:
      labels:
        app: volumes-nfs
    spec:
      serviceAccountName: volumes
      enableServiceLinks: false
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: volumes
          image: <%= it.image('volumes') %>
          args:
            - -provisioner=andamio.dev/nfs
            - -server=<%= it.storage.address %>
            - -path=<%= it.storage.path %>/<%= it.volumes.folder %>
          ports:
            - name: metrics
              containerPort: 8080
          startupProbe:
            tcpSocket:
              port: metrics
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 60
          resources:
            requests:
              cpu: 5m
              memory: 32Mi
            limits:
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [CHOWN, DAC_OVERRIDE, FOWNER]
          volumeMounts:
            - name: volumes
              mountPath: /data
      volumes:
        - name: volumes
          nfs:
            server: <%= it.storage.address %>
            path: <%= it.storage.path %>/<%= it.volumes.folder %>
<% } -%>
