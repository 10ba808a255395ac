const server = 'deployment/server-deployment'
const pod = '/spec/template/spec'

/** JSON patches with the checks of the file manager's rubric that they fail, in an order in which those passed before. */
export const fileManagerMistakes = (
  [
    ['broker', 'deployment/broker-deployment', '/spec/replicas', 2],
    ['broker-port', 'service/broker-service', '/spec/ports/0/nodePort', 32012],
    ['server-port', 'service/server-service', '/spec/ports/0/nodePort', 32011],
    ['nfs-volume', 'pv/nfs-pv', '/spec/capacity/storage', '1Gi'],
    ['balanced', 'service/server-service', '/spec/selector/tier', 'none'],
    ['replicas', server, '/spec/replicas', 2],
    ['server', server, '/spec/replicas', 0],
    ['shared-folder nfs-claim', server, `${pod}/containers/0/volumeMounts/1/mountPath`, '/data'],
  ] as const
).map(([ids, object, path, value]) => ({
  ids: ids.split(' '),
  object,
  patch: JSON.stringify([{ op: 'add', path, value }]),
}))
