apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: kube-flannel
  name: flannel
  labels:
    app: flannel
spec:
  selector:
    matchLabels:
      app: flannel
  template:
    metadata:
      labels:
        app: flannel
<% if (it.network.backend !== 'vxlan' || it.network.mtu) { -%>
      annotations:
        # A pod reads these settings only at its start, so a change must replace it.
        settings: <%= it.network.backend %>, MTU <%= it.network.mtu || 'automatic' %>
<% } -%>
    spec:
      serviceAccountName: flannel
      hostNetwork: true
      priorityClassName: system-node-critical
      # On every node, whatever its taints: a node only becomes ready with this pod.
      tolerations:
        - operator: Exists
      initContainers:
        - name: install-plugin
          image: <%= it.images.flannelCniPlugin %>
          command: [cp, -f, /flannel, /opt/cni/bin/flannel]
          volumeMounts:
            - name: plugins
              mountPath: /opt/cni/bin
        # Same image as above, because the node already has it and only cp is needed.
        - name: install-configuration
          image: <%= it.images.flannelCniPlugin %>
          command: [cp, -f, /etc/kube-flannel/10-flannel.conflist, /etc/cni/net.d/10-flannel.conflist]
          volumeMounts:
            - name: cni
              mountPath: /etc/cni/net.d
            - name: configuration
              mountPath: /etc/kube-flannel
      containers:
        - name: flannel
          image: <%= it.images.flannel %>
          command: [/opt/bin/flanneld]
          args:
            - --ip-masq
            - --kube-subnet-mgr
            # The node's address in the lab selects the interface: the first one may be another (Vagrant's NAT).
            - --public-ip=$(NODE_ADDRESS)
            - --healthz-ip=127.0.0.1
            - --healthz-port=8081
            # Restores its rules if something has removed them. Each look starts a dozen programs; the default is 5 s.
            - --iptables-resync=60
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            # The API's own address: the Service does not work until kube-proxy runs, and flanneld would exit and be
            # restarted with growing delays.
            - name: KUBERNETES_SERVICE_HOST
              value: "<%= it.apiAddress %>"
            - name: KUBERNETES_SERVICE_PORT
              value: "<%= it.apiPort %>"
            - name: NODE_ADDRESS
              valueFrom:
                fieldRef:
                  fieldPath: status.hostIP
          securityContext:
            capabilities:
              add: [NET_ADMIN, NET_RAW]
          resources:
            requests:
              cpu: 50m
              memory: 50Mi
          # Flannel writes this file last, and pods get their addresses from it; the image has only cp to test for it.
          # A local host keeps the file across a shutdown, so there the routes may come a moment after readiness.
          startupProbe:
            exec:
              command: [cp, /run/flannel/subnet.env, /dev/null]
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 90
          readinessProbe:
            httpGet:
              host: 127.0.0.1
              port: 8081
              path: /healthz
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 10
          livenessProbe:
            httpGet:
              host: 127.0.0.1
              port: 8081
              path: /healthz
            timeoutSeconds: 10
            failureThreshold: 6
          volumeMounts:
            - name: run
              mountPath: /run/flannel
            - name: configuration
              mountPath: /etc/kube-flannel
            - name: xtables-lock
              mountPath: /run/xtables.lock
      volumes:
        - name: run
          hostPath:
            path: /run/flannel
            type: DirectoryOrCreate
        - name: plugins
          hostPath:
            path: /opt/cni/bin
            type: DirectoryOrCreate
        - name: cni
          hostPath:
            path: /etc/cni/net.d
            type: DirectoryOrCreate
        - name: configuration
          configMap:
            name: flannel
        - name: xtables-lock
          hostPath:
            path: /run/xtables.lock
            type: FileOrCreate
