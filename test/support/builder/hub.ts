import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { request as forward } from 'node:http'
import { createServer } from 'node:https'
import { join } from 'node:path'
import pRetry from 'p-retry'
import { createCaCertificate, createServerCertificate } from '../../../engine/pki/x509.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { registryProgram } from '../../../mirror/image-programs.ts'
import { folderOf } from '../../../mirror/step-key.ts'

const hubHost = 'registry-1.docker.io'
/** Has the same images, and needs this login. */
export const privateRegistry = { name: 'private.example.org', login: 'ana:a-private-password' }

/** The text is from docs.docker.com/docker-hub/usage/pulls, the format from the OCI distribution specification. */
const rateLimit = {
  code: 'TOOMANYREQUESTS',
  message:
    'You have reached your pull rate limit. You may increase the limit by authenticating and upgrading: https://www.docker.com/increase-rate-limits',
}

/** Serves the store of a real docker-registry as Docker Hub and as a private registry. */
export async function startHub(store: string, address: string) {
  const [socketPath, settings] = [join(store, 'socket'), join(store, 'settings.json')]
  const storage = { filesystem: { rootdirectory: store } }
  await writeFile(settings, JSON.stringify({ version: '0.1', storage, http: { net: 'unix', addr: socketPath } }))
  const program = join(await folderOf(cacheFolder(), registryProgram), 'docker-registry')
  const registry = spawn('setpriv', ['--pdeathsig', 'KILL', program, 'serve', settings], { stdio: 'ignore' })
  await pRetry(() => assert(existsSync(socketPath), 'the registry listens'), { minTimeout: 50 })

  const ca = await createCaCertificate('stand-in for Docker Hub', 2)
  const { certificate, key } = await createServerCertificate(ca, [hubHost, privateRegistry.name], 2)
  const server = createServer({ cert: certificate, key }, (request, response) => {
    const { method, headers, url: path = '' } = request
    const refuse = (status: number, error: object, more = {}) =>
      response
        .writeHead(status, { 'content-type': 'application/json', ...more })
        .end(JSON.stringify({ errors: [error] }))
    hub.requests++
    if (headers.host === privateRegistry.name && headers.authorization !== `Basic ${btoa(privateRegistry.login)}`)
      refuse(
        401,
        { code: 'UNAUTHORIZED', message: 'authentication required' },
        { 'www-authenticate': 'Basic realm="private"' },
      )
    else if (hub.isRateLimited && path.includes('/manifests/')) refuse(429, rateLimit, { 'retry-after': '0' })
    else
      forward({ socketPath, method, headers, path }, answer =>
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
      ).end()
  })
  const hub = {
    requests: 0,
    isRateLimited: false,
    /** Makes a host find and trust it. */
    hostScript: sh`
echo ${address} ${hubHost} ${privateRegistry.name} >>/etc/hosts
printf %s ${ca.certificate} >/usr/local/share/ca-certificates/hub.crt
update-ca-certificates >/dev/null`,
    stop(): void {
      server.close().closeAllConnections()
      registry.kill('SIGKILL')
    },
  }
  await once(server.listen(443, address), 'listening')
  return hub
}
