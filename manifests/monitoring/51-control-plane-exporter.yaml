# Health of each control plane's components, and metrics of its etcd member. kubeadm binds their endpoints to the host's
# loopback interface, so these pods use the host's network. They have no credentials.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: control-plane-exporter
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app: control-plane-exporter
  template:
    metadata:
      labels:
        app: control-plane-exporter
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      nodeSelector:
        node-role.kubernetes.io/control-plane: ""
      tolerations:
        - operator: Exists
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: exporter
          image: <%= it.image('monitoring/control-plane-exporter') %>
          args:
            - -listen=$(HOST_IP):9110
<% if (it.monitoring.isEtcdStacked) { -%>
            - -etcd-metrics=http://127.0.0.1:2381/metrics
            # Unlike /readyz, this tells a member that has stopped from one that has lost its quorum.
            - etcd=http://127.0.0.1:2381/livez
<% } -%>
            - kube-apiserver=https://127.0.0.1:6443/readyz
            - kube-controller-manager=https://127.0.0.1:10257/healthz
            - kube-scheduler=https://127.0.0.1:10259/healthz
          env:
            - name: HOST_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
          ports:
            - containerPort: 9110
              hostPort: 9110
          readinessProbe:
            tcpSocket:
              port: 9110
            periodSeconds: 10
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
