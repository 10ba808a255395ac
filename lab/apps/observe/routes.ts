/** Lists the addresses of an app's Ingress objects and routes, and probes them. */
import { request } from 'node:http'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { openWithTimeout } from '../../../engine/connection/failures.ts'
import { waitForResponse } from '../../../engine/connection/http-response.ts'
import { startTls } from '../../../engine/connection/start-tls.ts'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { listAttachments, listUnconditionalPaths } from '../../../kube/manifest/gateway/routes.ts'
import type { Outcome } from '../../../kube/manifest/judge/snapshot.ts'
import { stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { listNginxClasses } from '../../../systems/ingress/nginx.ts'

export interface Route {
  readonly scheme: 'http' | 'https'
  /** Undefined for any host. */
  readonly host: string | undefined
  /** A path that an Ingress or a route declares. Without it `/` is tried, where many APIs rightly return 404. */
  readonly path?: string
  /** The route has no redirect filter, so a redirect to HTTPS means that no route has matched. */
  readonly staysOnHttp?: boolean
  /** It is not an address for users, and is requested only to find a server error. */
  readonly isInner?: boolean
  /** The Ingress or route, and its reference to the Service for `path`. */
  readonly target?: { readonly object: AnyObject; readonly reference: unknown }
}

/**
 * One route for each host that the lab's controller serves, and an inner one for each further backend of that host: its
 * shortest path, up to where a pattern begins. `all` has the objects of the whole lab, because a Gateway may be another
 * app's.
 */
export function listRoutes(objects: readonly AnyObject[], all = objects): readonly Route[] {
  const candidates = objects.flatMap(object =>
    listRules(object, all).flatMap(({ host: pattern, paths, ...rule }) =>
      (paths.length > 0 ? paths : [undefined]).map(
        (written): Route => ({
          ...rule,
          host: pattern === '*' ? undefined : pattern.replace('*', 'www'),
          target: { object, reference: findReference(object, pattern, written) },
          ...(written !== undefined && { path: literalOf(written) }),
        }),
      ),
    ),
  )
  function pickShortest(keyOf: (route: Route) => string): readonly Route[] {
    const routes = new Map<string, Route>()
    for (const route of candidates) {
      const known = routes.get(keyOf(route))?.path
      if (!known || (route.path && route.path.length < known.length)) routes.set(keyOf(route), route)
    }
    return [...routes.values()]
  }
  const main = pickShortest(({ scheme, host }) => `${scheme} ${host}`)
  const ofBackends = pickShortest(({ scheme, host, target }) => JSON.stringify([scheme, host, target?.reference]))
  const isMain = (route: Route): boolean =>
    main.some(({ scheme, host, path }) => scheme === route.scheme && host === route.host && path === route.path)
  return [...main, ...ofBackends.filter(route => !isMain(route)).map(route => ({ ...route, isInner: true }))]
}

const literalOf = (path: string): string => path.replace(/(\.[*+]|[^-\w/.~]).*/, '') || '/'

function findReference(object: AnyObject, host: string, path: string | undefined): unknown {
  const rules = valuesAt(object, 'spec.rules')
  if (kindOf(object) !== 'Ingress') {
    const rule = rules.find(each => stringsAt(each, 'matches.path.value').includes(path ?? '')) ?? rules[0]
    return valuesAt(rule, 'backendRefs')[0]
  }
  const entry = rules
    .filter(rule => (stringsAt(rule, 'host')[0] || '*') === host)
    .flatMap(rule => valuesAt(rule, 'http.paths'))
    .find(each => (stringsAt(each, 'path')[0] ?? '/') === path)
  return [...valuesAt(entry, 'backend.service'), ...valuesAt(object, 'spec.defaultBackend.service')][0]
}

interface Rule extends Pick<Route, 'scheme' | 'staysOnHttp'> {
  readonly host: string
  readonly paths: readonly string[]
}

function listRules(object: AnyObject, all: readonly AnyObject[]): readonly Rule[] {
  if (kindOf(object) !== 'Ingress')
    return listAttachments(object, all).map(attachment => ({
      ...attachment,
      paths: listUnconditionalPaths(object),
      staysOnHttp: !stringsAt(object, 'spec.rules.filters.type').includes('RequestRedirect'),
    }))
  const [className = ''] = stringsAt(object, 'spec.ingressClassName')
  const isNginx = listNginxClasses(all).includes(className)
  if (className !== 'traefik' && !isNginx) return []
  const scheme = isNginx && valuesAt(object, 'spec.tls').length === 0 ? 'http' : 'https'
  const rules = valuesAt(object, 'spec.rules')
  return (rules.length > 0 ? rules : [{}]).map(rule => {
    const paths = stringsAt(rule, 'http.paths.path')
    return { scheme, host: stringsAt(rule, 'host')[0] || '*', paths: paths.length > 0 ? paths : ['/'] }
  })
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

async function get(
  connect: () => Promise<Duplex>,
  { scheme, host = 'localhost', path, staysOnHttp, isInner }: Route,
): Promise<Outcome> {
  const socket = await openWithTimeout(timeoutSeconds, connect()).catch((error: Error) => error)
  if (socket instanceof Error) return { text: socket.message, isFailure: true }
  socket.on('error', () => undefined)
  // Nothing secret is sent, and the lab's certificate does not cover every app's host.
  const secure = () => startTls({ socket, servername: isIP(host) ? '' : host, rejectUnauthorized: false })
  const sent = request({ path, host, defaultPort: 80, createConnection: scheme === 'https' ? secure : () => socket })
  const timer = setTimeout(() => sent.emit('error', new Error('timeout')), timeoutSeconds * 1000)
  // A NodePort may belong to a non-HTTP service, such as a database.
  const mustServe = path !== undefined && !isInner
  try {
    const { statusCode = 0, statusMessage, headers } = await waitForResponse(sent.end())
    const isUnmatched = statusCode === 404 || (staysOnHttp === true && headers.location === `https://${host}${path}`)
    return {
      status: statusCode,
      text: `${statusCode} ${statusMessage}`.trim(),
      isFailure: statusCode >= 500 || (isUnmatched && mustServe),
    }
  } catch {
    return { text: 'open, but no HTTP response', isFailure: mustServe }
  } finally {
    clearTimeout(timer)
    sent.destroy()
    socket.destroy()
  }
}
