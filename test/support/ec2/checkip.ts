import { once } from 'node:events'
import { createServer } from 'node:https'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'

export const checkipName = 'checkip.amazonaws.com'

/** A stand-in for Amazon's service that answers with the caller's address. `ca` has signed its certificate. */
export async function startCheckip(address: string): Promise<{ readonly ca: string; close(): void }> {
  const authority = await createCaCertificate('checkip', 2)
  const { certificate: cert, key } = await createServerCertificate(authority, [checkipName], 2)
  const server = createServer({ cert, key }, ({ socket }, response) => response.end(`${socket.remoteAddress}\n`))
  await once(server.listen(443, address), 'listening')
  return { ca: authority.certificate, close: () => server.close().closeAllConnections() }
}
