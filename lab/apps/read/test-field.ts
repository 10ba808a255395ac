/** The field `test` of an app's entry: its checks, the objects that they name, and a draft for an app without one. */
import type { Problem } from '../../../engine/errors.ts'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { clip } from '../../../engine/report/text.ts'
import { sanitizeForLog } from '../../../engine/shell/redact.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject, Service } from '../../../kube/api/objects.ts'
import { secretsInCommand } from '../../../kube/manifest/passwords.ts'
import { podSpecOf, stringsAt } from '../../../kube/manifest/references.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { tcpPortsOf } from '../../../kube/manifest/service-ports.ts'
import { choosePort } from '../../checks/requests.ts'
import { isSubmission } from './prebuild.ts'
import { formOf, type TestCheck } from './test-forms.ts'

/** The checks of a valid entry. A submission has none: its commands would not be confined. */
export const readTest = ({ test = [] }: AppEntry = {}): readonly TestCheck[] =>
  isSubmission() ? [] : test.map(check => formOf(check).parse(check))

/** Any other check may change the app's data. */
export const onlyReads = (check: TestCheck): boolean => 'http' in check && check.method === 'GET'

const showScript = (script: string): string => sanitizeForLog(sanitizeForLog(script, secretsInCommand([script]))).trim()

/** `GET /api on service/web`, or the beginning of a command. */
export function showCheck(check: TestCheck): string {
  if ('http' in check) return `${check.method} ${check.path} on ${check.http}`
  const script = clip(showScript(check.run).replaceAll(/\s*\n\s*/g, '; '), 60)
  return `\`${script}\`${check.in ? ` in ${check.in}` : ''}`
}

/** For the plan: each command in full, and each request that may change data. */
export function describeTest(entry: AppEntry): readonly string[] {
  if (entry.test && isSubmission()) return ['its test does not run for a submission']
  return readTest(entry).flatMap(check => {
    if ('http' in check) return onlyReads(check) ? [] : `its test sends ${showCheck(check)}`
    const script = showScript(check.run).replaceAll('\n', '\n    ')
    return `its test runs ${check.in ? `in ${check.in}` : 'on this machine'}: ${script}`
  })
}

/** `service/web`. */
const referenceTo = (object: AnyObject): string => `${kindOf(object)?.toLowerCase()}/${object.metadata.name}`

/** Undefined for a command on this machine. */
const targetOf = (check: TestCheck): string | undefined => ('http' in check ? check.http : check.in)

/** The objects of the app that a check names. `fallback` is the namespace of those that have none yet. */
export const findTargets = (
  check: TestCheck,
  objects: readonly AnyObject[],
  fallback = 'default',
): readonly AnyObject[] =>
  objects.filter(
    object =>
      referenceTo(object) === targetOf(check) &&
      [undefined, object.metadata.namespace ?? fallback].includes(check.namespace),
  )

/** What the test names, and the app lacks. */
export const checkTargets = (entry: AppEntry, objects: readonly AnyObject[]): readonly Problem[] =>
  readTest(entry).flatMap(check => {
    const mistake = checkTarget(check, objects, entry.namespace)
    return mistake ? [mistake] : []
  })

function checkTarget(check: TestCheck, objects: readonly AnyObject[], namespace?: string): Problem | undefined {
  const target = targetOf(check)
  if (target === undefined) return undefined
  const [object, second] = findTargets(check, objects, namespace)
  const lacks = (what: string, wanted: unknown, known: readonly unknown[]): Problem => ({
    message: `The test names ${what}`,
    next:
      known.length > 0
        ? `Correct it; ${didYouMean(String(wanted), new Set(known.map(String)), 'there are')}`
        : 'Remove that check.',
  })
  if (!object) {
    const kinds = 'http' in check ? /^(service|ingress)\// : /^(deployment|statefulset|daemonset|pod)\//
    const known = objects.map(referenceTo).filter(reference => kinds.test(reference))
    return known.includes(target)
      ? {
          message: `The test names ${target} in ${check.namespace}, but the app has it in another namespace`,
          next: 'Correct `namespace`.',
        }
      : lacks(`${target}, which the app does not have`, target, known)
  }
  if (second)
    return {
      message: `The test names ${target}, which the app has in several namespaces`,
      next: 'Add `namespace` to the check.',
    }
  if (!('http' in check)) {
    const containers = stringsAt(podSpecOf(object), 'containers.name', 'initContainers.name')
    const isKnown = check.container === undefined || containers.includes(check.container)
    return isKnown
      ? undefined
      : lacks(`the container ${check.container}, which ${target} does not have`, check.container, containers)
  }
  if (object.kind === 'Ingress') {
    const hosts = stringsAt(object, 'spec.rules.host')
    const isKnown = check.host === undefined || hosts.includes(check.host)
    return isKnown ? undefined : lacks(`the host ${check.host}, for which ${target} has no rule`, check.host, hosts)
  }
  if (stringsAt(object, 'spec.type').includes('ExternalName'))
    return { message: `The test names ${target}, which leads out of the app`, next: 'Request a Service that has pods.' }
  const port = check.port === undefined ? 'a TCP port' : `the port ${check.port}`
  return choosePort(object, check.port)
    ? undefined
    : lacks(
        `${port} that ${target} does not have`,
        check.port,
        portsOf(object).map(({ port }) => port),
      )
}

const portsOf = (service: AnyObject) => (service.spec ? tcpPortsOf(service as unknown as Service) : [])

/** Kubernetes gives pods the same variables: `WEB_SERVICE_HOST` and `WEB_SERVICE_PORT`. */
export const variablePrefixOf = ({ metadata }: Pick<AnyObject, 'metadata'>): string =>
  `${metadata.name.toUpperCase().replaceAll('-', '_')}_SERVICE`

/** The default ports of web servers and frameworks. */
const webPorts: readonly unknown[] = [
  80,
  443,
  3000,
  4200,
  5000,
  5173,
  8000,
  8080,
  8081,
  8443,
  8501,
  8888,
  'http',
  'https',
]

/** A line for the app's entry, which its author completes. Undefined if the app has no pods. */
export function draftTest(objects: readonly AnyObject[]): string | undefined {
  const workloads = objects.filter(podSpecOf)
  if (workloads.length === 0) return undefined
  const isExposed = (service: AnyObject) => /NodePort|LoadBalancer/.test(stringsAt(service, 'spec.type').join())
  const ports = objects
    .filter(object => kindOf(object) === 'Service' && workloads.some(workload => selects(object, workload)))
    .toSorted((one, other) => Number(isExposed(other)) - Number(isExposed(one)))
    .flatMap(service => portsOf(service).map((port, index) => ({ service, port, isFirst: index === 0 })))
  const ingress = objects.find(object => kindOf(object) === 'Ingress')
  const [path = '/'] = stringsAt(ingress, 'spec.rules.http.paths.path')
    .map(text => /^\/[\w/-]*/.exec(text)?.[0] ?? '/')
    .sort()
  if (ingress) return `test: [{ http: ${referenceTo(ingress)}, path: ${path} }]`
  const web = ports.find(({ port }) =>
    [port.port, port.targetPort, port.name, port.appProtocol].some(one => webPorts.includes(one)),
  )
  if (web)
    return `test: [{ http: ${referenceTo(web.service)},${web.isFirst ? '' : ` port: ${web.port.port},`} path: / }]`
  const [first] = ports
  if (!first) return 'test: [{ run: COMMAND }]'
  return `test: [{ run: ./CLIENT 127.0.0.1 ${first.port.nodePort ?? `$${variablePrefixOf(first.service)}_PORT`} }]`
}
