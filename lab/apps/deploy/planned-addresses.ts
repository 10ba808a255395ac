/** The end of a plan: how this machine will reach each app. The objects alone decide that. */
import { commandFor } from '../../../engine/inventory/command-for.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { loopback, toUnprivilegedPort } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject, Service } from '../../../kube/api/objects.ts'
import { podSpecOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { selects } from '../../../kube/manifest/selectors.ts'
import { tcpPortsOf } from '../../../kube/manifest/service-ports.ts'
import { containersIn } from '../../../kube/systems/images.ts'
import { selectedApp } from '../../../kube/systems/system.ts'
import { labObjects, manifests } from '../../../roles/manifests/role.ts'
import { hasIngress, otherLocalPort } from '../../daemons/background-forward.ts'
import { findWebAccess } from '../../daemons/open-forwards.ts'
import { serviceName } from '../../inventory/client-ports.ts'
import { objectsOf } from '../../inventory/lab-apps.ts'
import { wasDescribed } from '../check/descriptions.ts'
import { browserUrlOf } from '../observe/addresses.ts'
import { listRoutes } from '../observe/routes.ts'
import { isWellKnown } from '../read/dockerfile-matching.ts'

/** An address on this machine, and the command that opens it. */
interface Way {
  readonly address: string
  readonly target: string
  readonly command: string
}

/** A port that only a `forward` with arguments opens. */
interface NamedPort {
  readonly service: Pick<AnyObject, 'apiVersion' | 'kind' | 'metadata'>
  readonly port: number
}

const maxWays = 4

export const describeWaysIn = (): Step =>
  defineStep({
    title: 'Print the addresses that the apps will have',
    async perform(run) {
      const { check, onlyRoles } = run.options
      if (!check || !run.lab.apps || run.hosts.isPartial || onlyRoles?.includes(manifests.name) === false) return
      const selected = selectedApp(run.view(sharedTarget))
      for (const app of selected ? [selected] : Object.keys(run.lab.apps)) {
        const objects = objectsOf(run, app)
        const exposed = [...(await listRouted(run, objects)), ...listExposed(run, objects)]
        const all = exposed.length > 0 ? exposed : listInner(run, objects)
        const shown = run.options.verbose ? all : all.slice(0, maxWays)
        const more = all.length > shown.length ? [`${all.length - shown.length} more with --verbose`] : []
        const text = [...describeWays(run, shown), ...more].join('\n')
        run.ending.summarize(`app ${app}`, text, 3, { isRoutine: wasDescribed(run, app) })
      }
    },
  })

function describeWays(run: Run, all: readonly (Way | NamedPort)[]): readonly string[] {
  if (all.length === 0) return ['will have no address, because it has no Service and no containerPort']
  const ways = [
    ...all.filter(way => 'command' in way),
    ...forwardByName(
      run,
      all.filter(way => 'service' in way),
    ),
  ]
  return [...Map.groupBy(ways, ({ command }) => command)].flatMap(([command, group]) => [
    ...group.map(({ address, target }) => `${address} for ${target}`),
    `  after: ${command}`,
  ])
}

async function listRouted(run: Run, objects: readonly AnyObject[]): Promise<readonly Way[]> {
  const all = labObjects(run.view(sharedTarget)).objects.map(({ object }) => object)
  const routes = listRoutes(objects, all).filter(({ isInner }) => !isInner)
  const web = routes.length > 0 ? await findWebAccess(run) : undefined
  const ways = routes.map(route => {
    const { scheme, host = loopback, path = '', target } = route
    const browserUrl = web && browserUrlOf(route, web)
    const name = `${target?.object.kind} ${target?.object.metadata.name}`
    return {
      address: browserUrl ?? `${scheme}://${host}:${toUnprivilegedPort(scheme === 'https' ? 443 : 80)}${path}`,
      target: browserUrl || host === loopback ? name : `${name}, with \`${loopback} ${host}\` in /etc/hosts`,
      command: commandFor(run.lab, 'forward'),
    }
  })
  // A browser's address serves both schemes.
  return [...new Map(ways.map(way => [way.address, way])).values()]
}

const servicesIn = (objects: readonly AnyObject[]): readonly AnyObject[] =>
  objects.filter(object => kindOf(object) === 'Service' && object.spec && !stringsAt(object, 'spec.externalName')[0])

const portsOf = (service: AnyObject) => tcpPortsOf(service as unknown as Service)

/** A NodePort that the cluster chooses is not known yet, so its Service is forwarded by name. */
const listExposed = (run: Run, objects: readonly AnyObject[]): readonly (Way | NamedPort)[] =>
  servicesIn(objects)
    .filter(service => /^(NodePort|LoadBalancer)$/.test(stringsAt(service, 'spec.type').join()))
    .flatMap(service =>
      portsOf(service).map(({ port, nodePort }) =>
        nodePort
          ? {
              address: `${loopback}:${nodePort}`,
              target: `Service ${service.metadata.name}`,
              command: commandFor(run.lab, 'forward'),
            }
          : { service, port },
      ),
    )

/** One way to each workload that has a port, the project's own programs first. */
function listInner(run: Run, objects: readonly AnyObject[]): readonly (Way | NamedPort)[] {
  const isForeign = (workload: AnyObject) => containersIn(workload).every(({ image }) => isWellKnown(image))
  const services = servicesIn(objects).filter(service => !stringsAt(service, 'spec.clusterIP').includes('None'))
  const found = objects
    .filter(object => podSpecOf(object) && !object.kind.endsWith('Job'))
    .toSorted((one, other) => Number(isForeign(one)) - Number(isForeign(other)))
    .map(workload => services.find(each => selects(each, workload) && portsOf(each).length > 0) ?? workload)
  return [...new Set(found)].flatMap((object): readonly (Way | NamedPort)[] =>
    services.includes(object)
      ? portsOf(object)
          .slice(0, 1)
          .map(({ port }) => ({ service: object, port }))
      : forwardPod(run, object),
  )
}

/** The port's own number if possible, because a page may call its API there. A plain `forward` needs two for the ingress. */
function chooseLocalPort(run: Run, port: number, taken: readonly number[] = []): number {
  const usual = toUnprivilegedPort(port)
  let localPort = hasIngress(run) && [80, 443].map(toUnprivilegedPort).includes(usual) ? otherLocalPort(usual) : usual
  while (taken.includes(localPort)) localPort++
  return localPort
}

/** One command opens all these ports. */
export function forwardByName(run: Run, ports: readonly NamedPort[]): readonly Way[] {
  const localPorts: number[] = []
  for (const { port } of ports) localPorts.push(chooseLocalPort(run, port, localPorts))
  const args = ports.map(({ service, port }, index) => `${localPorts[index]}:${serviceName(service)}:${port}`)
  return ports.map(({ service }, index) => ({
    address: `${loopback}:${localPorts[index]}`,
    target: `Service ${service.metadata.name}`,
    command: commandFor(run.lab, 'forward', ...args),
  }))
}

function forwardPod(run: Run, workload: AnyObject): readonly Way[] {
  const { kind, metadata } = workload
  const [port] = valuesAt(podSpecOf(workload), 'containers.ports.containerPort').map(Number)
  if (!port) return []
  const localPort = chooseLocalPort(run, port)
  const command = `kubectl port-forward -n ${metadata.namespace} ${kind.toLowerCase()}/${metadata.name} ${localPort}:${port}`
  return [{ address: `${loopback}:${localPort}`, target: `${kind} ${metadata.name}`, command }]
}
