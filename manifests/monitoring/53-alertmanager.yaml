# Groups the alerts that Prometheus fires, and sends them on if its configuration says where to.
apiVersion: v1
kind: ConfigMap
metadata:
  name: alertmanager
  namespace: monitoring
data:
  alertmanager.yml: <%= it.monitoring.alertmanager.text %>
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: alertmanager
  namespace: monitoring
spec:
  selector:
    matchLabels:
      app: alertmanager
  template:
    metadata:
      labels:
        app: alertmanager
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9093"
        prometheus.io/path: /alertmanager/metrics
        # Replaces the pod when its configuration changes.
        andamio.dev/configuration: <%= it.monitoring.alertmanager.hash %>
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
        - name: alertmanager
          image: <%= it.image('monitoring/prometheus') %>
          command: [prometheus-alertmanager]
          args:
            - --config.file=/etc/alertmanager/alertmanager.yml
            - --storage.path=/tmp
            - --web.external-url=https://monitoring.<%= it.ingress.domain %>/alertmanager
            # There is only one.
            - --cluster.listen-address=
          ports:
            - containerPort: 9093
          readinessProbe:
            httpGet:
              path: /alertmanager/-/ready
              port: 9093
            periodSeconds: 10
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
          volumeMounts:
            - name: configuration
              mountPath: /etc/alertmanager
            - name: silences
              mountPath: /tmp
      volumes:
        - name: configuration
          configMap:
            name: alertmanager
        - name: silences
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: alertmanager
  namespace: monitoring
spec:
  selector:
    app: alertmanager
  ports:
    - port: 9093
