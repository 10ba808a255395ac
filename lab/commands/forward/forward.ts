import { once } from 'node:events'
import { AndamioError, usageError } from '../../../engine/errors.ts'
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { loopback, toUnprivilegedPort } from '../../../engine/play/ports.ts'
import type { Run } from '../../../engine/play/run.ts'
import { defineStep, type Step } from '../../../engine/play/step.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { apiPort, pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Service } from '../../../kube/api/objects.ts'
import { type ClientPort, clientPorts, listServices, serviceName, usageHints } from '../../inventory/client-ports.ts'
import { needsForward } from '../../steps/kubeconfig.ts'

interface Forward extends ClientPort {
  readonly localPort: number
}

/** An argument of `forward`: `[LOCAL:][HOST:|NAMESPACE/SERVICE:]PORT`. */
interface PortSpec {
  readonly localPort: number
  readonly name: string | undefined
  readonly port: number
}

/** Forwards local ports to the lab until the run is interrupted: the given ones, or all that clients use. */
export function forward(args: readonly string[] = []): Step {
  const specs = args.map(parsePortSpec)
  return defineStep({
    title: 'Forward ports',
    async perform(run: Run): Promise<void> {
      const services = await listServices(run)
      const offered = clientPorts(run, services)
      const forwards =
        specs.length > 0
          ? specs.map(spec => ({ ...resolveSpec(run, spec, offered, services), localPort: spec.localPort }))
          : [...offered, ...(await indirectApi(run))].map(each => ({
              ...each,
              localPort: toUnprivilegedPort(each.port),
            }))
      if (forwards.length === 0)
        throw usageError({ message: 'The lab has no NodePort', next: 'Specify a port, such as 8080:default/web:80.' })
      for (const each of forwards) await listen(run, each, forwards, args)
      const lines = [
        'Forwarding until Ctrl-C:',
        ...forwards.map(each => `${`${loopback}:${each.localPort}`.padEnd(15)} -> ${describe(each)}`),
        ...(specs.length > 0 ? [] : usageHints(run, loopback)),
      ]
      run.emit({
        type: 'notice',
        level: 'info',
        text: lines.join('\n'),
        data: { forwards: forwards.map(each => ({ ...each })) },
      })
      if (!run.signal.aborted) await once(run.signal, 'abort')
    },
  })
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

/** Throws `local-port-unavailable`, with a command that uses another port. */
async function listen(run: Run, one: Forward, all: readonly Forward[], args: readonly string[]): Promise<void> {
  const { localPort, target, port } = one
  const warn = ({ message }: Error) =>
    run.emit({ type: 'notice', level: 'warning', text: `No connection to ${describe(one)}: ${message}` })
  try {
    await run.ports.forward(localPort, target, port, warn)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const corrected = all.map((each, index) => {
      const spec = args[index] ?? String(each.port)
      return each === one ? spec.replace(/^(\d+:)?/, `${10_000 + (localPort % 50_000)}:`) : spec
    })
    const advice = code === 'EADDRINUSE' ? `Stop the program that uses it (lsof -i :${localPort}), or use` : 'Use'
    throw new AndamioError({
      code: 'local-port-unavailable',
      message: `Cannot forward the local port ${localPort} to ${describe(one)}`,
      place: `${loopback}:${localPort}`,
      cause: listenErrors[code ?? ''] ?? message,
      next: `${advice} another port: ${commandFor(run.lab, 'forward', ...corrected)}`,
    })
  }
}

const listenErrors: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the port is in use, perhaps by another forward',
  EACCES: 'only root may listen on ports below 1024',
}
