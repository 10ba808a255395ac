// Rubric checks with `http`: a GET to the NodePort of a Service, or to the host of an Ingress.
import type { IncomingMessage } from 'node:http'
import type { Run } from '../../engine/play/run/run.ts'
import { CheckFailed, expect } from '../../engine/play/steps/checks.ts'
import { megabytes } from '../../engine/report/text.ts'
import type { AnyObject, Ingress, Service } from '../../kube/api/objects.ts'
import { NoResponse } from '../../kube/checks/cluster-reader.ts'
import { describeRequestError, sendRequest } from '../../kube/checks/http.ts'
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
  const originOn = object.kind === 'Service' ? findNodePort(object, check, asked) : findHost(object, check, asked)
  const addresses = (run.lab.groups.get('cluster') ?? []).flatMap(node => run.ports.addressOf(node) ?? [])
  if (addresses.length === 0) throw new NotGraded('no node is running')
  const attempts = addresses.map(address => request(run, check, `${originOn(address)}${check.path}`, address))
  return Promise.any(attempts).catch(({ errors }: AggregateError) => {
    throw errors.find(error => !(error instanceof NoResponse)) ?? errors[0]
  })
}

type Origin = (address: string) => string

function findNodePort(service: AnyObject, { port }: HttpCheck, queryDescription: string): Origin {
  const { ports = [] } = (service as unknown as Service).spec
  const nodePort = ports.find(one => port === undefined || port === one.port || port === one.nodePort)?.nodePort
  expect(nodePort !== undefined, `${queryDescription} has no NodePort${port === undefined ? '' : ` for port ${port}`}`)
  return address => `http://${address.includes(':') ? `[${address}]` : address}:${nodePort}`
}

function findHost(ingress: AnyObject, { host }: HttpCheck, queryDescription: string): Origin {
  const { rules = [] } = (ingress as unknown as Ingress).spec
  const rule = rules.find(one => host === undefined || host === one.host)
  expect(host === undefined || rule !== undefined, `${queryDescription} has no rule for ${host}`)
  // A wildcard matches any first label, and a rule without a host any name.
  return () => `http://${rule?.host?.replace('*', 'any') ?? 'any.invalid'}`
}

async function request(run: Run, check: HttpCheck, url: string, address: string): Promise<string> {
  // The certificate is not graded: students' certificates are self-signed.
  const response = await sendRequest('GET', url, { run, address, limitMs, insecure: true })
  const secure = new URL(url).href.replace(/^http:/, 'https:')
  if (url.startsWith('http:') && response.headers.location === secure && check.expect.status !== response.statusCode) {
    response.destroy()
    return request(run, check, secure, address)
  }
  const body = check.expect.body === undefined ? undefined : await readBody(response, url)
  response.destroy()
  const { passed, saw } = compare({ status: response.statusCode, body }, check.expect)
  expect(passed, `GET ${url}: ${saw}`)
  return `GET ${url}: ${saw}`
}

async function readBody(response: IncomingMessage, url: string): Promise<string> {
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    for await (const chunk of response) {
      bytes += chunk.length
      if (bytes > maxBodyBytes) throw new Error(`the body is larger than ${megabytes(maxBodyBytes)}`)
      chunks.push(chunk)
    }
  } catch (error) {
    throw new CheckFailed(`GET ${url}: ${describeRequestError(error)}`)
  }
  return Buffer.concat(chunks).toString().trim()
}
