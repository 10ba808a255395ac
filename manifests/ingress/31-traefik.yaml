# An Ingress without a class gets this one.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  annotations:
    ingressclass.kubernetes.io/is-default-class: "true"
spec:
  controller: traefik.io/ingress-controller
<% for (const name of it.ingress.nginxClasses) { %>
---
# For Ingress objects that were written for ingress-nginx.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: <%= name %>
  annotations:
    andamio.dev/fallback: "true"
spec:
  controller: <%= it.ingress.nginxController %>
<% } %>
<% if (it.ingress.hasGatewayApi) { %>
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: traefik
spec:
  controllerName: traefik.io/gateway-controller
<% } %>
---
# Certificate for every name of the lab, so that an Ingress needs none of its own.
apiVersion: v1
kind: Secret
metadata:
  namespace: ingress
  name: certificate
type: kubernetes.io/tls
data:
  tls.crt: <%= it.ingress.credentials.certificate %>
  tls.key: <%= it.ingress.credentials.key %>
---
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: ingress
  name: traefik
data:
  certificates.yaml: |
    tls:
      stores:
        default:
          defaultCertificate:
            certFile: /certificate/tls.crt
            keyFile: /certificate/tls.key
---
# One on each worker, so that any worker's address leads to every application.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: ingress
  name: traefik
  labels:
    app: traefik
spec:
  selector:
    matchLabels:
      app: traefik
  template:
    metadata:
      labels:
        app: traefik
      annotations:
        # A renewed certificate has another signature: new pods then read it.
        signature: <%= it.ingress.credentials.certificate.slice(-80, -40) %>
        prometheus.io/scrape: "true"
        prometheus.io/port: "9000"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: traefik
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
<% if (it.ingress.hasGatewayApi) { %>
        sysctls:
          - name: net.ipv4.ip_unprivileged_port_start
            value: "80"
<% } %>
      containers:
        - name: traefik
          image: <%= it.image('ingress') %>
          args:
            # HTTP is redirected: the port is that of the node.
            - --entrypoints.http.address=:<%= it.ingress.podPorts.http %>
            - --entrypoints.http.http.redirections.entrypoint.to=:443
            - --entrypoints.http.http.redirections.entrypoint.scheme=https
            - --entrypoints.https.address=:<%= it.ingress.podPorts.https %>
            - --entrypoints.https.http.tls=true
            - --providers.kubernetesingress=true
            - --providers.kubernetesingress.ingressclass=traefik
            # A Service without ready pods answers with 503, not with 404.
            - --providers.kubernetesingress.allowemptyservices=true
<% if (it.ingress.nginxClasses.length > 0) { %>
            - --providers.kubernetesingressnginx.ingressclass=<%= it.ingress.nginxClasses[0] %>
            - --providers.kubernetesingressnginx.controllerclass=<%= it.ingress.nginxController %>
            - --providers.kubernetesingressnginx.httpentrypoint=http
            - --providers.kubernetesingressnginx.httpsentrypoint=https
            - --providers.kubernetesingressnginx.upstreamkeepalivetimeout=1
            # Otherwise a pattern with `pathType: Prefix` rejects the whole Ingress.
            - --providers.kubernetesingressnginx.strictvalidatepathtype=false
            # Otherwise a buffer for responses limits requests to 1 MB, whatever their Ingress allows.
            - --providers.kubernetesingressnginx.proxybodysize=0
<% if (it.ingress.customHeaders.length > 0) { -%>
            - --providers.kubernetesingressnginx.globalallowedresponseheaders=<%= it.ingress.customHeaders.join() %>
<% } -%>
<% } %>
<% if (it.ingress.hasGatewayApi) { %>
            - --providers.kubernetesgateway=true
<% } %>
<% if (it.ingress.nginxClasses.length > 0 || it.ingress.hasGatewayApi) { %>
            # Only these providers' routes answer on HTTP. The redirection comes after all of them, also a default backend.
            - --entrypoints.https.asdefault=true
            - --entrypoints.http.http.redirections.entrypoint.priority=-2147483649
<% } %>
            # Follow changes of pods at once; the default is to wait for two seconds.
            - --providers.providersthrottleduration=200ms
            - --providers.file.filename=/configuration/certificates.yaml
            # For the kubelet and Prometheus alone: no port of the node leads here.
            - --entrypoints.traefik.address=:9000
            - --ping=true
            # Many servers close idle connections after 2 to 5 seconds. A request sent at that moment would fail (status 502).
            - --serverstransport.forwardingtimeouts.idleconntimeout=1s
            - --metrics.prometheus=true
            # Traefik asks the internet for new versions unless told not to.
            - --global.checknewversion=false
            - --global.sendanonymoususage=false
          ports:
            - name: http
              containerPort: <%= it.ingress.podPorts.http %>
              hostPort: 80
            - name: https
              containerPort: <%= it.ingress.podPorts.https %>
              hostPort: 443
          startupProbe:
            httpGet:
              path: /ping
              port: 9000
            periodSeconds: 2
            failureThreshold: 60
          readinessProbe:
            httpGet:
              path: /ping
              port: 9000
            timeoutSeconds: 5
          livenessProbe:
            httpGet:
              path: /ping
              port: 9000
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            requests:
              cpu: 30m
              memory: 96Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: configuration
              mountPath: /configuration
            - name: certificate
              mountPath: /certificate
<% if (it.ingress.nginxClasses.length > 0) { -%>
            # Buffered requests and responses go to files here.
            - name: buffers
              mountPath: /tmp
<% } -%>
      volumes:
<% if (it.ingress.nginxClasses.length > 0) { -%>
        - name: buffers
          emptyDir: {}
<% } -%>
        - name: configuration
          configMap:
            name: traefik
        - name: certificate
          secret:
            secretName: certificate
---
# Another way in: these ports of every node, the control plane's too, for load balancers outside the cluster.
apiVersion: v1
kind: Service
metadata:
  namespace: ingress
  name: ingress
spec:
  type: <%= it.ingress.type %>
  # A node with an instance of its own sends requests there, and not to a node that may just have failed.
  trafficDistribution: PreferSameNode
  selector:
    app: traefik
  ports:
    - name: http
      port: 80
      targetPort: http
      nodePort: <%= it.ingress.ports.http %>
    - name: https
      port: 443
      targetPort: https
      nodePort: <%= it.ingress.ports.https %>
