import { usageError } from '../../engine/errors.ts'
import type { RoleView } from '../../engine/play/roles/role.ts'
import { requestNodePort } from '../../kube/checks/http.ts'
import { declareCrds, gatewayCrdsFact } from '../../kube/manifest/gateway/crds.ts'
import { stringsAt } from '../../kube/manifest/references.ts'
import { defineSystem, type SystemView, systemsFact, systemsOf, type Use } from '../../kube/systems/system.ts'
import { ingressVars as vars } from '../../roles/load-balancer/ingress-vars.ts'
import { loadBalancerHostOf, nodePorts } from '../../roles/load-balancer/role.ts'
import { listApps, objectsIn } from '../app-objects.ts'
import { loadBalancersVars } from '../metallb/vars.ts'
import { describeAdmission } from './admission.ts'
import { browserAccess, describeAccess } from './browser.ts'
import { checks } from './checks.ts'
import * as loadBalancerChecks from './load-balancer-checks.ts'
import { listCustomHeaders, listNginxClasses, nginxController } from './nginx.ts'

export default defineSystem({
  name: 'ingress',
  summary: 'Traefik: routes https://NAME.lab.test to the Service that an Ingress object names.',
  vars,
  use({ installed, domain, gatewayApi }, view) {
    if (!['auto', 'always', 'never'].includes(gatewayApi)) throw invalidModeError(gatewayApi)
    const isBalanced = view.varsOf({ name: 'load-balancers', vars: loadBalancersVars }).installed
    if (!installed && !isBalanced && gatewayApi !== 'always' && view.requiredBy.length === 0) return undefined
    if (!/^[a-z0-9-]+(\.[a-z0-9-]+)*$/.test(domain)) throw invalidDomainError(domain)
    const ports = nodePorts(view)
    if (!isNodePort(ports.http) || ports.http === ports.https) throw invalidPortError(ports)
    const dependents = listDependents(view)
    const hasGatewayApi = gatewayApi === 'always' || dependents.some(({ data }) => data?.needsGatewayApi)
    const objects = objectsIn(...listApps(view))
    const nginxClasses = listNginxClasses(objects)
    return {
      images: ['ingress', 'toolbox'],
      manifests: ['ingress'],
      ...(hasGatewayApi && { documents: declareCrds(view.lab.fact(gatewayCrdsFact)) }),
      data: {
        domain,
        ports,
        hasGatewayApi,
        // A Gateway's listeners must have Traefik's own ports.
        podPorts: hasGatewayApi ? { http: 80, https: 443 } : { http: 8000, https: 8443 },
        nginxClasses: installed || dependents.some(use => hasIngressOf(nginxClasses, use)) ? nginxClasses : [],
        nginxController,
        customHeaders: listCustomHeaders(objects),
        admission: () => describeAdmission(view),
        // The system load-balancers gives Traefik's Service an external IP.
        type: isBalanced ? 'LoadBalancer' : 'NodePort',
      },
      credentials: { certificate: [`*.${domain}`, domain], tokens: [] },
      opens: { HTTP: 80, HTTPS: 443 },
      needs: { workers: 1 },
      ...(loadBalancerHostOf(view) && {
        disturbs: 'This powers off a worker, and starts it again.',
        shows: 'The demo follows a request from the name server to a pod.',
      }),
      next: () => describeAccess(view),
    }
  },
  access: browserAccess,
  request: (run, node) => requestNodePort(run, node, nodePorts(run.view(node)).http),
  checks: ({ run }) => [...checks(), ...loadBalancerChecks.checks(run)],
  disruptiveChecks: ({ run }) => loadBalancerChecks.disruptiveChecks(run),
  demo: ({ run }) => loadBalancerChecks.checks(run),
})

export const servesGatewayApi = (view: RoleView): boolean =>
  systemsOf(view).some(({ system, use }) => system.name === 'ingress' && use.data?.hasGatewayApi)

/** The apps and systems that require ingress. Traefik gets only the providers and RBAC rules that they need. */
const listDependents = (view: SystemView): readonly Use[] =>
  (view.lab.fact(systemsFact).value ?? [])
    .filter(({ name }) => view.requiredBy.includes(name))
    .flatMap(system => system.use(view.varsOf(system), { ...view, requiredBy: [] }) ?? [])

const hasIngressOf = (classes: readonly string[], { documents = [] }: Use): boolean =>
  documents.some(
    ({ object }) => object.kind === 'Ingress' && classes.includes(stringsAt(object, 'spec.ingressClassName').join()),
  )

const invalidModeError = (mode: string) =>
  usageError({
    code: 'system-invalid',
    message: `gatewayApi cannot be ${JSON.stringify(mode)}`,
    place: 'vars: { ingress: { gatewayApi } }',
    next: 'Write auto, always or never.',
  })

const invalidDomainError = (domain: string) =>
  usageError({
    code: 'ingress-domain',
    message: `${JSON.stringify(domain)} is not a domain`,
    place: 'vars: { ingress: { domain } }',
    cause: 'A domain consists of lower-case letters, digits, dashes and dots, without `*` and `https://`.',
    next: 'Use a domain that does not exist in public DNS, such as lab.test.',
  })

const isNodePort = (port: number): boolean => Number.isInteger(port) && port >= 30000 && port <= 32767

const invalidPortError = ({ http, https }: ReturnType<typeof nodePorts>) =>
  usageError({
    code: 'ingress-port',
    message: `${http} cannot be the NodePort for HTTP`,
    place: 'vars: { ingress: { nodePort } }',
    next: `Use a port from 30000 to 32767; HTTPS already uses ${https}.`,
  })
