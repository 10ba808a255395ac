import { createServer, type Server } from 'node:http'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import { listen } from '../../engine/connection/testing/http.ts'
import { directPorts } from '../../engine/play/testing/ports.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { until } from './cluster-reader.ts'
import { sendRequest, untilAllRespond } from './http.ts'

suiteNeeds('ssh-keygen')

let server: Server

/** Starts a server that answers with these statuses in turn, and repeats the last one. Returns its URL. */
async function startServer(...statuses: readonly number[]): Promise<string> {
  const left = [...statuses]
  server = createServer((_, response) =>
    response.writeHead(left.length > 1 ? (left.shift() ?? 0) : (left[0] ?? 0)).end('told'),
  )
  return `http://127.0.0.1:${await listen(server)}/healthz`
}

function runWith(waits: unknown[]) {
  const waiting = (...words: unknown[]) => waits.push(words)
  return { signal: new AbortController().signal, ports: directPorts(), reach: () => ({ waiting }) }
}

it('waits for a node that forwards the port late, and names it', async () => {
  const waits: unknown[] = []
  const url = await startServer(503, 200)
  await untilAllRespond(runWith(waits), [url], 20)
  expect(waits).toEqual([['cluster', 'the NodePort on every node', 20, `GET ${url}: 503 told`]])
})

it('names every node that has not answered in time', async () => {
  const url = await startServer(503)
  const asking = untilAllRespond(runWith([]), [url, 'http://127.0.0.1:1/healthz'], 0)
  await expect(asking).rejects.toThrow(`GET ${url}: 503 told, GET http://127.0.0.1:1/healthz: connect ECONNREFUSED`)
})

it('a wait continues after a request without an answer', async () => {
  const waits: unknown[] = []
  const [run, url] = [runWith(waits), await startServer(200)]
  server.once('connection', socket => socket.destroy())
  await until(run, 'the page', 60, async () => {
    const response = await sendRequest('GET', url, { limitMs: 30_000, run })
    response.destroy()
    return true
  })
  expect(waits).toEqual([['cluster', 'the page', 60, expect.stringContaining(`GET ${url}: `)]])
})

it('a request times out after a garbage collection, too', async () => {
  setFlagsFromString('--expose-gc')
  const url = await startServer(200)
  server.removeAllListeners('request').on('request', () => runInNewContext('gc')())
  await expect(sendRequest('GET', url, { limitMs: 1000, run: runWith([]) })).rejects.toThrow('aborted due to timeout')
})
