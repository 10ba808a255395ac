/**
 * Package servers under upstream's names, and the DNS for them and the registry, in the lab's namespace.
 *
 *   node server.ts FOLDER ADDRESS PORT REGISTRY_ADDRESS BEYOND
 *
 * FOLDER has a folder for each package host, server.crt and server.key. Prints each request as a line `HOST PATH`.
 */
import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { createServer } from 'node:https'
import { join, normalize } from 'node:path'
import { bindPort } from '../../../engine/connection/testing/port.ts'
import { machineArchives } from '../../../engine/provider/apt-sources.ts'
import { serveDns } from './dns.ts'
import { forwardedHosts, packageHosts, registryHosts } from './names.ts'

const [folder = '', address = '', port = '', registryAddress = '', beyond = ''] = process.argv.slice(2)
const [cert, key] = await Promise.all(['server.crt', 'server.key'].map(name => readFile(join(folder, name))))

const server = createServer({ cert, key }, async (request, answer) => {
  const { host = '' } = request.headers
  const path = normalize(decodeURIComponent(new URL(request.url ?? '/', 'https://here').pathname))
  process.stdout.write(`${host} ${path}\n`)
  // Clients that use the address instead of the lab's DNS put the host's name first in the path.
  const file = packageHosts.includes(host) ? join(folder, host, path) : join(folder, path)
  const found = await stat(file).catch(() => undefined)
  if (!found?.isFile() || file.endsWith('.key') !== /Release\.key$/.test(file)) return answer.writeHead(404).end()
  answer.writeHead(200, { 'content-length': found.size })
  createReadStream(file).pipe(answer)
})
await serveDns(
  address,
  new Map([
    ...packageHosts.map(name => [name, address] as const),
    ...registryHosts.map(name => [name, registryAddress] as const),
  ]),
  { server: beyond, names: [...forwardedHosts, ...(await machineArchives()).map(({ uri }) => new URL(uri).hostname)] },
)
await bindPort(server, Number(port), address)
process.stdout.write('ready\n')
