import type { Run } from '../../engine/play/run/run.ts'
import { type Check, expect } from '../../engine/play/steps/checks.ts'
import { apiPort, pickControlPlane, serverName } from '../../kube/api/cluster.ts'
import { clusterOf } from '../../kube/checks/cluster-reader.ts'
import { type ConnectOptions, sendRequest } from '../../kube/checks/http.ts'
import { ingressEndpoint } from '../site-address.ts'

/** The ServiceAccount of manifests/monitoring/50-viewer.yaml. */
export const viewer = { apiVersion: 'v1', kind: 'ServiceAccount', namespace: 'monitoring', name: 'viewer' }

/** The shortest token lifetime that the API allows. */
export const minTokenMinutes = 10

const pods = `api/v1/namespaces/${viewer.namespace}/pods`

export const viewerIsReadOnly: Check = {
  id: 'S4-23',
  title: "The dashboard's viewer lists pods, but cannot delete them or read Secrets",
  async look(run) {
    const cluster = await clusterOf(run)
    const { token } = await cluster.createToken(viewer, minTokenMinutes * 60)
    const site = await ingressEndpoint(run, 'monitoring')
    const page = clientOf(run, { ...site, url: `${site.url}cluster/` })
    // The page proxies neither writes nor Secrets, so only the API itself shows the token's rights.
    const address = run.ports.addressOf(pickControlPlane(run))
    expect(address !== undefined, `${pickControlPlane(run)} is not running`)
    const api = clientOf(run, { url: `https://${serverName}:${apiPort}/`, address, ca: cluster.ca })

    await page('GET', pods, 401)
    const { items } = JSON.parse(await page('GET', pods, 200, token)) as { items: { metadata: { name: string } }[] }
    const pod = items.map(({ metadata }) => metadata.name).find(name => name.startsWith('page-'))
    expect(pod !== undefined, `the page does not list its own pod in ${viewer.namespace}`)
    await page('GET', `${pods}/${pod}/log?tailLines=1`, 200, token)
    // The positive control: the API accepts this token, so its refusals are about rights.
    await api('GET', pods, 200, token)
    await api('DELETE', `${pods}/${pod}?dryRun=All`, 403, token)
    // RBAC decides before the object is looked up: with the right to get Secrets, the last status would be 404.
    const inNamespace = `api/v1/namespaces/${viewer.namespace}/secrets`
    for (const path of ['api/v1/secrets', inNamespace, `${inNamespace}/any`]) await api('GET', path, 403, token)
    return `the page lists ${items.length} pods and a log with the token, and answers 401 without; the API lets it list pods, and answers 403 to deleting one and to reading Secrets`
  },
}

/** Returns a function that sends a request and returns the response's body. The check fails on any other status. */
const clientOf =
  (run: Run, { url, ...endpoint }: ConnectOptions & { readonly url: string }) =>
  async (method: 'GET' | 'DELETE', path: string, status: number, token?: string): Promise<string> => {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
    const response = await sendRequest(method, url + path, { ...endpoint, headers, limitMs: 30_000, run })
    const body = Buffer.concat(await response.toArray()).toString()
    // The body of an unexpected success may hold Secrets.
    const reason = (response.statusCode ?? 0) < 400 ? '' : `: ${body.slice(0, 200)}`
    const request = `${method} ${url}${path} ${token === undefined ? 'without a' : "with the viewer's"} token`
    expect(response.statusCode === status, `${request} answers ${response.statusCode}, not ${status}${reason}`)
    return body
  }
