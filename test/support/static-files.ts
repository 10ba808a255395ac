import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join, normalize } from 'node:path'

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
  await new Promise<void>((done, fail) => {
    server.once('error', fail)
    server.listen(0, address, done)
  })
  const bound = server.address()
  if (bound === null || typeof bound === 'string') throw new Error('the server has no port')
  const close = () => {
    server.close()
    server.closeAllConnections()
  }
  return { url: `http://${address}:${bound.port}`, close }
}
