# Stays for people, and serves the lab's charts: kubectl -n default exec -it deploy/helm -- bash
apiVersion: apps/v1
kind: Deployment
metadata:
  name: helm
  annotations:
    andamio.dev/scratch: "true"
spec:
  selector:
    matchLabels:
      app: helm
  template:
    metadata:
      labels:
        app: helm
    spec:
      serviceAccountName: helm
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: helm
          image: <%= it.image('helm') %>
          # Values that charts name as ${PAGE_IMAGE}.
          env:
            - name: PAGE_IMAGE
              value: <%= it.image('page') %>
<% if (it.helm.stacks.includes('fullstack')) { -%>
            - name: FULLSTACK_IMAGE
              value: <%= it.image('fullstack/api') %>
<% } -%>
<% if (it.helm.stacks.includes('site')) { -%>
            - name: SITE_IMAGE
              value: <%= it.image('site/wordpress') %>
<% } -%>
          ports:
            - containerPort: 8080
          readinessProbe:
            httpGet:
              path: /index.yaml
              port: 8080
          resources:
            requests:
              cpu: 5m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: home
              mountPath: /home/helm
            - name: kubectl
              mountPath: /usr/local/bin/kubectl
              readOnly: true
      volumes:
        - name: home
          emptyDir: {}
        # The node's own, which has the cluster's version.
        - name: kubectl
          hostPath:
            path: /usr/bin/kubectl
            type: File
---
apiVersion: v1
kind: Service
metadata:
  name: charts
spec:
  selector:
    app: helm
  ports:
    - port: 80
      targetPort: 8080
