/** Keeps an Ingress from being served without the authentication or the access rules that it asks for. */
import { kindOf } from '../api/kinds.ts'
import type { AnyObject } from '../api/objects.ts'
import { stringsAt, valuesAt } from './references.ts'

/** No controller has this class. Unlike a refusal of the app, it also closes a route that is open already. */
export const withheldClass = 'not-served'
const reasonAnnotation = 'andamio.dev/not-served'

/** The cause and the fix, if the lab does not serve this Ingress. */
export const findWithheldReason = ({ metadata }: AnyObject): string | undefined =>
  metadata.annotations?.[reasonAnnotation]

const exposure = 'it would expose what'

export const isWithheldForAnother = (ingress: AnyObject): boolean =>
  findWithheldReason(ingress)?.startsWith(exposure) ?? false

/** Of Kong, APISIX, NGINX Inc., Skipper and Pomerium. Their authors choose the names, so any of them may be a login. */
const plugins =
  /konghq\.com\/plugins$|^plugins\.konghq\.com$|\/plugin-config-name$|^nginx\.org\/policies$|\/skipper-filter$|pomerium\.io\/(policy|allowed_\w+|allow_any_authenticated_user)$/
/** The annotations of ingress-nginx, NGINX Inc., HAProxy and AWS's load balancer that turn clients away. */
const login =
  /\/(auth-(type|secret|url|uri|snippet|tls-secret|tls-match-cn)|basic-auth-secret|jwt-key|oauth|mutual-authentication)$/
const authentication = new RegExp(`${login.source}|${plugins.source}`)
const addressRule = /\/((white|black|block|allow|deny)-?list(-source-range)?|inbound-cidrs)$/
const restrictingDirective =
  /(^|[;{}\n])\s*(deny|auth_\w+|internal|limit_except|ssl_verify_client|secure_link|access_by_lua\w*|return\s+4\d\d)\b/
const snippet = /snippets?$/
const folderTarget = /^\/[^$]+\$\d/
const openCapture = /[^/)]\(\.[*+]\)/

/** The admission policy of the system `ingress` has the same rules, so each pattern must be valid in RE2 too. */
export const accessPatterns = { authentication, addressRule, restrictingDirective, snippet, folderTarget, openCapture }

/** The annotations of an Ingress that restrict who may use it. */
export const listAccessRules = ({ metadata }: AnyObject): readonly string[] =>
  Object.entries(metadata.annotations ?? {})
    .filter(([, value]) => !['', 'none', '0.0.0.0/0'].includes(value))
    .filter(
      ([key, value]) =>
        authentication.test(key) || addressRule.test(key) || (snippet.test(key) && restrictingDirective.test(value)),
    )
    .map(([key]) => key)

/** Kong also applies the plugins of the Service behind an Ingress. */
export const listPlugins = (service: AnyObject): readonly string[] =>
  listAccessRules(service).filter(key => plugins.test(key))

const rewriteTargetOf = ({ metadata }: AnyObject): string =>
  metadata.annotations?.['nginx.ingress.kubernetes.io/rewrite-target'] ?? ''

/** With `/api(.*)` and `/public/$1`, a request for `/api../admin` leaves the folder unless the new path is checked. */
const isConfinedByRewrite = (ingress: AnyObject): boolean =>
  folderTarget.test(rewriteTargetOf(ingress)) &&
  stringsAt(ingress, 'spec.rules.http.paths.path').some(path => openCapture.test(path))

/** Why Traefik 3.7.1 must not serve an Ingress: it can skip authentication, and does not check a rewritten path. */
export function findExposureOnOldTraefik(ingress: AnyObject): string | undefined {
  const hasLogin = listAccessRules(ingress).some(key => authentication.test(key))
  if (!hasLogin && !isConfinedByRewrite(ingress)) return undefined
  return `the lab has Traefik 3.7.1, whose known vulnerabilities let clients bypass its ${hasLogin ? 'authentication' : 'rewrite-target'}. Run up with access to github.com, and without images.buildLocally or ANDAMIO_DOWNLOADS=off, to get a patched Traefik`
}

export const backendsOf = (ingress: AnyObject): readonly string[] =>
  stringsAt(ingress, 'spec.defaultBackend.service.name', 'spec.rules.http.paths.backend.service.name')

/** The empty name stands for every host. */
const hostsOf = (ingress: AnyObject): readonly string[] => [
  ...valuesAt(ingress, 'spec.rules').map(rule => stringsAt(rule, 'host').join('').replace(/^\*.*/, '')),
  ...valuesAt(ingress, 'spec.defaultBackend').map(() => ''),
]

/** An open Ingress for `/` gets the requests for `/admin` once the protected one for that path is gone. */
const wouldExpose = (open: AnyObject, closed: AnyObject): boolean =>
  backendsOf(open).some(name => backendsOf(closed).includes(name)) &&
  hostsOf(open).some(host => hostsOf(closed).some(other => host === other || host === '' || other === ''))

/** Copies of the Ingress objects that must not be served, by their originals. `served` are those of one app. */
export function withholdIngresses(
  served: readonly AnyObject[],
  findReason: (ingress: AnyObject) => string | undefined,
): ReadonlyMap<AnyObject, AnyObject> {
  const ingresses = served.filter(object => kindOf(object) === 'Ingress')
  const closed = ingresses.filter(findReason)
  function explain(ingress: AnyObject): string | undefined {
    const other = closed.find(each => wouldExpose(ingress, each))
    return findReason(ingress) ?? (other && `${exposure} Ingress ${other.metadata.name} has to protect`)
  }
  return new Map(
    ingresses.flatMap(ingress => {
      const reason = explain(ingress)
      return reason ? [[ingress, withhold(ingress, reason)] as const] : []
    }),
  )
}

const withhold = (ingress: AnyObject, reason: string): AnyObject => ({
  ...ingress,
  metadata: { ...ingress.metadata, annotations: { ...ingress.metadata.annotations, [reasonAnnotation]: reason } },
  spec: { ...(ingress.spec as object), ingressClassName: withheldClass },
})
