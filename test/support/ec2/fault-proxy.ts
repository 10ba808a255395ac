import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { bindPort } from '../../../engine/connection/testing/port.ts'
import { type ErrorResponse, errorResponse } from '../../../providers/ec2/testing/error-responses.ts'
import type { Faults } from './faults.ts'
import { dates } from './images.ts'
import { haveMachinesDo, showMachines } from './machines-behind.ts'
import { Memory } from './memory.ts'
import { hideMade, leaveOutHidden, unknownThing } from './visibility.ts'
import { child, type Element, items, readXml, textOf, writeXml } from './xml.ts'

interface Answer {
  readonly status: number
  readonly body: string
}

interface Remembered {
  readonly request: string
  readonly body: string
  /** Instances by id. */
  readonly instances: readonly string[]
}

/** Things that cannot be deleted while an instance uses them. */
const usedThings: Readonly<Record<string, readonly string[]>> = {
  DeleteSecurityGroup: ['GroupId'],
  DeleteSubnet: ['SubnetId'],
  DetachInternetGateway: ['VpcId'],
}

/** The request without parameters that may differ between two calls with the same token. */
const sameRequest = (form: URLSearchParams): string =>
  [...form]
    .filter(([key]) => !['ClientToken', 'DryRun'].includes(key))
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join('&')

/**
 * A proxy for moto that adds difficulties of AWS: idempotency tokens, slow state changes of instances, eventual
 * consistency, refusals for things in use, throttling, missing capacity, and cut or stalled connections.
 */
export class FaultProxy {
  readonly #moto: string
  readonly #server: Server
  #faults: Faults
  #memory: Memory
  #tokens = new Map<string, Remembered>()
  /** The last request with each token, which a repetition must not overtake. */
  readonly #underWay = new Map<string, Promise<unknown>>()
  #cut: ((action: string) => boolean) | undefined
  /** All calls so far, in order. */
  calls: string[] = []

  private constructor(moto: string, faults: Faults) {
    this.#moto = moto
    this.#faults = faults
    this.#memory = new Memory(faults.clock)
    this.#server = createServer((request, response) => {
      this.#serve(request, response).catch(error => {
        response.writeHead(500).end(String(error.stack))
      })
    })
  }

  /** `at` is an address of this machine. */
  static async start(moto: string, faults: Faults, at = '127.0.0.1'): Promise<FaultProxy> {
    const proxy = new FaultProxy(moto, faults)
    await bindPort(proxy.#server, 0, at)
    return proxy
  }

  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo
    return `http://${address}:${port}`
  }

  /** Starts with an empty account and other faults. */
  reset(faults: Faults): void {
    this.#faults = faults
    this.#memory = new Memory(faults.clock)
    this.#tokens = new Map()
    this.calls = []
  }

  /** Changes the faults for the same account. */
  setFaults(faults: Faults): void {
    this.#faults = faults
  }

  /** Called after each call was executed; if it returns true, the answer is never sent. */
  cutting(cut: ((action: string) => boolean) | undefined): void {
    this.#cut = cut
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections()
    this.#server.close()
    await once(this.#server, 'close')
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk as Buffer)
    const form = new URLSearchParams(Buffer.concat(chunks).toString())
    const action = form.get('Action') ?? ''
    this.calls.push(action)
    const faults = this.#faults
    const stall = faults.stalls?.(action, form)
    if (stall === 'request') return void faults.stalled?.()
    const token = form.get('ClientToken')
    const answering = Promise.allSettled([this.#underWay.get(token ?? '')]).then(() =>
      this.#answer(action, form, request),
    )
    if (token) this.#underWay.set(token, answering)
    const answer = await answering
    if (stall === 'response') return void faults.stalled?.()
    if (!dryRunOf(form) && this.#cut?.(action)) {
      response.destroy()
      return
    }
    response.writeHead(answer.status, { 'content-type': 'text/xml' }).end(answer.body)
  }

  async #answer(action: string, form: URLSearchParams, request: IncomingMessage): Promise<Answer> {
    const faults = this.#faults
    if (faults.throttled?.(action)) return refused(errorResponse('RequestLimitExceeded'))
    const other = faults.refuses?.(action, form) ?? this.#problem(action, form)
    if (other) return refused(other)
    // moto would create one despite DryRun.
    if (dryRunOf(form) && action === 'CreateVpc') return refused(errorResponse('DryRunOperation'))
    const token = form.get('ClientToken')
    const earlier = action === 'RunInstances' && token ? this.#tokens.get(token) : undefined
    if (earlier && earlier.request !== sameRequest(form)) return refused(errorResponse('IdempotentParameterMismatch'))
    if (earlier?.instances.some(id => this.#memory.hasEnded(id)))
      return refused(errorResponse('IdempotentInstanceTerminated'))
    const answer = earlier ? { status: 200, body: earlier.body } : await this.#ask(form, request)
    if (answer.status !== 200) return answer
    const document = readXml(answer.body)
    if (action === 'RunInstances' && token && !dryRunOf(form)) {
      const instances = items(document, 'instancesSet').map(item => textOf(item, 'instanceId'))
      this.#tokens.set(token, { request: sameRequest(form), body: answer.body, instances })
    }
    this.#remember(action, form, document, earlier !== undefined)
    const { machines } = faults
    if (machines && !earlier) await haveMachinesDo(machines, action, form, document)
    if (!action.startsWith('Describe')) await faults.changed?.()
    this.#show(action, document)
    if (machines) await showMachines(machines, action, document)
    return { status: 200, body: writeXml(document) }
  }

  async #ask(form: URLSearchParams, request: IncomingMessage): Promise<Answer> {
    // moto knows this attribute only by its older name; any other name would empty the security groups.
    const behavior = form.get('InstanceInitiatedShutdownBehavior.Value')
    if (behavior) {
      form.set('Attribute', 'instanceInitiatedShutdownBehavior')
      form.set('Value', behavior)
    }
    const { authorization = '', 'content-type': type = '' } = request.headers
    const headers = { authorization, 'content-type': type }
    const answer = await fetch(this.#moto, { method: 'POST', headers, body: form.toString() })
    return { status: answer.status, body: await answer.text() }
  }

  /** Returns the error for a request that AWS would refuse and moto accepts. */
  #problem(action: string, form: URLSearchParams): ErrorResponse | undefined {
    const memory = this.#memory
    const named = [...form].flatMap(([key, value]) => (/Id(\.\d+)?$/.test(key) ? value : []))
    const unknown = action.startsWith('Describe') ? undefined : named.find(id => memory.isUnknown(id))
    if (unknown !== undefined) return unknownThing(unknown)
    if (action === 'RunInstances') {
      const key = form.get('KeyName')
      if (key && memory.isUnknown(key)) return errorResponse('InvalidKeyPair.NotFound', key)
      const [type, zone] = [form.get('InstanceType') ?? '', form.get('Placement.AvailabilityZone') ?? '']
      if (!dryRunOf(form) && !this.#tokens.has(form.get('ClientToken') ?? '') && this.#faults.noRoom?.(type, zone))
        return errorResponse('InsufficientInstanceCapacity', type, zone)
    }
    const used = usedThings[action]?.map(field => form.get(field) ?? '').find(id => memory.userOf(id))
    return used === undefined ? undefined : errorResponse('DependencyViolation', used, action)
  }

  #remember(action: string, form: URLSearchParams, answer: Element, again: boolean): void {
    const memory = this.#memory
    const { hiddenSeconds, lagSeconds, moveSeconds = 0 } = this.#faults
    hideMade(memory, action, answer, form.get('KeyName') ?? '', this.#faults)
    if (action === 'RunInstances' && !again)
      for (const item of items(answer, 'instancesSet')) {
        const id = textOf(item, 'instanceId')
        memory.hide(id, hiddenSeconds?.(), lagSeconds?.())
        memory.moves(id, 'pending', moveSeconds)
        memory.uses(id, [
          ...[...form].flatMap(([key, value]) => (/(SecurityGroupId\.\d+|SubnetId)$/.test(key) ? [value] : [])),
          textOf(item, 'vpcId'),
        ])
      }
    const ids = [...form].flatMap(([key, value]) => (/^InstanceId\.\d+$/.test(key) ? [value] : []))
    if (action === 'TerminateInstances') for (const id of ids) memory.ends(id, moveSeconds)
    if (action === 'StopInstances') for (const id of ids) memory.moves(id, 'stopping', moveSeconds)
    if (action === 'StartInstances') for (const id of ids) memory.moves(id, 'pending', moveSeconds)
  }

  #show(action: string, answer: Element): void {
    const memory = this.#memory
    if (action === 'DescribeInstances') memory.showInstances(answer)
    if (action === 'RunInstances') for (const item of items(answer, 'instancesSet')) memory.showInstance(item)
    if (this.#faults.hidesPublicAddresses?.())
      for (const reservation of [answer, ...items(answer, 'reservationSet')])
        for (const item of items(reservation, 'instancesSet'))
          item.children = item.children.filter(({ name }) => name !== 'ipAddress')
    leaveOutHidden(memory, action, answer)
    for (const item of action === 'DescribeImages' ? items(answer, 'imagesSet') : []) {
      const date = child(item, 'creationDate')
      if (date) date.text = dates[textOf(item, 'imageId')] ?? date.text
    }
  }
}

const dryRunOf = (form: URLSearchParams): boolean => form.get('DryRun') === 'true'

/** In the format of "Example error response" in the API reference. */
const refused = ({ status, code, message }: ErrorResponse): Answer => ({
  status,
  body: `<?xml version="1.0" encoding="utf-8"?>
<Response><Errors><Error><Code>${code}</Code><Message>${message}</Message></Error></Errors><RequestID>0</RequestID></Response>`,
})
