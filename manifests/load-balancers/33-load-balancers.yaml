# Addresses for Services of type LoadBalancer. They must belong to the network of the nodes, and to no host in it.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  namespace: load-balancers
  name: lab
spec:
  addresses: [<%= it.loadBalancers.addresses %>]
<% if (it.loadBalancers.isAnnounced) { -%>
---
# One node answers for each address when someone on the network asks who has it (ARP); another one if that node is lost.
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  namespace: load-balancers
  name: lab
<% } -%>
---
# Key with which the speakers talk to each other.
apiVersion: v1
kind: Secret
metadata:
  namespace: load-balancers
  name: speakers
data:
  secretkey: <%= it.loadBalancers.credentials.speakersToken %>
---
apiVersion: v1
kind: ServiceAccount
metadata:
  namespace: load-balancers
  name: metallb
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: load-balancers
rules:
  - apiGroups: [""]
    resources: [services, nodes, namespaces]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [services/status]
    verbs: [update]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # What it has done; it looks for these in all namespaces.
  - apiGroups: [metallb.io]
    resources: [configurationstates, configurationstates/status, servicel2statuses, servicel2statuses/status]
    verbs: ["*"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: load-balancers
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: load-balancers
subjects:
  - kind: ServiceAccount
    namespace: load-balancers
    name: metallb
---
# In its own namespace it also reads its settings.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  namespace: load-balancers
  name: metallb
rules:
  - apiGroups: [metallb.io]
    resources: ["*"]
    verbs: ["*"]
  - apiGroups: [""]
    resources: [pods, secrets, configmaps]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  namespace: load-balancers
  name: metallb
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: metallb
subjects:
  - kind: ServiceAccount
    namespace: load-balancers
    name: metallb
---
# Chooses the addresses.
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: load-balancers
  name: controller
  labels:
    app: controller
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: controller
  template:
    metadata:
      labels:
        app: controller
    spec:
      serviceAccountName: metallb
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          image: <%= it.image('load-balancers/controller') %>
          args: [-pod-name=$(POD), -port=0, -webhook-mode=disabled, -disable-cert-rotation]
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          resources:
            requests:
              cpu: 10m
              memory: 48Mi
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
---
# Answers for the addresses, on each worker.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  namespace: load-balancers
  name: speaker
  labels:
    app: speaker
spec:
  selector:
    matchLabels:
      app: speaker
  template:
    metadata:
      labels:
        app: speaker
    spec:
      serviceAccountName: metallb
      enableServiceLinks: false
      # The addresses belong to the network of the nodes.
      hostNetwork: true
      terminationGracePeriodSeconds: 2
      securityContext:
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: speaker
          image: <%= it.image('load-balancers/speaker') %>
          args:
            - -node-name=$(NODE)
            - -pod-name=$(POD)
            - -port=0
<% if (it.loadBalancers.hasOnlyControlPlanes) { -%>
            # kubeadm labels a control plane so that it announces no address.
            - -ignore-exclude-lb
<% } -%>
            # The speakers notice within seconds when one of them is lost; the cluster needs most of a minute.
            - -ml-bindaddr=$(ADDRESS)
            - -ml-labels=app=speaker
            - -ml-secret-key-path=/speakers
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ADDRESS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          resources:
            requests:
              cpu: 10m
              memory: 48Mi
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_RAW]
          volumeMounts:
            - name: speakers
              mountPath: /speakers
      volumes:
        - name: speakers
          secret:
            secretName: speakers
