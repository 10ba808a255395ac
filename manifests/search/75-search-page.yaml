# The sections of this project's manual, for the page to store in OpenSearch.
apiVersion: v1
kind: ConfigMap
metadata:
  name: manual
  namespace: search
data:
  manual.json: <%= it.search.manual %>
---
# Searches the manual, and shows the nodes of the cluster: https://search.<%= it.ingress.domain %>
apiVersion: apps/v1
kind: Deployment
metadata:
  name: page
  namespace: search
spec:
  selector:
    matchLabels:
      app: page
  template:
    metadata:
      labels:
        app: page
      annotations:
        # Replaces the pod when the manual changes.
        andamio.dev/manual: <%= it.search.manualHash %>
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
        - name: page
          image: <%= it.image('search/page') %>
          args: [-cluster=http://coordinadores-service:9200, /manual/manual.json]
          ports:
            - containerPort: 8080
          # Ready when the manual can be searched.
          readinessProbe:
            httpGet:
              path: /ready
              port: 8080
            periodSeconds: 5
            timeoutSeconds: 5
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
            - name: manual
              mountPath: /manual
      volumes:
        - name: manual
          configMap:
            name: manual
---
apiVersion: v1
kind: Service
metadata:
  name: page
  namespace: search
spec:
  selector:
    app: page
  ports:
    - port: 80
      targetPort: 8080
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: page
  namespace: search
spec:
  ingressClassName: traefik
  tls:
    - hosts: [search.<%= it.ingress.domain %>]
  rules:
    - host: search.<%= it.ingress.domain %>
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: page
                port:
                  number: 80
