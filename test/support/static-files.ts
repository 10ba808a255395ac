import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join, normalize } from 'node:path'
import { bindPort } from '../../engine/connection/testing/port.ts'

/** Serves a folder through plain HTTP at one address, like the web server of a package repository. */
export async function serveFolder(folder: string, address: string): Promise<{ url: string; close(): void }> {
  const server = createServer(async (request, answer) => {
    const path = normalize(decodeURIComponent(new URL(request.url ?? '/', 'http://here').pathname))
    const file = join(folder, path)
    const found = await stat(file).catch(() => undefined)
    if (!found?.isFile()) return answer.writeHead(404).end()
    answer.writeHead(200, { 'content-length': found.size })
    createReadStream(file).pipe(answer)
  })
  const port = await bindPort(server, 0, address)
  return { url: `http://${address}:${port}`, close: () => server.close().closeAllConnections() }
}
