const server = 'deployment/server-deployment'
const pod = '/spec/template/spec'

/** A JSON patch for each check of the file manager's rubric that it must fail, in an order in which it passed before. */
export const fileManagerMistakes = (
  [
    ['broker', 'deployment/broker-deployment', '/spec/replicas', 2],
    ['broker-port', 'service/broker-service', '/spec/ports/0/nodePort', 32012],
    ['server-port', 'service/server-service', '/spec/ports/0/nodePort', 32011],
    ['nfs-volume', 'pv/nfs-pv', '/spec/capacity/storage', '1Gi'],
    ['balanced', 'service/server-service', '/spec/selector/tier', 'none'],
    ['replicas', server, '/spec/replicas', 2],
    ['server', server, '/spec/replicas', 0],
    ['shared-folder', server, `${pod}/containers/0/volumeMounts/1/mountPath`, '/data'],
    ['nfs-claim', server, `${pod}/volumes/1/persistentVolumeClaim/claimName`, 'local-pvc'],
  ] as const
).map(([id, object, path, value]) => ({ id, object, patch: JSON.stringify([{ op: 'add', path, value }]) }))
