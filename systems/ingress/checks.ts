import { type Check, expect } from '../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { sendRequest } from '../../kube/checks/http.ts'
import { listAttachments } from '../../kube/manifest/gateway/routes.ts'
import { manifestObjects } from '../../roles/manifests/role.ts'
import { ingressEndpoint } from '../site-address.ts'

export const checks = (): readonly Check[] => [
  {
    id: 'S5-G3',
    title: "HTTPS is valid for the lab's CA on every worker, and HTTP is redirected",
    async look(run) {
      const workers = run.lab.groups.get('workers') ?? []
      const objects = manifestObjects(run.view(sharedTarget))
      const hasWildcardRoute = objects
        .flatMap(object => listAttachments(object, objects))
        .some(({ scheme, host }) => scheme === 'http' && host.startsWith('*'))
      const seen = workers.map(async worker => {
        const { url, ...endpoint } = await ingressEndpoint(run, 'verify', worker)
        const options = { ...endpoint, limitMs: 20_000, run }
        // No Ingress has this host, so the response is 404; it still proves that the TLS handshake succeeded.
        const secure = await sendRequest('GET', url, options)
        secure.destroy()
        const plain = await sendRequest('GET', url.replace('https:', 'http:'), options)
        plain.destroy()
        const { location } = plain.headers
        expect(
          location === url || hasWildcardRoute,
          `${worker} answers HTTP with ${plain.statusCode}, location ${location}`,
        )
        return `${worker} ${plain.statusCode}`
      })
      return `${(await Promise.all(seen)).join(', ')} ${hasWildcardRoute ? 'on HTTP, which has a wildcard route' : 'to HTTPS'}`
    },
  },
]
