# By hand: an administrator describes a volume, a developer claims one, and the cluster matches them by class, size and
# access mode. The claim gets the whole volume, which is larger than it asked for.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: volumen1
spec:
  capacity:
    storage: 20Gi
  accessModes: [ReadWriteOnce]
  # The name is all that the two have in common: there is no such StorageClass.
  storageClassName: rapidito-redundante
  persistentVolumeReclaimPolicy: Retain
  nfs:
    server: <%= it.storage.address %>
    path: <%= it.storage.path %>/<%= it.lessons.folder %>
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: lessons
  name: pvc-datos-mariadb
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: rapidito-redundante
  resources:
    requests:
      storage: 10Gi
---
# By a provisioner: a claim with one of these classes gets a volume made for it. In a company, each class leads to other
# devices. A lab has one disk for each node and one NFS export, so `lento` is as fast as `rapidito`.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: rapidito
provisioner: andamio.dev/local
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: lento
provisioner: andamio.dev/local
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: lento-compartido
provisioner: andamio.dev/nfs
mountOptions: <%= it.storage.mountOptions() %>
---
# All nodes write to this one: see `every-node`.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  namespace: lessons
  name: shared
spec:
  accessModes: [ReadWriteMany]
  storageClassName: lento-compartido
  resources:
    requests:
      storage: 10Mi
