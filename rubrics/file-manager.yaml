# yaml-language-server: $schema=schema.json
# The task sheet is file-manager.md.
name: file-manager
title: A distributed file manager
replaces:
  - be707505b6c575b69f2c7818ede2a603a96bf67466d4653c0011ec559bdea9d8 # andamio 0.5.0
  - 7bbff5febaa195ef297a4bf1702e3d60c8f9642d484483b2b66dec535c912e6e # andamio 0.6.0 to 0.8.0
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
    get: deployment/broker-deployment
    expect: { spec.replicas: 1 }
    rollout: complete
    hint: See kubectl describe deployment broker-deployment.
  - id: server
    title: A server is ready
    points: 1
    get: deployment/server-deployment
    expect: { status.readyReplicas: { atLeast: 1 } }
    hint: See kubectl logs deployment/server-deployment. A server needs the address of the broker.
  - id: broker-port
    title: The broker has the NodePort 32002
    points: 0.5
    get: service/broker-service
    expect: { spec.selector.app: broker, spec.ports: { some: { port: 32002, nodePort: 32002 } } }
    hint: The Service needs type NodePort, and 32002 as both port and nodePort.
  - id: server-port
    title: The servers have the NodePort 32001
    points: 0.5
    get: service/server-service
    expect: { spec.selector.app: server, spec.ports.nodePort: 32001 }
    hint: The Service needs type NodePort and nodePort 32001.
  - id: reachable
    title: Both NodePorts lead to pods that listen
    points: 1
    nodePorts: [32001, 32002]
    hint: Compare the targetPort of each Service with the port on which its pods listen.

  # Advanced 1: 2 points
  - id: replicas
    title: Three servers are ready
    points: 1
    get: deployment/server-deployment
    expect: { spec.replicas: { atLeast: 3 } }
    rollout: complete
    hint: Set replicas to 3, and see kubectl rollout status deployment/server-deployment.
  - id: balanced
    title: The Service spreads connections over three servers
    points: 0.5
    get: endpointslices
    selector: kubernetes.io/service-name=server-service
    distinct: { 'endpoints[conditions.ready=true].targetRef.name': { atLeast: 3 } }
    hint: The selector of server-service must match three ready pods.
  - id: shared-folder
    title: The servers keep their files on a claim
    points: 0.5
    get: deployment/server-deployment
    mounts: { /app/FileManagerDir: { claim: { exists: true } } }
    hint: Mount a PersistentVolumeClaim at /app/FileManagerDir.

  # Advanced 2: 3 points
  - id: spread
    title: The servers run on three nodes
    points: 1
    get: pods
    selector: app=server
    where: { status.conditions: { some: { type: Ready, status: 'True' } } }
    distinct: { spec.nodeName: { atLeast: 3 } }
    hint: Remove the nodeSelector, and add a preferred podAntiAffinity on kubernetes.io/hostname.
  - id: nfs-volume
    title: An NFS volume is bound to its claim
    points: 0.5
    get: persistentvolume/nfs-pv
    expect:
      spec.nfs.path: /mnt/nfs-share
      spec.accessModes: ReadWriteMany
      spec.capacity.storage: { atLeast: 5Gi }
      spec.claimRef.name: nfs-pvc
      status.phase: Bound
    hint: Volume and claim need the same access mode and storageClassName. See kubectl describe pvc nfs-pvc.
  - id: nfs-claim
    title: The servers use that claim
    points: 0.5
    get: deployment/server-deployment
    mounts: { /app/FileManagerDir: { claim: nfs-pvc } }
    hint: Name nfs-pvc as the claimName of the volume at /app/FileManagerDir.
  - id: nfs-mounted
    title: Every worker has the volume mounted
    points: 1
    on: workers
    run: grep -q '/kubernetes.io~nfs/nfs-pv nfs' /proc/mounts
    hint: Each worker needs a running server. kubectl describe pod shows why a mount fails.
