// A stand-in for cloud.debian.org, for a test whose /etc is its own: see configureLibvirt.
import { createReadStream } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:https'
import { basename, dirname } from 'node:path'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import { bindPort } from '../../../engine/connection/testing/port.ts'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import { cloudImageUrl } from '../../../providers/vagrant/cloud-image.ts'

/** Serves `image` at the default URL, and adds its CA to `caFile`. */
export async function serveCloudImage(image: string, caFile: string): Promise<Server> {
  const { hostname, pathname } = new URL(cloudImageUrl)
  const authority = await createCaCertificate('cloud images', 2)
  const { key, certificate: cert } = await createServerCertificate(authority, [hostname], 2)
  const checksums = `${await hashOfFile(image, 'sha512', 'hex')}  ${basename(pathname)}\n`
  const server = createServer({ key, cert }, ({ url }, response) => {
    if (url === pathname) createReadStream(image).pipe(response)
    else if (url === `${dirname(pathname)}/SHA512SUMS`) response.end(checksums)
    else response.writeHead(404).end()
  })
  await bindPort(server, 443, '127.0.0.1')
  await appendFile(caFile, `\n${authority.certificate}`)
  await appendFile('/etc/hosts', `127.0.0.1 ${hostname}\n`)
  return server
}
