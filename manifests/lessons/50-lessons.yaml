# Deployment: keeps the wanted number of equal pods, wherever they run.
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: lessons
  name: web
spec:
  replicas: 1
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      affinity:
        podAntiAffinity:
          # Each pod on another node if possible. With `required...`, a fourth pod on three workers would wait for ever.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchExpressions:
                    - key: app
                      operator: In
                      values: [web]
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: web
          image: <%= it.image('toolbox') %>
          args: [serve, /etc/web]
          env:
            # Stays as it is until the pod is replaced.
            - name: GREETING
              valueFrom:
                configMapKeyRef:
                  name: web
                  key: greeting
          readinessProbe:
            httpGet:
              path: /
              port: 8080
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 1m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            # Follows a change of the ConfigMap within about a minute.
            - name: settings
              mountPath: /etc/web
      volumes:
        - name: settings
          configMap:
            name: web
---
# StatefulSet: pods with names that stay, store-0, store-1 ..., each with a volume of its own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  namespace: lessons
  name: store
spec:
  serviceName: store
  replicas: 1
  selector:
    matchLabels:
      app: store
  template:
    metadata:
      labels:
        app: store
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: store
          image: <%= it.image('toolbox') %>
          args: [serve, /data]
          readinessProbe:
            httpGet:
              path: /
              port: 8080
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 1m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: rapidito
        resources:
          requests:
            storage: 10Mi
---
# Gives each pod of the StatefulSet a name of its own: store-0.store.
apiVersion: v1
kind: Service
metadata:
  namespace: lessons
  name: store
spec:
  clusterIP: None
  selector:
    app: store
  ports:
    - port: 8080
---
# DaemonSet: one pod on every node, also on those that join later. This one raises a setting of the kernel that search
# engines ask for, and writes the node's name to a volume that all nodes share.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: lessons
  name: every-node
spec:
  selector:
    matchLabels:
      app: every-node
  template:
    metadata:
      labels:
        app: every-node
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      # Also on the control plane, and on nodes that are reserved for others.
      tolerations:
        - operator: Exists
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: kernel
          image: <%= it.image('toolbox') %>
          args: [raise, /vm/max_map_count, "262144"]
          resources:
            limits:
              memory: 32Mi
          # Root without any of its special rights: it may write to this one folder, because its files belong to root.
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: kernel
              mountPath: /vm
        - name: sign
          image: <%= it.image('toolbox') %>
          args: [write, /shared/$(NODE), signed]
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          resources:
            limits:
              memory: 32Mi
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: shared
              mountPath: /shared
      containers:
        - name: every-node
          image: <%= it.image('toolbox') %>
          args: [serve, /shared]
          readinessProbe:
            httpGet:
              path: /
              port: 8080
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests:
              cpu: 1m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: shared
              mountPath: /shared
      volumes:
        - name: kernel
          hostPath:
            path: /proc/sys/vm
            type: Directory
        - name: shared
          persistentVolumeClaim:
            claimName: shared
---
# Probes: the kubelet asks the containers how they are. This patient is well while it has the file /state/well.
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: lessons
  name: patient
  annotations:
    andamio.dev/scratch: "true"
spec:
  selector:
    matchLabels:
      app: patient
  template:
    metadata:
      labels:
        app: patient
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        - name: heal
          image: <%= it.image('toolbox') %>
          args: [write, /state/well, "yes"]
          resources:
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state
              mountPath: /state
      containers:
        - name: patient
          image: <%= it.image('toolbox') %>
          args: [serve, /state]
          # Has it started? Asked first, and alone. After 5 failures, 15 s, the container is restarted.
          startupProbe:
            exec:
              command: [/toolbox, read, /state/well]
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 5
          # Does it still work? If not, the container is restarted, although its program runs on.
          livenessProbe:
            tcpSocket:
              port: 8080
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 2
          # Can it answer now? If not, it gets no requests until it can, and keeps running.
          readinessProbe:
            httpGet:
              path: /files/well
              port: 8080
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 1
          resources:
            requests:
              cpu: 1m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: state
              mountPath: /state
        # A second container in the same pod: it shares the network, and has a log of its own.
        - name: visitor
          image: <%= it.image('toolbox') %>
          args: [load, "http://localhost:8080", 10s]
          resources:
            requests:
              cpu: 1m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
      volumes:
        - name: state
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  namespace: lessons
  name: patient
spec:
  selector:
    app: patient
  ports:
    - port: 80
      targetPort: 8080
