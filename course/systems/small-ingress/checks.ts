import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect, oncePerRun } from '../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Ingress, KindRef, Service } from '../../../kube/api/objects.ts'
import type { ClusterWriter } from '../../../kube/api/writer.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { type ConnectOptions, readBodyPrefix, sendRequest } from '../../../kube/checks/http.ts'
import { describeLoad, underLoad } from '../../../kube/checks/load.ts'
import { runKubectl, showCommand, showOutput } from '../../../kube/checks/scene.ts'
import { imageOf } from '../../../roles/images/role.ts'
import { nodePorts } from '../../../roles/load-balancer/role.ts'
import { inSandbox, type Sandbox } from '../../../systems/sandbox.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

const limitMs = 20_000
const limitSeconds = 120
const namespace = 'ingress'
const service: KindRef = { apiVersion: 'v1', kind: 'Service' }

export const checks = (): readonly Check[] => [installed, sameResponses]
export const disruptiveChecks = (): readonly Check[] => [controllerSwap(false)]
export const demo = (): readonly Check[] => [...checks(), controllerSwap(true)]

/** An Ingress of a class that no controller serves, before and after such a controller is installed. */
export const installed: Check = {
  id: 'S3-14',
  title: 'An Ingress has no effect before a controller for it is installed',
  look: oncePerRun(run =>
    inSandbox(run, 'install', async sandbox => {
      const { url, ...traefik } = await ingressEndpoint(run, sandbox.namespace)
      await sandbox.createPod('app')
      await sandbox.create(service, 'app', { spec: { selector: { app: 'app' }, ports: [{ port: 8080 }] } })
      const backend = { service: { name: 'app', port: { number: 8080 } } }
      const host = new URL(url).hostname
      await sandbox.create({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress' }, 'app', {
        spec: {
          ingressClassName: sandbox.namespace,
          rules: [{ host, http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }],
        },
      })
      await sandbox.untilReady('app')
      const before = await sendRequest('GET', url, { ...traefik, limitMs, run })
      before.destroy()
      expect(before.statusCode === 404, `status ${before.statusCode} without a controller of that class`)

      const port = await install(sandbox)
      const target = { url: `http://${host}:${port}/`, address: traefik.address }
      let response = ''
      const seconds = await sandbox.until(target.url, async () => {
        const after = await sendRequest('GET', target.url, { ...target, limitMs, run })
        response = `${after.statusCode}: ${await readBodyPrefix(after)}`
        return after.statusCode === 200 ? true : `status ${after.statusCode}`
      })
      return `404 before, ${response} ${seconds.toFixed(0)} s after a controller of its class runs`
    }),
  ),
}

/** Starts an instance of the controller for the sandbox's class, and returns its NodePort. */
async function install(sandbox: Sandbox): Promise<number> {
  const reference = imageOf(sandbox.run, 'small-ingress')
  const name = sandbox.namespace
  const roleBinding = { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'RoleBinding' }
  // With a RoleBinding, the controller sees only the objects of this namespace.
  await sandbox.create(roleBinding, name, {
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'small-ingress' },
    subjects: [{ kind: 'ServiceAccount', namespace: name, name: 'default' }],
  })
  await sandbox.createPod('controller', {
    automountServiceAccountToken: true,
    container: { image: reference, args: [`-class=${name}`, `-namespace=${name}`, '-folder=/tmp'] },
  })
  await sandbox.untilReady('controller')
  return exposeNodePort(sandbox.writer, { name: 'controller', namespace: name, app: 'controller', port: 8000 })
}

/** Opens a NodePort for pods, and returns its number. */
async function exposeNodePort(
  writer: ClusterWriter,
  { name, namespace, app, port }: { name: string; namespace: string; app: string; port: number },
): Promise<number> {
  const spec = { type: 'NodePort', selector: { app }, ports: [{ port }] }
  await writer.create({ ...service, metadata: { name, namespace }, spec })
  const created = await writer.get<Service>({ ...service, name, namespace })
  return created?.spec.ports?.[0]?.nodePort ?? 0
}

/** Addresses of all Ingress objects that both controllers serve. */
async function pagesOf(run: Run): Promise<readonly URL[]> {
  const reader = await clusterOf(run)
  const objects = await reader.list<Ingress>({ apiVersion: 'networking.k8s.io/v1', kind: 'Ingress' })
  const rules = objects
    .filter(({ spec }) => spec.ingressClassName === 'traefik')
    .flatMap(({ spec: { rules = [] } }) => rules)
  return rules.flatMap(({ host, http }) =>
    host === undefined || host.startsWith('*')
      ? []
      : (http?.paths ?? []).map(({ path = '/' }) => new URL(path, `https://${host}`)),
  )
}

/** What stays the same between two requests for a page: status, content type and title. */
async function pageAt(run: Run, url: URL, endpoint: ConnectOptions, port = 443): Promise<string> {
  const target = new URL(url)
  target.port = String(port)
  const response = await sendRequest('GET', target.href, { ...endpoint, limitMs, run })
  const title = /<title>(.*?)<\/title>/.exec(await readBodyPrefix(response))?.[1]
  return [response.statusCode, response.headers['content-type'], title].filter(Boolean).join(' ')
}

const sameResponses: Check = {
  id: 'S3-16',
  title: 'Two ingress controllers give the same answers for the same Ingress objects',
  async look(run) {
    const writer = await writerOf(run)
    const [pages, { url: _, ...endpoint }] = [await pagesOf(run), await ingressEndpoint(run, 'verify')]
    expect(pages.length > 0, 'the lab has no Ingress')
    const serviceRef = { ...service, name: 'verify-small-ingress', namespace }
    await writer.delete(serviceRef)
    try {
      const port = await exposeNodePort(writer, { ...serviceRef, app: 'small-ingress', port: 8443 })
      const compare = async (page: URL): Promise<string | undefined> => {
        const [traefik, nginx] = [await pageAt(run, page, endpoint), await pageAt(run, page, endpoint, port)]
        return traefik === nginx ? undefined : `${page.href}: ${traefik} from Traefik, ${nginx} from nginx`
      }
      // Nodes learn of the new port within seconds; applications may be busy.
      await until(run, 'the same answers', limitSeconds, async () => {
        const differing = (await Promise.all(pages.map(compare))).filter(Boolean)
        return differing.join('; ') || true
      })
    } finally {
      await writer.delete(serviceRef)
    }
    return `${pages.length} pages: ${pages.map(({ host, pathname }) => host + pathname).join(', ')}`
  },
}

/** Switches the NodePort Service to the other controller and back, under load. */
const controllerSwap = (isDemo: boolean): Check => ({
  id: 'S3-16-swap',
  title: 'The ingress controllers are swapped and swapped back, and no request fails',
  async look(run) {
    const selectController = async (app: string) => {
      const args = ['-n', namespace, 'set', 'selector', 'service', 'ingress', `app=${app}`]
      if (isDemo) showCommand(run, `kubectl ${args.join(' ')}`, pickControlPlane(run))
      const output = await runKubectl(run, args)
      if (isDemo) showOutput(run, output)
    }
    const [page] = await pagesOf(run)
    expect(page !== undefined, 'the lab has no Ingress')
    const { url: _, ...endpoint } = await ingressEndpoint(run, 'verify')
    const { http, https } = nodePorts(run.view(sharedTarget))
    /** Traefik redirects with 301, nginx with 308. */
    const untilRedirected = (by: string, status: number) =>
      until(run, `responses from ${by}`, limitSeconds, async () => {
        const response = await sendRequest('GET', `http://${page.host}:${http}/`, { ...endpoint, limitMs, run })
        response.destroy()
        return response.statusCode === status ? true : `status ${response.statusCode}`
      })
    const target = new URL(page)
    target.port = String(https)
    const load = await underLoad(run, { ...endpoint, url: target.href }, async () => {
      try {
        await selectController('small-ingress')
        await untilRedirected('nginx', 308)
      } finally {
        await selectController('traefik')
      }
      await untilRedirected('Traefik', 301)
    })
    const summary = `${target.href}: ${describeLoad(load)}`
    if (isDemo) showOutput(run, summary)
    expect(load.failed === 0, summary)
    return summary
  },
})
