/** Lists the addresses of an app's Ingress objects, and probes them. */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import { within } from '../../engine/connection/failures.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { stringsAt, valuesAt } from '../../kube/manifest/references.ts'
import { nginxClass } from '../../systems/ingress/nginx.ts'

export interface Route {
  readonly scheme: 'http' | 'https'
  /** Undefined for any host. */
  readonly host: string | undefined
  /** A path that an Ingress declares. Without it `/` is tried, where many APIs rightly return 404. */
  readonly path?: string
}

/** One route for each host that the lab's controller serves: its shortest path, up to where a pattern begins. */
export function listRoutes(objects: readonly AnyObject[]): readonly Route[] {
  const routes = new Map<string | undefined, Route>()
  for (const ingress of objects.filter(object => kindOf(object) === 'Ingress')) {
    const [className] = stringsAt(ingress, 'spec.ingressClassName')
    if (className !== 'traefik' && className !== nginxClass) continue
    const scheme = className === nginxClass && valuesAt(ingress, 'spec.tls').length === 0 ? 'http' : 'https'
    const rules = valuesAt(ingress, 'spec.rules')
    for (const rule of rules.length > 0 ? rules : [{}]) {
      const host = stringsAt(rule, 'host')[0]?.replace('*', 'www') || undefined
      const paths = stringsAt(rule, 'http.paths.path').map(path => path.replace(/(\.[*+]|[^-\w/.~]).*/, ''))
      const [path = '/'] = paths.sort((one, other) => one.length - other.length)
      if (path.length < (routes.get(host)?.path?.length ?? Number.POSITIVE_INFINITY))
        routes.set(host, { scheme, host, path: path || '/' })
    }
  }
  return [...routes.values()]
}

export interface Outcome {
  /** `200 OK`, or why there is no response. */
  readonly text: string
  readonly isFailure: boolean
}

const timeoutSeconds = 3

/** Sends a GET. A failure is tried again for `retrySeconds`, because proxies learn of new pods a moment late. */
export function tryRoute(
  connect: () => Promise<Duplex>,
  route: Route,
  retrySeconds: number,
  signal?: AbortSignal,
): Promise<Outcome> {
  return pollUntil({ limitSeconds: retrySeconds, everySeconds: 0.25, signal }, async () => {
    const outcome = await get(connect, route)
    return outcome.isFailure ? notYet(outcome) : outcome
  })
}

async function get(connect: () => Promise<Duplex>, { scheme, host = 'localhost', path }: Route): Promise<Outcome> {
  const socket = await within(timeoutSeconds, connect()).catch((error: Error) => error)
  if (socket instanceof Error) return { text: socket.message, isFailure: true }
  socket.on('error', () => undefined)
  // Nothing secret is sent, and the lab's certificate does not cover every app's host.
  const secure = () => connectTls({ socket, servername: isIP(host) ? '' : host, rejectUnauthorized: false })
  const sent = request({ path, host, defaultPort: 80, createConnection: scheme === 'https' ? secure : () => socket })
  const timer = setTimeout(() => sent.emit('error', new Error('timeout')), timeoutSeconds * 1000)
  // A NodePort may be that of a database.
  const mustServe = path !== undefined
  try {
    sent.on('error', () => undefined).end()
    const [{ statusCode = 0, statusMessage }] = (await once(sent, 'response')) as [IncomingMessage]
    return {
      text: `${statusCode} ${statusMessage}`.trim(),
      isFailure: statusCode >= 500 || (statusCode === 404 && mustServe),
    }
  } catch {
    return { text: 'open, but no HTTP response', isFailure: mustServe }
  } finally {
    clearTimeout(timer)
    sent.destroy()
    socket.destroy()
  }
}
