# Processor, memory and disk of each node. Its pods see the node's files, but cannot write them.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-exporter
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app: node-exporter
  template:
    metadata:
      labels:
        app: node-exporter
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9100"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Control planes, and nodes in trouble, are watched too.
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: node-exporter
          image: <%= it.image('monitoring/node-exporter') %>
          args:
            - --path.rootfs=/host
            - --web.disable-exporter-metrics
            - --collector.disable-defaults
            - --collector.cpu
            - --collector.meminfo
            - --collector.filesystem
            # Only real disks, and none of the mounts that containers make.
            - --collector.filesystem.mount-points-exclude=^/(dev|etc|proc|run|sys|var/lib/(containerd|kubelet))($|/)
            - --collector.filesystem.fs-types-exclude=^(tmpfs|overlay|nfs4?|squashfs|hostfs|proc|sysfs|cgroup2?)$
          env:
            # One thread is enough to read a few files every 30 seconds.
            - name: GOMAXPROCS
              value: "1"
          ports:
            - containerPort: 9100
          readinessProbe:
            tcpSocket:
              port: 9100
            periodSeconds: 30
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
          volumeMounts:
            - name: host
              mountPath: /host
              readOnly: true
              mountPropagation: HostToContainer
      volumes:
        - name: host
          hostPath:
            path: /
