# The lab's NFS export, the same for servers on any node. Bound by name: no provisioner takes part.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: nfs-pv
spec:
  capacity:
    storage: 5Gi
  accessModes: [ReadWriteMany]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: ""
  # No caching of directory attributes or failed lookups, so that all servers list a new file at once.
  mountOptions: <%= it.storage.mountOptions('lookupcache=pos', 'acdirmin=0', 'acdirmax=0') %>
  claimRef:
    namespace: default
    name: nfs-pvc
  nfs:
    server: <%= it.storage.address %>
    path: <%= it.storage.path %>
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: nfs-pvc
spec:
  accessModes: [ReadWriteMany]
  storageClassName: ""
  volumeName: nfs-pv
  resources:
    requests:
      storage: 5Gi
