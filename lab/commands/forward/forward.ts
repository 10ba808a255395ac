import { addAbortListener } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loadExistingCa } from '../../../engine/pki/authority.ts'
import { adviseUp } from '../../../engine/play/context.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { loopback, relay, toUnprivilegedPort } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { apiPort, pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { domainOf } from '../../../roles/load-balancer/ingress-vars.ts'
import {
  describeMissingApi,
  describeTaken,
  type Forward,
  hasIngress,
  isForwardingAll,
  type Listening,
  listenForBrowsers,
  otherLocalPort,
  removeBackgroundForward,
  resumeForward,
  startBackgroundForward,
} from '../../daemons/background-forward.ts'
import { startRecord } from '../../daemons/open-forwards.ts'
import {
  type ClientPort,
  clientPorts,
  isRunning,
  loadBalancerPorts,
  pickNode,
  serviceName,
  usageHints,
} from '../../inventory/client-ports.ts'
import { envCommand } from '../../inventory/selected-inventory.ts'
import { toBrowserUrl, type WebAccess } from '../../inventory/web-names.ts'
import { LabWatch } from './lab-watch.ts'
import { createWebProxy, type Ingress } from './web-proxy.ts'

export { needAnyHost } from '../../steps/access/login.ts'

/** An argument of `forward`: `[LOCAL:][HOST:|NAMESPACE/SERVICE:]PORT`. */
interface PortSpec {
  readonly localPort: number
  readonly name: string | undefined
  readonly port: number
}

/** How long the start waits for the API. */
const apiLimitSeconds = 20

/**
 * Forwards local ports to the lab until the run is interrupted: the given ones, or all that clients use. Follows the
 * hosts, the API and the Services as they come and go.
 */
export function forward(args: readonly string[] = [], { skipTaken = false, pollSeconds = 5 } = {}): Step {
  const specs = args.map(parsePortSpec)
  return defineStep({
    title: 'Forward ports',
    async perform(run: Run): Promise<void> {
      const isAll = specs.length === 0
      if (isAll && !skipTaken && (await isForwardingAll(run))) return forwardInBackground().perform(run)
      const watch = await watchLab(run)
      let wanted = listForwards(run, specs, watch)
      if (wanted.length === 0 && watch.services && !skipTaken)
        throw usageError({ message: 'The lab has no NodePort', next: 'Specify a port, such as 9000:default/web:80.' })
      const listeners = new Listeners(run, watch)
      const needsApi = isAll || specs.some(isService)
      async function listen(onTaken?: OnTaken): Promise<Listening> {
        const awaitsApi = needsApi && !watch.services
        return { ...(await listeners.update(wanted, onTaken)), ...(awaitsApi && { awaitsApi }) }
      }
      let state = await listen((one, error) => {
        // A developer's machine often uses a port such as 8080, and the Service still has its NodePort.
        if (!skipTaken && !(isAll && hasOtherNumber(one))) throw portUnavailable(run, error, one, wanted, args)
      })
      const ingressHost = (): string => wanted.find(({ port }) => port === 443)?.target ?? pickNode(run)
      const web = isAll && hasIngress(run) ? { web: await serveBrowsers(run, watch, ingressHost) } : {}
      const record = await startRecord(run)
      function announce(): void {
        record({ ...state, ...web, isAll })
        report(run, 'Forwarding until Ctrl-C:', { ...state, ...web }, isAll)
      }
      announce()
      while (await sleep(pollSeconds * 1000, true, { signal: run.signal }).catch(() => false)) {
        await watch.refreshHosts()
        await watch.refreshServices(pollSeconds)
        wanted = followForwards(run, specs, watch, wanted)
        const before = state
        state = await listen()
        if (!isDeepStrictEqual(state, before)) announce()
      }
    },
  })
}

async function watchLab(run: Run): Promise<LabWatch> {
  const watch = new LabWatch(run)
  await watch.refreshServices(apiLimitSeconds)
  run.signal.throwIfAborted()
  return watch
}

export function forwardInBackground(args: readonly string[] = []): Step {
  // A typing error must not end the one that runs.
  const specs = args.map(parsePortSpec)
  return defineStep({
    title: 'Forward ports',
    async perform(run: Run): Promise<void> {
      if (specs.some(({ name }) => name)) listForwards(run, specs, await watchLab(run))
      const heading = `Forwarding in the background, also after the next up. To end it: ${commandFor(run.lab, 'forward', '--stop')}`
      const listening = await startBackgroundForward(run, args).catch(async (error: unknown) => {
        // The previous one was ended, to free its ports.
        await resumeForward().perform(run)
        throw error
      })
      report(run, heading, listening, specs.length === 0)
      run.ending.conclude('forward runs in the background')
    },
  })
}

export function stopForward({ hasOtherArguments = false } = {}): Step {
  if (hasOtherArguments)
    throw usageError({ message: '--stop takes neither ports nor --background', next: 'Give --stop alone.' })
  return defineStep({
    title: 'Stop forwarding ports',
    async perform(run: Run): Promise<void> {
      const text = (await removeBackgroundForward(run))
        ? 'Stopped forwarding in the background'
        : 'No port was forwarded in the background'
      run.emit({ type: 'notice', level: 'info', text })
      run.ending.conclude('forward does not run in the background')
    },
  })
}

const formatPort = (port: number, destination: string): string =>
  `${`${loopback}:${port}`.padEnd(15)} -> ${destination}`

const describeWeb = (web: WebAccess): string =>
  `every Ingress: NAME.${web.domain} is at ${toBrowserUrl(`NAME.${web.domain}`, web)}`

function report(run: Run, heading: string, listening: Listening, withHints: boolean): void {
  const { forwards, taken, web, awaitsApi } = listening
  const lines = [
    heading,
    ...forwards.map(each => formatPort(each.localPort, describe(each))),
    ...(web ? [formatPort(web.port, describeWeb(web))] : []),
    ...(withHints ? usageHints(run, loopback, web) : []),
  ]
  run.emit({ type: 'notice', level: 'info', text: lines.join('\n'), data: JSON.parse(JSON.stringify(listening)) })
  const stopped = new Set(
    forwards.map(({ target }) => target).filter(host => run.hosts.found.has(host) && !isRunning(run, host)),
  )
  const warnings = [
    ...taken.map(each => describeTaken(run, each)),
    ...[...stopped].map(host => `${host} is not running, so its ports do not answer. ${adviseUp(run, 'Start it')}`),
    ...(awaitsApi ? [describeMissingApi(run)] : []),
  ]
  for (const text of warnings) run.emit({ type: 'notice', level: 'warning', text })
}

const hasOtherNumber = ({ localPort, port }: Forward): boolean => localPort !== toUnprivilegedPort(port)

const isService = ({ name }: PortSpec): boolean => name?.includes('/') ?? false

/** Leaves out the Services until the API has answered. Throws if a spec names something that the lab lacks. */
function listForwards(run: Run, specs: readonly PortSpec[], { services, isApiIndirect }: LabWatch): readonly Forward[] {
  const offered = clientPorts(run, services ?? [])
  if (specs.length > 0)
    return specs
      .filter(spec => services || !isService(spec))
      .map(spec => ({ ...resolveSpec(run, spec, offered, services ?? []), localPort: spec.localPort }))
  const api = isApiIndirect ? [{ target: pickControlPlane(run), port: apiPort, description: 'Kubernetes API' }] : []
  return [
    ...[...offered, ...api].map(each => ({ ...each, localPort: toUnprivilegedPort(each.port) })),
    ...loadBalancerPorts(run, services ?? []),
  ]
}

/**
 * Like `listForwards`, after the start. A named Service keeps its local port while it is missing. A port stays with its
 * host for as long as that runs, because one that has just come back does not serve yet.
 */
function followForwards(
  run: Run,
  specs: readonly PortSpec[],
  watch: LabWatch,
  previous: readonly Forward[],
): readonly Forward[] {
  const findPrevious = ({ localPort, port }: Forward | PortSpec): Forward | undefined =>
    previous.find(each => each.localPort === localPort && each.port === port)
  function follow(spec: PortSpec): Forward | readonly Forward[] {
    try {
      return listForwards(run, [spec], watch)
    } catch (error) {
      run.warnOnce(`${(error as Error).message}. The local port ${spec.localPort} works once that changes.`)
      return findPrevious(spec) ?? []
    }
  }
  return (specs.length > 0 ? specs.flatMap(follow) : listForwards(run, [], watch)).map(each => {
    const { target } = findPrevious(each) ?? each
    return isRunning(run, target) ? { ...each, target } : each
  })
}

type OnTaken = (forward: Forward, error: Error) => void

/** The local ports that are open. Closing one leaves its connections alone. */
class Listeners {
  readonly #run: Run
  readonly #open = new Map<string, AbortController>()
  readonly #watch: LabWatch

  constructor(run: Run, watch: LabWatch) {
    this.#run = run
    this.#watch = watch
  }

  async update(wanted: readonly Forward[], onTaken?: OnTaken): Promise<Listening> {
    for (const [key, listener] of this.#open) {
      if (wanted.some(each => keyOf(each) === key)) continue
      listener.abort()
      this.#open.delete(key)
    }
    const isOpen = (each: Forward): boolean => this.#open.has(keyOf(each))
    for (const each of wanted) if (!isOpen(each)) await this.#listen(each).catch(error => onTaken?.(each, error))
    return { forwards: wanted.filter(isOpen), taken: wanted.filter(each => !isOpen(each)) }
  }

  async #listen(one: Forward): Promise<void> {
    const warn = ({ message }: Error): void => {
      this.#watch.suspectHosts()
      this.#run.emit({ type: 'notice', level: 'warning', text: `No connection to ${describe(one)}: ${message}` })
    }
    const listener = new AbortController()
    const join = one.localPort === kubectlPort ? relayExceptKubectl(envCommand(this.#run.lab)) : relay
    await this.#run.ports.forward(one.localPort, one.target, one.port, warn, listener.signal, join)
    this.#open.set(keyOf(one), listener)
  }
}

/** Where a kubectl without a kubeconfig looks for the API server. */
const kubectlPort = 8080

/** Tells such a kubectl what it lacks. Of an app's 404, it would report that its resource does not exist. */
export const relayExceptKubectl =
  (command: string): typeof relay =>
  (client, remote) => {
    relay(client, remote)
    client.prependOnceListener('data', chunk => {
      if (!/^GET \/(api|openapi|version).*^User-Agent: kubectl/ms.test(String(chunk))) return
      const text = `kubectl has no kubeconfig, and has reached \`andamio forward\`. First run: ${command}`
      remote.unpipe(client)
      client.end(`HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n${text}`)
    })
  }

const keyOf = ({ localPort, target, port }: Forward): string => `${localPort} ${target} ${port}`

async function serveBrowsers(run: Run, watch: LabWatch, ingressHost: () => string): Promise<WebAccess> {
  const domain = domainOf(run.view(sharedTarget))
  const ingress: Ingress = {
    domain,
    ca: (await loadExistingCa(run.stateFolder))?.certificate ?? '',
    tunnel: port => run.ports.tunnel(ingressHost(), port),
    connect: port =>
      run.ports.connect(ingressHost(), port).catch((error: unknown) => {
        watch.suspectHosts()
        throw error
      }),
  }
  const { port, servers } = await listenForBrowsers(() => createWebProxy(ingress))
  for (const server of servers) addAbortListener(run.signal, () => server.close().closeAllConnections())
  return { domain, port }
}

const describe = ({ target, port, description }: ClientPort): string =>
  `${target}:${port}${description && ` (${description})`}`

function parsePortSpec(text: string): PortSpec {
  const [, local, name, remote] = /^(?:(\d+):)?(?:([^:]+):)?(\d+)$/.exec(text) ?? []
  const port = Number(remote)
  const localPort = local === undefined ? toUnprivilegedPort(port) : Number(local)
  if ([port, localPort].every(number => number >= 1 && number <= 65535)) return { localPort, name, port }
  throw usageError({
    message: `${JSON.stringify(text)} is not a port to forward`,
    next: 'Write PORT, LOCAL:PORT, LOCAL:HOST:PORT or LOCAL:NAMESPACE/SERVICE:PORT, with ports from 1 to 65535.',
  })
}

const firstNodePort = 30_000

function resolveSpec(
  run: Run,
  { name, port }: PortSpec,
  offered: readonly ClientPort[],
  services: readonly Service[],
): ClientPort {
  if (name === undefined) {
    const target = port >= firstNodePort ? pickNode(run) : pickControlPlane(run)
    return offered.find(each => each.port === port) ?? { target, port, description: '' }
  }
  const hosts = run.lab.hosts.map(host => host.name)
  if (hosts.includes(name)) return { target: name, port, description: '' }
  const service = services.find(each => serviceName(each) === name)
  if (!service) {
    const next = didYouMean(name, [...hosts, ...services.map(serviceName)], 'there are')
    throw usageError({ code: 'unknown-host', message: `There is no host or Service ${name} in this lab`, next })
  }
  const { clusterIP = 'None', ports = [] } = service.spec
  if (clusterIP === 'None')
    throw usageError({ message: `The Service ${name} has no cluster IP`, next: 'Use a Service that is not headless.' })
  if (ports.some(each => each.port === port)) return { target: clusterIP, port, description: name }
  throw usageError({
    message: `The Service ${name} has no port ${port}`,
    next: `Use ${ports.map(each => each.port).join(' or ')}.`,
  })
}

/** Has a command that uses another port. */
function portUnavailable(
  run: Run,
  error: Error,
  one: Forward,
  all: readonly Forward[],
  args: readonly string[],
): Error {
  const { localPort } = one
  const { code, message, address } = error as NodeJS.ErrnoException & { readonly address?: string }
  const specs =
    args.length > 0 ? args : all.map(each => `${hasOtherNumber(each) ? `${each.localPort}:` : ''}${each.port}`)
  const culprit = specs.findLastIndex(spec => parsePortSpec(spec).localPort === localPort)
  const corrected = specs.map((spec, index) =>
    index === culprit ? spec.replace(/^(\d+:)?/, `${otherLocalPort(localPort)}:`) : spec,
  )
  const advice = code === 'EADDRINUSE' ? `Stop the program that uses it (lsof -i :${localPort}), or use` : 'Use'
  return new AndamioError({
    code: 'local-port-unavailable',
    message: `Cannot forward the local port ${localPort} to ${describe(one)}`,
    place: `${address === '::1' ? '[::1]' : loopback}:${localPort}`,
    cause: listenErrors[code ?? ''] ?? message,
    next: `${advice} another port: ${commandFor(run.lab, 'forward', ...corrected)}`,
  })
}

const listenErrors: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use, perhaps by another forward',
  EACCES: 'only root may listen on ports below 1024',
}
