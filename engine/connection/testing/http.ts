// Servers on loopback that are closed when their test ends.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { connect, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import { writeFolder } from '../../testing/scratch.ts'
import { bindPort, findFreePort } from './port.ts'

/** Like `bindPort`, until the test ends. */
export function listen(server: Server, port?: number, address?: string): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', socket => sockets.push(socket.on('error', () => undefined)))
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return bindPort(server, port, address)
}

type KeyPair = { readonly certificate: string; readonly key: string }

/** Starts an HTTP or HTTPS server and returns its URL. */
export async function serve(respond: RequestListener, tls?: KeyPair): Promise<string> {
  const server = tls ? createTlsServer({ cert: tls.certificate, key: tls.key }, respond) : createServer(respond)
  return `${tls ? 'https' : 'http'}://127.0.0.1:${await listen(server)}`
}

export const proxyPassword = 'campus-secret'

/** Starts tinyproxy, for the user `ana`. `respond` handles the proxied requests for every host name. */
export async function startProxy(respond: RequestListener, tls?: KeyPair): Promise<{ host: string; log(): string }> {
  const { port: target } = new URL(await serve(respond, tls))
  const internet = createServer(respond).on('connect', (_, socket) => {
    socket.write('HTTP/1.1 200 Connection established\r\n\r\n')
    socket.pipe(connect(Number(target), '127.0.0.1').on('error', () => undefined)).pipe(socket)
  })
  const [upstream, port] = [await listen(internet), await findFreePort()]
  const folder = writeFolder()
  const settings = [
    'Listen 127.0.0.1',
    `Port ${port}`,
    `BasicAuth ana ${proxyPassword}`,
    `Upstream http 127.0.0.1:${upstream}`,
    `LogFile "${folder}/log"`,
  ]
  writeFileSync(join(folder, 'conf'), `${settings.join('\n')}\n`)
  const proxy = spawn('tinyproxy', ['-d', '-c', join(folder, 'conf')], { stdio: 'ignore' })
  onTestFinished(() => void proxy.kill('SIGKILL'))
  await vi.waitFor(() => once(connect(port, '127.0.0.1').end().resume(), 'close'), { timeout: 10_000 })
  return { host: `127.0.0.1:${port}`, log: () => readFileSync(join(folder, 'log'), 'utf8') }
}

/** The lower-case variables win over any that the tests were started with. */
export const proxyVariables = (url: string) => ({ http_proxy: url, https_proxy: url, no_proxy: '.direct.test' })

export function useProxy(url: string): void {
  for (const [name, value] of Object.entries(proxyVariables(url))) vi.stubEnv(name, value)
}
