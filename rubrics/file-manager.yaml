# yaml-language-server: $schema=schema.json
# The task sheet is file-manager.md. The broker and the servers are found by their ports, so any names will do.
name: file-manager
title: A distributed file manager
replaces:
  - be707505b6c575b69f2c7818ede2a603a96bf67466d4653c0011ec559bdea9d8 # andamio 0.5.0
  - 7bbff5febaa195ef297a4bf1702e3d60c8f9642d484483b2b66dec535c912e6e # andamio 0.6.0 to 0.8.0
  - 965f4005933cc914537dbb3355d74be73f69e8a897ceea2889f844103af714b0 # andamio 0.9.0 and 0.10.0
checks:
  # The lab: 1 point
  - id: nodes
    title: Four nodes are Ready
    points: 0.5
    get: nodes
    count: { atLeast: 4 }
    expect: { status.conditions: { some: { type: Ready, status: 'True' } } }
    hint: The lab needs a control plane and three workers. andamio status names the cause of trouble.
  - id: export
    title: The storage host exports its folder to the nodes alone
    points: 0.5
    verify: S1-A8
    hint: andamio up repairs the export.

  # Basic: 4 points
  - id: broker
    title: One broker is ready
    points: 1
    get: deployments
    serves: 32002
    count: 1
    expect: { spec.replicas: 1 }
    rollout: complete
    hint: Exactly one broker must run. See kubectl describe deployment {name}.
  - id: server
    title: A server is ready
    points: 1
    get: deployments
    serves: 32001
    where: { status.readyReplicas: { atLeast: 1 } }
    hint: See kubectl logs deployment/{name}. A server needs the address of the broker.
  - id: broker-port
    title: The broker has the NodePort 32002
    points: 0.5
    get: services
    serves: 32002
    where: { spec.ports: { some: { port: 32002, nodePort: 32002 } } }
    hint: The Service {name} needs type NodePort, and 32002 as both port and nodePort.
  - id: server-port
    title: The servers have the NodePort 32001
    points: 0.5
    get: services
    serves: 32001
    where: { spec.ports.nodePort: 32001 }
    hint: The Service {name} needs type NodePort and nodePort 32001.
  - id: reachable
    title: Both NodePorts lead to pods that listen
    points: 1
    nodePorts: [32001, 32002]
    hint: Compare the targetPort of each Service with the port on which its pods listen.

  # Advanced 1: 2 points
  - id: replicas
    title: Three servers are ready
    points: 1
    get: deployments
    serves: 32001
    expect: { spec.replicas: { atLeast: 3 } }
    rollout: complete
    hint: '{name} needs three or more pods, all ready and up to date. See kubectl describe deployment {name}.'
  - id: balanced
    title: The Service spreads connections over three servers
    points: 0.5
    get: endpointslices
    serves: 32001
    distinct: { 'endpoints[conditions.ready=true].targetRef.name': { atLeast: 3 } }
    hint: The selector of that Service must match three ready pods.
  - id: shared-folder
    title: The servers keep their files on a claim
    points: 0.5
    get: deployments
    serves: 32001
    mounts: { /app/FileManagerDir: { claim: { exists: true } } }
    hint: In {name}, mount a PersistentVolumeClaim at /app/FileManagerDir.

  # Advanced 2: 3 points
  - id: spread
    title: The servers run on three nodes
    points: 1
    get: pods
    serves: 32001
    where: { status.conditions: { some: { type: Ready, status: 'True' } } }
    distinct: { spec.nodeName: { atLeast: 3 } }
    hint: Three servers need a podAntiAffinity on kubernetes.io/hostname, and no nodeSelector. See kubectl get pods -o wide.
  - id: nfs-volume
    title: An NFS volume is bound to its claim
    points: 0.5
    get: persistentvolumes
    where:
      spec.nfs.path: /mnt/nfs-share
      spec.accessModes: ReadWriteMany
      spec.capacity.storage: { atLeast: 5Gi }
      status.phase: Bound
    hint: The volume and its claim need 5Gi, ReadWriteMany and the same storageClassName. See kubectl get pv,pvc.
  - id: nfs-claim
    title: The servers use that claim
    points: 0.5
    get: deployments
    serves: 32001
    mounts: { /app/FileManagerDir: { persistentVolume.spec.nfs.path: /mnt/nfs-share } }
    hint: In {name}, the volume at /app/FileManagerDir needs the claimName of the NFS volume's claim.
  - id: nfs-mounted
    title: Every worker has the volume mounted
    points: 1
    on: workers
    run: grep -qs '/FileManagerDir nfs' /proc/[0-9]*/mounts
    hint: Each worker needs a running server. kubectl describe pod shows why a mount fails.
