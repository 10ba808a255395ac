import { usageError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { sharedTarget } from '../../engine/play/hosts.ts'
import { loopback } from '../../engine/play/ports.ts'
import type { Run } from '../../engine/play/run.ts'
import type { Step } from '../../engine/play/step.ts'
import { type AnyObject, type KubeObject, refOf, type Service } from '../../kube/api/objects.ts'
import { clusterOf } from '../../kube/checks/cluster-reader.ts'
import { masterOf } from '../../kube/checks/scene.ts'
import { withBuiltImage } from '../../kube/images/build.ts'
import { allImages, buildsInLab } from '../../roles/images/role.ts'
import { selectedApp } from '../../roles/systems/system.ts'
import { clientPorts, listServices, serviceName } from '../inventory/client-ports.ts'
import { objectsOf } from '../inventory/lab-apps.ts'
import { chosenSystems } from '../inventory/lab-systems.ts'
import { needCluster } from './login.ts'
import { workshopOf } from './mirror.ts'

/** For `up --app`, which installs nothing else: throws unless the cluster and what the app requires are there. */
export const needPlatform = (): Step => ({
  title: 'Look for the systems that the app requires',
  roles: [],
  groups: [],
  async perform(run) {
    const view = run.view(sharedTarget)
    const app = selectedApp(view)
    const required = chosenSystems(run, app).flatMap(({ system }) => system.requires ?? [])
    await needCluster().perform(run)
    const reader = await clusterOf(run)
    for (const name of required) {
      const workload = objectsOf(run, name).find(({ apiVersion }) => apiVersion === 'apps/v1')
      if (!workload || (await reader.get(refOf(workload)))) continue
      throw usageError({
        code: 'needs-left-out',
        message: `${app} requires ${name}, which is not installed yet`,
        place: '--app',
        next: `Run it once without --app: ${commandFor(run.lab, 'up')}`,
      })
    }
  },
})

/** Throws unless all hosts are running. Unlike `needPlatform`, it logs in to none of them then. */
export const needRunningHosts = (): Step => ({
  title: 'Look for the hosts',
  roles: [],
  groups: [],
  async perform(run) {
    if (run.lab.hosts.some(({ name }) => run.found.get(name)?.is !== 'running')) await needPlatform().perform(run)
  },
})

/**
 * Builds new images into the cache if this machine builds them. That needs nothing of the lab, so other steps may run
 * meanwhile, and so does the request for the lease that the push will need.
 */
export const buildAhead = (): Step => ({
  title: 'Build images',
  roles: [],
  groups: [],
  async perform(run) {
    const view = run.view(sharedTarget)
    if (run.options.check || run.limited || buildsInLab(view)) return
    const workshop = workshopOf(run)
    const missing = allImages(view).filter(image => !workshop.cache?.has(image))
    // The push asks again, and reports a refusal.
    if (missing.length > 0) run.lease?.permit().catch(() => undefined)
    for (const image of missing) await withBuiltImage(image, async () => undefined, workshop)
  },
})

/** Prints where the apps answer, with the NodePorts that the cluster has given them. */
export const appAddresses = (): Step => ({
  title: 'Print the addresses of the apps',
  roles: [],
  groups: [],
  async perform(run) {
    if (run.options.check || run.limited || !run.lab.apps) return
    const view = run.view(sharedTarget)
    // The lab is complete by now: a hint must not fail the run.
    const live = await listServices(run).catch(() => [])
    for (const { system, use } of chosenSystems(run, selectedApp(view))) {
      if (!use.documents) continue
      const objects = objectsOf(run, system.name)
      const names = (objects.filter(({ kind }) => kind === 'Service') as KubeObject[] as Service[]).map(serviceName)
      const services = live.filter(service => names.includes(serviceName(service)))
      const exposed = [...(await describeNodePorts(run, services)), ...(await describeIngresses(run, objects))]
      const lines = [
        `App ${system.name}:`,
        ...(exposed.length > 0 ? exposed : services.slice(0, 5).flatMap(service => describeForward(run, service))),
        `${commandFor(run.lab, 'logs', system.name)} for its logs`,
      ]
      run.emit({ type: 'notice', level: 'info', text: lines.join('\n') })
    }
  },
})

const afterForward = (run: Run): string => `, while ${commandFor(run.lab, 'forward')} runs`

async function describeNodePorts(run: Run, services: readonly Service[]): Promise<readonly string[]> {
  const names = services.map(serviceName)
  const ports = clientPorts(run, services).filter(({ description }) => names.includes(description))
  const [first] = ports
  const isDirect = first !== undefined && (await run.ports.isDirect(first.target, first.port))
  const [address, condition] = isDirect ? [run.ports.addressOf(masterOf(run)), ''] : [loopback, afterForward(run)]
  return ports.map(({ port, description }) => `http://${address}:${port} for ${description}${condition}`)
}

interface Ingress {
  readonly kind: string
  readonly spec?: { readonly ingressClassName?: string; readonly rules?: readonly { readonly host?: string }[] }
}

async function describeIngresses(run: Run, objects: readonly AnyObject[]): Promise<readonly string[]> {
  const hosts = (objects as readonly Ingress[])
    .filter(({ kind, spec }) => kind === 'Ingress' && spec?.ingressClassName === 'traefik')
    .flatMap(({ spec }) => (spec?.rules ?? [{}]).map(({ host }) => host))
  const https = clientPorts(run, []).find(({ port }) => port === 443)
  if (hosts.length === 0 || !https) return []
  const isDirect = await run.ports.isDirect(https.target, https.port)
  const [address, rest] = isDirect ? [run.ports.addressOf(https.target), ''] : [loopback, `:8443${afterForward(run)}`]
  return [...new Set(hosts)].map(host =>
    host ? `https://${host}${rest}, with \`${address} ${host}\` in /etc/hosts` : `https://${address}${rest}`,
  )
}

function describeForward(run: Run, service: Service): readonly string[] {
  const { clusterIP, ports: [first] = [] } = service.spec
  if (!first || !clusterIP || clusterIP === 'None') return []
  return [`${commandFor(run.lab, 'forward', `8080:${serviceName(service)}:${first.port}`)} for http://${loopback}:8080`]
}
