// Checks with `http`: a request to the NodePort of a Service, or to the host of an Ingress.
import type { IncomingMessage } from 'node:http'
import type { Run } from '../../engine/play/run/run.ts'
import { CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { megabytes } from '../../engine/report/text.ts'
import type { AnyObject, Ingress, Service } from '../../kube/api/objects.ts'
import { NoResponse } from '../../kube/checks/cluster-reader.ts'
import { describeRequestError, type HttpOptions, sendRequest } from '../../kube/checks/http.ts'
import { type ServicePort, tcpPortsOf } from '../../kube/manifest/service-ports.ts'
import { compare } from './expectations.ts'
import type { CheckOf } from './forms.ts'
import { NotGraded } from './forms.ts'
import type { Selection } from './objects.ts'

type HttpCheck = CheckOf<'http'>

const limitMs = 15_000
const maxBodyBytes = 10e6

/** Passes if any node does: a Service with `externalTrafficPolicy: Local` answers only where its pods run. */
export async function checkRequest(
  run: Run,
  check: HttpCheck,
  { objects: [object], asked }: Selection,
): Promise<string> {
  expect(object !== undefined, `${asked} does not exist`)
  const originOn =
    object.kind === 'Service' ? findNodePort(object, check, asked) : () => findIngressOrigin(object, check, asked)
  const addresses = (run.lab.groups.get('cluster') ?? []).flatMap(node => run.ports.addressOf(node) ?? [])
  if (addresses.length === 0) throw new NotGraded('no node is running')
  const attempts = addresses.map(address => request(run, check, `${originOn(address)}${check.path}`, address))
  return Promise.any(attempts).catch(({ errors }: AggregateError) => {
    throw errors.find(error => !(error instanceof NoResponse)) ?? errors[0]
  })
}

type Origin = (address: string) => string

/** The TCP port of a Service with this number or NodePort; without a number, its first. */
export const choosePort = (service: AnyObject | Service, number: number | undefined): ServicePort | undefined =>
  tcpPortsOf(service as Service).find(
    ({ port, nodePort }) => number === undefined || number === port || number === nodePort,
  )

function findNodePort(service: AnyObject, { port }: HttpCheck, queryDescription: string): Origin {
  const nodePort = choosePort(service, port)?.nodePort
  expect(nodePort !== undefined, `${queryDescription} has no NodePort${port === undefined ? '' : ` for port ${port}`}`)
  return address => `http://${address.includes(':') ? `[${address}]` : address}:${nodePort}`
}

/** Throws `CheckFailed` if the Ingress has no rule for the check's host. */
export function findIngressOrigin(
  ingress: AnyObject,
  { host }: Pick<HttpCheck, 'host'>,
  queryDescription: string,
): string {
  const { rules = [] } = (ingress as unknown as Ingress).spec
  const rule = rules.find(one => host === undefined || host === one.host)
  expect(host === undefined || rule !== undefined, `${queryDescription} has no rule for ${host}`)
  // A wildcard matches any first label, and a rule without a host any name.
  return `http://${rule?.host?.replace('*', 'any') ?? 'any.invalid'}`
}

async function request(run: Run, check: HttpCheck, first: string, address: string): Promise<string> {
  const { url, response } = await exchange('GET', first, check, { run, address, limitMs })
  const body = check.expect.body === undefined ? undefined : await readBody(response, `GET ${url}`)
  response.destroy()
  const { passed, saw } = compare({ status: response.statusCode, body }, check.expect)
  expect(passed, `GET ${url}: ${saw}`)
  return `GET ${url}: ${saw}`
}

/** Follows a redirect to the same address over HTTPS, unless the check expects it. The caller ends the response. */
export async function exchange(
  method: Parameters<typeof sendRequest>[0],
  url: string,
  check: Pick<HttpCheck, 'expect'>,
  options: HttpOptions,
): Promise<{ readonly url: string; readonly response: IncomingMessage }> {
  // The certificate is not checked: students' certificates are self-signed.
  const response = await sendRequest(method, url, { ...options, insecure: true })
  const secure = new URL(url).href.replace(/^http:/, 'https:')
  const isRedirected = url.startsWith('http:') && response.headers.location === secure
  if (!isRedirected || check.expect.status === response.statusCode) return { url, response }
  response.destroy()
  return exchange(method, secure, check, options)
}

/** `request` names the request in an error. Throws `CheckFailed`. */
export async function readBody(response: IncomingMessage, request: string): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of response) {
      bytes += chunk.length
      if (bytes > maxBodyBytes) throw new Error(`the body is larger than ${megabytes(maxBodyBytes)}`)
      chunks.push(chunk)
    }
  } catch (error) {
    throw new CheckFailed(`${request}: ${describeRequestError(error)}`)
  }
  return Buffer.concat(chunks).toString().trim()
}
