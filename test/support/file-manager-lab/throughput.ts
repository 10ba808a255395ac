import assert from 'node:assert'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { stringify } from 'yaml'
import { figure, say } from '../log.ts'
import { until } from '../until.ts'
import { isReady, type Stage } from './stage.ts'
import { User } from './user.ts'

const MiB = 2 ** 20
const fileBytes = 128 * MiB
/** One for each worker shows that uploads work; a median that counts needs more. */
const rounds = process.env.STRICT_FIGURES ? 7 : 3
const nodePort = 32010
const name = 'plain-copy'

/**
 * Receiver of the plain copy: it reports its node, writes received data to a file on the same mount, syncs it, and
 * reports the size. No TLS, no hash.
 */
const receiver = `
const { createServer } = require('node:net')
const { openSync, fsync, closeSync, writev, unlinkSync } = require('node:fs')
const receive = socket => {
  const path = '/data/${name}-' + Math.random().toString(36).slice(2)
  let fd, size = 0, queued = 0, queue = [], writing = false, over = false
  const next = () => {
    if (writing) return
    if (queue.length > 0) {
      const [chunks, bytes] = [queue, queued]
      queue = []
      queued = 0
      writing = true
      socket.resume()
      writev(fd, chunks, size, (error, written) => {
        if (error || written !== bytes) throw error ?? new Error('a short write')
        size += bytes
        writing = false
        next()
      })
    } else if (over && fd !== undefined) {
      const done = fd
      fd = undefined
      fsync(done, () => {
        closeSync(done)
        unlinkSync(path)
        socket.end(size + '\\n')
      })
    } else if (over) socket.end()
  }
  socket.on('error', () => {})
  socket.on('data', chunk => {
    fd ??= openSync(path, 'w')
    queue.push(chunk)
    queued += chunk.length
    if (queued > 8388608 || queue.length > 1000) socket.pause()
    next()
  })
  socket.on('end', () => {
    over = true
    next()
  })
  socket.write(process.env.NODE + '\\n')
}
createServer({ allowHalfOpen: true, highWaterMark: 1048576 }, receive).listen(${nodePort})
`

const labels = { app: name }

function objects(image: string): readonly object[] {
  const container = {
    name,
    image,
    command: ['/usr/bin/node', '-e', receiver],
    env: [{ name: 'NODE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } }],
    readinessProbe: { tcpSocket: { port: nodePort }, periodSeconds: 2 },
    volumeMounts: [{ name: 'files', mountPath: '/data', subPath: 'FileManagerDir' }],
  }
  const pod = {
    securityContext: { runAsUser: 10001, runAsGroup: 10001 },
    containers: [container],
    volumes: [{ name: 'files', persistentVolumeClaim: { claimName: 'nfs-pvc' } }],
    terminationGracePeriodSeconds: 1,
  }
  const ports = [{ port: nodePort, targetPort: nodePort, nodePort }]
  return [
    {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { name, labels },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, labels },
      spec: { type: 'NodePort', selector: labels, ports },
    },
  ]
}

/**
 * Uploads with the real client, each followed by a plain copy of the same size through the same node to a pod on the
 * server's node. The figure is the median of their ratios, because the speed of a machine varies.
 */
export async function compareWithPlainCopy(stage: Stage, scratch: string): Promise<void> {
  const image = await stage.kubectl(
    `get deployment server-deployment -o jsonpath='{.spec.template.spec.containers[0].image}'`,
  )
  const yaml = objects(image.trim())
    .map(object => stringify(object))
    .join('---\n')
  await stage.kubectl(`apply -f - <<'end of objects'\n${yaml}end of objects`)
  const users: User[] = []
  try {
    const workers = await stage.workers()
    await until('a receiver on every worker', 120, async () => {
      const pods = await stage.objects(`pods --selector app=${name}`)
      return pods.filter(isReady).length === workers.length
    })
    const servers = await stage.objects('pods --selector app=server')
    const nodeOf = new Map(servers.map(({ metadata, spec }) => [metadata.name, spec?.nodeName ?? '']))
    const content = randomBytes(fileBytes)
    const ratios: number[] = []
    for (let round = 0; round < rounds; round++) {
      const address = workers[round % workers.length] ?? ''
      const user = await User.start(stage, `throughput-${process.pid}-${round}`, address, scratch)
      users.push(user)
      const upload = await user.upload(fileBytes)
      await user.end()
      assert(upload.ok, `the upload succeeds: ${upload.why}`)
      const node = nodeOf.get(user.connections[0]?.server ?? '') ?? ''
      const plain = await copy(address, node, content)
      ratios.push(plain / upload.seconds)
      const [uploaded, copied] = [fileBytes / MiB / upload.seconds, fileBytes / MiB / plain]
      say(`  by ${address} to ${node}: ${uploaded.toFixed(0)} MiB/s, plain ${copied.toFixed(0)} MiB/s`)
    }
    const median = ratios.sort((a, b) => a - b)[Math.floor(ratios.length / 2)] ?? 0
    figure('speed of an upload through a NodePort, relative to a plain copy', median, { atLeast: 0.8 }, 'times that')
  } finally {
    await Promise.all(users.map(user => user.end()))
    await stage.kubectl(`delete daemonset/${name} service/${name} --ignore-not-found`)
    await stage.remove(`throughput-${process.pid}-* ${name}-*`)
  }
}

/** Returns the seconds until the receiver on `node` has stored the content that was sent to `address`. */
async function copy(address: string, node: string, content: Buffer): Promise<number> {
  const socket = await receiverOn(address, node)
  const began = performance.now()
  socket.end(content)
  const [received] = (await once(socket, 'data')) as [Buffer]
  const seconds = (performance.now() - began) / 1000
  socket.destroy()
  assert(received.toString().trim() === String(content.length), `everything has arrived: ${received}`)
  return seconds
}

/** Reconnects until the cluster has selected the receiver on this node. */
async function receiverOn(address: string, node: string): Promise<Socket> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const socket = connect({ host: address, port: nodePort, allowHalfOpen: true })
    await once(socket, 'connect')
    const [greeting] = (await once(socket, 'data')) as [Buffer]
    if (greeting.toString().trim() === node) return socket
    socket.destroy()
  }
  throw new Error(`100 connections did not reach the receiver on ${node}`)
}
