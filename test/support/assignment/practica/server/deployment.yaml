apiVersion: apps/v1
kind: Deployment
metadata:
  name: server-deployment
spec:
  replicas: 3
  selector:
    matchLabels: { app: server }
  template:
    metadata:
      labels: { app: server }
    spec:
      containers:
        - name: server
          image: student/server:v1
          resources:
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: files, mountPath: /app/FileManagerDir }
      volumes:
        - name: files
          persistentVolumeClaim: { claimName: nfs-pvc }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: server }
          matchLabelKeys: [pod-template-hash]
