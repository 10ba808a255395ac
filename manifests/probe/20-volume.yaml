# The lab's NFS export, of which the probe's pods mount one folder. Bound by name, without a provisioner.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: probe-volume
spec:
  capacity:
    storage: 1Gi
  accessModes: [ReadWriteMany]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: ""
  mountOptions: <%= it.storage.mountOptions() %>
  claimRef:
    namespace: probe
    name: probe-claim
  nfs:
    server: <%= it.storage.address %>
    path: <%= it.storage.path %>
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: probe
  name: probe-claim
spec:
  accessModes: [ReadWriteMany]
  storageClassName: ""
  volumeName: probe-volume
  resources:
    requests:
      storage: 1Gi
