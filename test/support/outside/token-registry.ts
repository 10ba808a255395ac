import { type ChildProcess, spawn } from 'node:child_process'
import { createPrivateKey, randomUUID, sign, X509Certificate } from 'node:crypto'
import { openSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:https'
import { connect } from 'node:net'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { bindPort, findFreePort } from '../../../engine/connection/testing/port.ts'
import { openCa } from '../../../engine/pki/authority.ts'
import { until } from '../until.ts'

const host = '127.0.0.1'
const names = { service: 'the registry', issuer: 'starting the token server' }

/**
 * A real registry outside the lab that requires tokens as Docker Hub does, and the server that issues them for a
 * password. Like a cloud's blob storage, it answers downloads with 307.
 */
export interface TokenRegistry {
  /** As in names of images. */
  readonly name: string
  /** Its storage folder, in docker-registry's layout. */
  readonly store: string
  readonly caFile: string
  /** Issued tokens in order, as `somebody: repository:somebody/probe:pull,push`. */
  readonly given: readonly string[]
  stop(): void
}

export async function startTokenRegistry(
  program: string,
  folder: string,
  account: string,
  password: string,
): Promise<TokenRegistry> {
  const authority = await openCa(folder, 'outside')
  const pair = await authority.server('registry', [host])
  const own = (name: string): string => join(folder, 'pki', name)
  const given: string[] = []
  const tokens = createServer({ key: pair.key.reveal(), cert: pair.certificate }, (request, answer) => {
    const url = new URL(request.url ?? '', `https://${host}`)
    const scope = url.searchParams.get('scope') ?? ''
    if (request.headers.authorization !== `Basic ${btoa(`${account}:${password}`)}`) return answer.writeHead(401).end()
    given.push(`${account}: ${scope}`)
    const [type, name = '', actions = ''] = scope.split(':')
    const access = name.startsWith(`${account}/`) ? [{ type, name, actions: actions.split(',') }] : []
    return answer.end(
      JSON.stringify({ token: jwt(pair.certificate, pair.key.reveal(), account, access), expires_in: 300 }),
    )
  })
  const realm = `https://${host}:${await bindPort(tokens)}/token`
  const port = await findFreePort()
  const store = join(folder, 'store')
  await mkdir(store)
  const settings = {
    version: 0.1,
    log: { level: 'warn' },
    storage: { filesystem: { rootdirectory: store } },
    // Nothing listens there, because nothing is pulled.
    middleware: { storage: [{ name: 'redirect', options: { baseurl: `https://${host}:1/` } }] },
    http: { addr: `${host}:${port}`, tls: { certificate: own('registry.crt'), key: own('registry.key') } },
    auth: { token: { realm, ...names, rootcertbundle: own('ca.crt') } },
  }
  await writeFile(join(folder, 'registry.yml'), stringify(settings))
  const log = openSync(join(folder, 'registry.log'), 'w')
  const child = spawn(program, ['serve', join(folder, 'registry.yml')], { stdio: ['ignore', log, log] })
  await answering(port, child)
  const stop = () => {
    child.kill()
    tokens.closeAllConnections()
    tokens.close()
  }
  return { name: `${host}:${port}`, store, caFile: own('ca.crt'), given, stop }
}

/** Creates a JSON Web Token, signed with the key of the included certificate. */
function jwt(certificate: string, key: string, subject: string, access: readonly object[]): string {
  const now = Math.floor(Date.now() / 1000)
  const x5c = [new X509Certificate(certificate).raw.toString('base64')]
  const claims = {
    iss: names.issuer,
    sub: subject,
    aud: names.service,
    jti: randomUUID(),
    access,
    iat: now,
    nbf: now - 60,
    exp: now + 300,
  }
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')
  const text = `${part({ typ: 'JWT', alg: 'ES256', x5c })}.${part(claims)}`
  const signature = sign('sha256', Buffer.from(text), { key: createPrivateKey(key), dsaEncoding: 'ieee-p1363' })
  return `${text}.${signature.toString('base64url')}`
}

async function answering(port: number, child: ChildProcess): Promise<void> {
  await until('the registry listens', 20, () => {
    if (child.exitCode !== null) throw new Error(`the registry ended with status ${child.exitCode}`)
    return new Promise<boolean>(done => {
      const socket = connect(port, host, () => done(true)).once('error', () => done(false))
      socket.once('connect', () => socket.destroy())
    })
  })
}
