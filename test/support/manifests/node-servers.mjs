// What the API server asks of nodes and pods: logs at the kubelet's port, and at 443 the discovery document by which an
// APIService counts as available. A thread of its own answers in time while the proof reads manifests.
import { once } from 'node:events'
import { createServer } from 'node:https'
import { parentPort, workerData as tls } from 'node:worker_threads'

const kubelet = createServer(tls, (_, response) =>
  response.end('connecting to the database\npanic: no such table: orders\n'),
)

const apiService = createServer(tls, ({ url = '' }, response) => {
  const groupVersion = /^\/apis\/([^/]+\/[^/?]+)(\?|$)/.exec(url)?.[1]
  response.writeHead(groupVersion ? 200 : 404, { 'content-type': 'application/json' })
  response.end(JSON.stringify({ apiVersion: 'v1', kind: 'APIResourceList', groupVersion, resources: [] }))
})

await Promise.all([once(kubelet.listen(10250), 'listening'), once(apiService.listen(443), 'listening')])
parentPort?.postMessage('listening')
