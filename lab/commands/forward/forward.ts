import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loadExistingCa } from '../../../engine/pki/authority.ts'
import { sharedTarget } from '../../../engine/play/hosts.ts'
import { loopback, toUnprivilegedPort } from '../../../engine/play/ports.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step } from '../../../engine/play/step.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { apiPort, cluster, pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { domainOf } from '../../../roles/load-balancer/ingress-vars.ts'
import {
  describeTaken,
  type Forward,
  hasDaemons,
  hasIngress,
  isForwardingAll,
  type Listening,
  listenForBrowsers,
  otherLocalPort,
  removeBackgroundForward,
  resumeForward,
  startBackgroundForward,
} from '../../daemons/background-forward.ts'
import { type ClientPort, clientPorts, listServices, serviceName, usageHints } from '../../inventory/client-ports.ts'
import { toBrowserUrl, type WebAccess } from '../../inventory/web-names.ts'
import { needsForward } from '../../steps/access/kubeconfig.ts'
import { createWebProxy } from './web-proxy.ts'

/** An argument of `forward`: `[LOCAL:][HOST:|NAMESPACE/SERVICE:]PORT`. */
interface PortSpec {
  readonly localPort: number
  readonly name: string | undefined
  readonly port: number
}

/**
 * Forwards local ports to the lab until the run is interrupted: the given ones, or all that clients use. Follows the
 * Services as they come and go.
 */
export function forward(args: readonly string[] = [], { skipTaken = false, pollSeconds = 5 } = {}): Step {
  const specs = args.map(parsePortSpec)
  return defineStep({
    title: 'Forward ports',
    async perform(run: Run): Promise<void> {
      const isAll = specs.length === 0
      if (isAll && !skipTaken && (await isForwardingAll(run))) return forwardInBackground().perform(run)
      const api = isAll ? await indirectApi(run) : []
      const wanted = await listForwards(run, specs, api)
      if (wanted.length === 0 && !skipTaken)
        throw usageError({ message: 'The lab has no NodePort', next: 'Specify a port, such as 8080:default/web:80.' })
      const listeners = new Listeners(run)
      let state = await listeners.update(wanted, (one, error) => {
        if (!skipTaken) throw portUnavailable(run, error, one, wanted, args)
      })
      const web = isAll && hasIngress(run) ? { web: await serveBrowsers(run) } : {}
      const announce = () => report(run, 'Forwarding until Ctrl-C:', { ...state, ...web }, isAll)
      announce()
      while (await sleep(pollSeconds * 1000, true, { signal: run.signal }).catch(() => false)) {
        // The ports stay while the API is down, as in a drill. A restore may give it another CA.
        const current = await listForwards(run, specs, api).catch(() => run.closeApi(cluster))
        const before = state
        if (current) state = await listeners.update(current)
        if (!isDeepStrictEqual(state, before)) announce()
      }
    },
  })
}

export function forwardInBackground(args: readonly string[] = []): Step {
  // A typing error must not end the one that runs.
  const specs = args.map(parsePortSpec)
  if (!hasDaemons)
    throw usageError({ message: '--background needs Linux', next: 'Leave it out, and use another terminal.' })
  return defineStep({
    title: 'Forward ports',
    async perform(run: Run): Promise<void> {
      if (specs.length > 0) await listForwards(run, specs, [])
      const heading = `Forwarding in the background, also after the next up. To end it: ${commandFor(run.lab, 'forward', '--stop')}`
      const listening = await startBackgroundForward(run, args).catch(async (error: unknown) => {
        // The previous one was ended, to free its ports.
        await resumeForward().perform(run)
        throw error
      })
      report(run, heading, listening, specs.length === 0)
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
    },
  })
}

const formatPort = (port: number, destination: string): string =>
  `${`${loopback}:${port}`.padEnd(15)} -> ${destination}`

const describeWeb = (web: WebAccess): string =>
  `every Ingress: NAME.${web.domain} is at ${toBrowserUrl(`NAME.${web.domain}`, web)}`

function report(run: Run, heading: string, listening: Listening, withHints: boolean): void {
  const { forwards, taken, web } = listening
  const lines = [
    heading,
    ...forwards.map(each => formatPort(each.localPort, describe(each))),
    ...(web ? [formatPort(web.port, describeWeb(web))] : []),
    ...(withHints ? usageHints(run, loopback, web) : []),
  ]
  run.emit({ type: 'notice', level: 'info', text: lines.join('\n'), data: JSON.parse(JSON.stringify(listening)) })
  for (const each of taken) run.emit({ type: 'notice', level: 'warning', text: describeTaken(run, each) })
}

async function listForwards(
  run: Run,
  specs: readonly PortSpec[],
  api: readonly ClientPort[],
): Promise<readonly Forward[]> {
  const services = await listServices(run)
  const offered = clientPorts(run, services)
  return specs.length > 0
    ? specs.map(spec => ({ ...resolveSpec(run, spec, offered, services), localPort: spec.localPort }))
    : [...offered, ...api].map(each => ({ ...each, localPort: toUnprivilegedPort(each.port) }))
}

/** The local ports that are open. Closing one leaves its connections alone. */
class Listeners {
  readonly #run: Run
  readonly #open = new Map<string, AbortController>()

  constructor(run: Run) {
    this.#run = run
  }

  async update(wanted: readonly Forward[], onTaken?: (forward: Forward, error: Error) => void): Promise<Listening> {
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
    const warn = ({ message }: Error) =>
      this.#run.emit({ type: 'notice', level: 'warning', text: `No connection to ${describe(one)}: ${message}` })
    const listener = new AbortController()
    await this.#run.ports.forward(one.localPort, one.target, one.port, warn, listener.signal)
    this.#open.set(keyOf(one), listener)
  }
}

const keyOf = ({ localPort, target, port }: Forward): string => `${localPort} ${target} ${port}`

async function serveBrowsers(run: Run): Promise<WebAccess> {
  const domain = domainOf(run.view(sharedTarget))
  const { target = pickControlPlane(run) } = clientPorts(run, []).find(({ port }) => port === 443) ?? {}
  const ca = (await loadExistingCa(run.stateFolder))?.certificate ?? ''
  const server = createWebProxy({ domain, ca, connect: port => run.ports.connect(target, port) })
  run.signal.addEventListener('abort', () => server.close().closeAllConnections())
  return { domain, port: await listenForBrowsers(server) }
}

/** The API is forwarded only if the kubeconfig needs that: Docker Desktop's own Kubernetes has the same local port. */
async function indirectApi(run: Run): Promise<readonly ClientPort[]> {
  const target = pickControlPlane(run)
  const isDirect = !(await needsForward(run)) && (await run.ports.isDirect(target, apiPort))
  return isDirect ? [] : [{ target, port: apiPort, description: 'Kubernetes API' }]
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

function resolveSpec(
  run: Run,
  { name, port }: PortSpec,
  offered: readonly ClientPort[],
  services: readonly Service[],
): ClientPort {
  if (name === undefined)
    return offered.find(each => each.port === port) ?? { target: pickControlPlane(run), port, description: '' }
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
  const { code, message } = error as NodeJS.ErrnoException
  const corrected = all.map((each, index) => {
    const spec = args[index] ?? String(each.port)
    return each === one ? spec.replace(/^(\d+:)?/, `${otherLocalPort(localPort)}:`) : spec
  })
  const advice = code === 'EADDRINUSE' ? `Stop the program that uses it (lsof -i :${localPort}), or use` : 'Use'
  return new AndamioError({
    code: 'local-port-unavailable',
    message: `Cannot forward the local port ${localPort} to ${describe(one)}`,
    place: `${loopback}:${localPort}`,
    cause: listenErrors[code ?? ''] ?? message,
    next: `${advice} another port: ${commandFor(run.lab, 'forward', ...corrected)}`,
  })
}

const listenErrors: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use, perhaps by another forward',
  EACCES: 'only root may listen on ports below 1024',
}
