apiVersion: v1
kind: PersistentVolume
metadata:
  name: nfs-pv
spec:
  capacity: { storage: 5Gi }
  accessModes: [ReadWriteMany]
  storageClassName: shared
  nfs:
    server: 172.31.76.253
    path: /mnt/nfs-share
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: nfs-pvc
spec:
  accessModes: [ReadWriteMany]
  storageClassName: shared
  resources:
    requests: { storage: 5Gi }
