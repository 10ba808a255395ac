/** The requests of an app's test. Each is sent once, on one connection, because it may change data. */
import type { Duplex } from 'node:stream'
import { commandFor } from '../../../../engine/inventory/command-for.ts'
import { loopback } from '../../../../engine/play/run/ports.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { expect } from '../../../../engine/play/steps/checks.ts'
import type { AnyObject, Service } from '../../../../kube/api/objects.ts'
import { findScheme } from '../../../../kube/manifest/judge/ports.ts'
import { declaredBy, type Snapshot } from '../../../../kube/manifest/judge/snapshot.ts'
import { endpointsOf, resolvePort, type ServicePort } from '../../../../kube/manifest/service-ports.ts'
import { compare } from '../../../checks/expectations.ts'
import { choosePort, exchange, findIngressOrigin, readBody } from '../../../checks/requests.ts'
import { clientPorts, pickNode } from '../../../inventory/client-ports.ts'
import type { TestRequest } from '../../read/test-forms.ts'
import { type Answer, describeTimeout, findService, findTarget, NotTried } from './answer.ts'

interface Destination {
  readonly origin: string
  connect(port: number): Promise<Duplex>
}

/** Throws `CheckFailed` if the connection fails. */
export function sendTestRequest(run: Run, check: TestRequest, snapshot: Snapshot): Promise<Answer> {
  const limit = AbortSignal.timeout(Math.round(check.timeout * 1000))
  return readAnswer(run, check, snapshot).catch(error => {
    if (!limit.aborted) throw error
    return { text: '', interruption: describeTimeout(check) }
  })
}

async function readAnswer(run: Run, check: TestRequest, snapshot: Snapshot): Promise<Answer> {
  const { method, path, timeout, expect: expected } = check
  const target = findTarget(check, snapshot)
  if (!target)
    throw new NotTried(`the app has no ${check.http}`, `Correct the test: ${commandFor(run.lab, 'up', '--check')}`)
  const { origin, connect } =
    target.kind === 'Ingress' ? toIngress(run, check, target) : toService(run, check, target, snapshot)
  const options = { run, connect, limitMs: Math.round(timeout * 1000), ...encodeBody(check) }
  const { url, response } = await exchange(method, origin + path, check, options)
  const status = response.statusCode
  try {
    // A body that nobody asks for may be large, or a stream without an end.
    const needsNoBody = expected.body === undefined && compare({ status }, expected).passed
    const body = needsNoBody ? '' : await readBody(response, `${method} ${url}`)
    return { status, body, text: body }
  } finally {
    response.destroy()
  }
}

/** With its length, because simple servers cannot read chunks. A string has the type that `curl -d` gives it. */
function encodeBody({ method, body, headers = {} }: TestRequest) {
  if (method === 'GET') return { headers }
  const isText = body === undefined || typeof body === 'string'
  const bytes = Buffer.from(isText ? (body ?? '') : JSON.stringify(body))
  const type = body !== undefined && {
    'content-type': isText ? 'application/x-www-form-urlencoded' : 'application/json',
  }
  return { headers: { ...type, ...headers, 'content-length': bytes.length }, body: [bytes] }
}

const toIngress = (run: Run, check: TestRequest, ingress: AnyObject): Destination => ({
  origin: findIngressOrigin(ingress, check, check.http),
  async connect(port) {
    const via = clientPorts(run, []).find(each => each.port === port)
    if (!via) throw new Error("the lab's ingress controller is not installed")
    return run.ports.connectOnce(via.target, port)
  },
})

function toService(run: Run, check: TestRequest, { metadata }: AnyObject, snapshot: Snapshot): Destination {
  const service = findService(snapshot, metadata.name, metadata.namespace)
  const port = service && choosePort(service, check.port)
  expect(service !== undefined && port !== undefined, `the cluster has no ${check.http} with that port`)
  const routes = declaredBy(snapshot).map(({ object }) => object)
  const scheme = findScheme(service, port, snapshot.pods, routes) ?? 'http'
  // A program may accept only the host names that its clients use.
  const host = port.nodePort
    ? `${run.ports.clientAddressOf(pickNode(run)) ?? loopback}:${port.nodePort}`
    : `${metadata.name}:${port.port}`
  return { origin: `${scheme}://${host}`, connect: () => connectToService(run, service, port, snapshot) }
}

/** At its NodePort, as a client does. Otherwise from the node of one of its pods, which no NetworkPolicy keeps out. */
export async function connectToService(
  run: Run,
  service: Service,
  port: ServicePort,
  { pods }: Snapshot,
): Promise<Duplex> {
  const { clusterIP = 'None', externalTrafficPolicy } = service.spec
  const [pod] = endpointsOf(service, pods)
  const node = pod?.spec.nodeName ?? pickNode(run)
  if (port.nodePort)
    return run.ports.connectOnce(externalTrafficPolicy === 'Local' ? node : pickNode(run), port.nodePort)
  if (clusterIP !== 'None') return run.ports.tunnel(node, port.port, clusterIP)
  if (!pod?.status.podIP) throw new Error('the Service has no ready pod')
  return run.ports.tunnel(node, resolvePort(pod, port.targetPort ?? port.port) ?? port.port, pod.status.podIP)
}
