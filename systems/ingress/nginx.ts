/** Traefik's provider for Ingress objects that were written for ingress-nginx. */
import { kindOf } from '../../kube/api/kinds.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { fieldAt } from '../../kube/manifest/read/parsed.ts'
import { stringsAt } from '../../kube/manifest/references.ts'

/** The provider's class, also where an app brings ingress-nginx. */
export const nginxClass = 'traefik-nginx'

export const nginxController = `andamio.dev/${nginxClass}`

/** The provider's classes, the preferred one first. `objects` may have a class `nginx` of another controller. */
export function listNginxClasses(objects: readonly AnyObject[]): readonly [string, ...string[]] {
  const own = objects.find(object => kindOf(object) === 'IngressClass' && object.metadata.name === 'nginx')
  return own && !stringsAt(own, 'spec.controller').includes(nginxController) ? [nginxClass] : ['nginx', nginxClass]
}

export const isNginxAnnotation = (key: string): boolean => /^nginx\.(ingress\.kubernetes\.io|org)\//.test(key)

const prefix = 'nginx.ingress.kubernetes.io/'

/**
 * The annotations that work with Traefik 3.7.1 and the lab's settings; test/api/nginx-annotations.e2e.ts tries each.
 * `proxy-next-upstream` is left out, because it makes Traefik refuse large requests.
 */
export const supportedAnnotations: readonly string[] = `
  use-regex rewrite-target app-root x-forwarded-prefix server-alias default-backend custom-headers custom-http-errors
  force-ssl-redirect ssl-redirect from-to-www-redirect permanent-redirect permanent-redirect-code temporal-redirect
  temporal-redirect-code ssl-passthrough backend-protocol whitelist-source-range allowlist-source-range
  auth-type auth-secret auth-realm auth-secret-type auth-url auth-signin auth-response-headers auth-method
  auth-tls-secret auth-tls-verify-client auth-tls-pass-certificate-to-upstream enable-global-auth
  affinity affinity-canary-behavior session-cookie-name session-cookie-secure session-cookie-path session-cookie-domain
  session-cookie-samesite session-cookie-max-age session-cookie-expires service-upstream upstream-hash-by upstream-vhost
  canary canary-by-cookie canary-by-header canary-by-header-pattern canary-by-header-value canary-weight
  canary-weight-total enable-cors cors-allow-credentials cors-allow-headers cors-allow-methods cors-allow-origin
  cors-expose-headers cors-max-age limit-rpm limit-rps limit-burst-multiplier limit-connections
  proxy-ssl-secret proxy-ssl-verify proxy-ssl-name proxy-ssl-server-name proxy-http-version
  proxy-connect-timeout proxy-read-timeout proxy-send-timeout proxy-next-upstream-timeout
  proxy-next-upstream-tries proxy-request-buffering proxy-body-size client-body-buffer-size
  proxy-buffering proxy-buffer-size proxy-buffers-number proxy-max-temp-file-size`
  .trim()
  .split(/\s+/)

export const supportedAnnotation = new RegExp(`^${prefix.replaceAll('.', '\\.')}(${supportedAnnotations.join('|')})$`)

export const isSupportedAnnotation = (key: string): boolean => supportedAnnotation.test(key)

type Annotations = Readonly<Record<string, string>>

/** Traefik limits only the requests that it buffers. nginx buffers by default, except for gRPC. */
export function impliedAnnotations(given: Annotations): Annotations {
  const [limit = '0', protocol = '', buffering] = [
    'proxy-body-size',
    'backend-protocol',
    'proxy-request-buffering',
  ].map(name => given[prefix + name])
  const isNeeded = Number.parseInt(limit, 10) > 0 && buffering === undefined && !/^grpc/i.test(protocol)
  return isNeeded ? { [`${prefix}proxy-request-buffering`]: 'on' } : {}
}

/** The headers that these Ingress objects add to responses. Traefik answers with 503 unless it may add them. */
export function listCustomHeaders(objects: readonly AnyObject[]): readonly string[] {
  const names = objects.flatMap(
    ({ metadata }) => metadata.annotations?.[`${prefix}custom-headers`]?.split('/').at(-1) ?? [],
  )
  const headers = objects
    .filter(object => kindOf(object) === 'ConfigMap' && names.includes(object.metadata.name))
    .flatMap(object => Object.keys(fieldAt(object, ['data']) ?? {}))
  return [...new Set(headers)].filter(header => /^[\w.-]+$/.test(header)).sort()
}
