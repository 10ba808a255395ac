/**
 * A poor line in front of HTTPS servers: a round trip takes 400 ms, and one request in ten gets a 503. Only the TCP
 * handshake is not delayed, which would need netem.
 *
 *   node poor-line.ts FOLDER PORT_OFFSET ADDRESS:PORT ...
 *
 * Each server listens on its port plus the offset. FOLDER has server.crt and server.key. Prints each failed request.
 */
import { readFile } from 'node:fs/promises'
import { Agent, createServer, request } from 'node:https'
import { connect, createServer as createTcpServer } from 'node:net'
import { join } from 'node:path'
import { pipeline, Transform } from 'node:stream'
import { bindPort } from '../../../engine/connection/testing/port.ts'

const [folder = '', offset = '', ...places] = process.argv.slice(2)
const [cert, key] = await Promise.all(['server.crt', 'server.key'].map(name => readFile(join(folder, name))))
const agent = new Agent({ keepAlive: true, rejectUnauthorized: false })
const oneWayMilliseconds = 200
const ignoreErrors = (): void => undefined
let count = 0

const delay = (): Transform =>
  new Transform({
    transform(chunk, _, done) {
      setTimeout(() => this.push(chunk), oneWayMilliseconds)
      done()
    },
    flush: done => void setTimeout(done, oneWayMilliseconds),
  })

for (const place of places) {
  const [host = '', port = ''] = place.split(':')
  const front = createServer({ cert, key }, (asked, response) => {
    const { method, url: path, headers } = asked
    if (++count % 10 === 0) {
      process.stdout.write(`503 ${headers.host} ${path}\n`)
      return void response.writeHead(503).end()
    }
    const passed = request({ host, port: Number(port) + Number(offset), method, path, headers, agent }, answer =>
      pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), ignoreErrors),
    )
    passed.on('error', () => response.destroy())
    pipeline(asked, passed, ignoreErrors)
  })
  front.keepAliveTimeout = 0
  const frontPort = await bindPort(front)
  const line = createTcpServer({ allowHalfOpen: true }, socket => {
    const inner = connect({ host: '127.0.0.1', port: frontPort, allowHalfOpen: true })
    pipeline(socket, delay(), inner, ignoreErrors)
    pipeline(inner, delay(), socket, ignoreErrors)
  })
  await bindPort(line, Number(port), host)
}
process.stdout.write('listening\n')
