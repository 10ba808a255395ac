import { existingAuthority } from '../../engine/pki/authority.ts'
import { type Check, expect } from '../../engine/play/checks.ts'
import { sharedTarget } from '../../engine/play/hosts.ts'
import type { Run } from '../../engine/play/run.ts'
import { ask, type Way } from '../../kube/checks/http.ts'
import { domainOf } from './browser.ts'

/**
 * URL of a name of the lab, such as `shop` for https://shop.lab.test, with the address of a worker and the lab's
 * authority: requests from this machine then need neither name resolution nor trust.
 */
export async function siteOf(
  run: Run,
  name: string,
  worker = run.lab.groups.get('workers')?.[0] ?? '',
): Promise<Required<Way> & { readonly url: string }> {
  const [address, authority] = [run.reach().addressOf(worker), await existingAuthority(run.stateFolder)]
  expect(address !== undefined, `${worker} is not running`)
  expect(authority !== undefined, 'the lab has no certificate authority')
  return { url: `https://${name}.${domainOf(run.view(sharedTarget))}/`, address, ca: authority.certificate }
}

export const checks = (): readonly Check[] => [
  {
    id: 'S5-G3',
    title: "HTTPS is valid for the lab's authority on every worker, and HTTP is redirected",
    async look(run) {
      const workers = run.lab.groups.get('workers') ?? []
      const seen = workers.map(async worker => {
        const { url, ...way } = await siteOf(run, 'verify', worker)
        const options = { ...way, limitMs: 20_000, signal: run.signal }
        // No Ingress has this name: the answer is 404, by a connection that had to be valid first.
        const secure = await ask('GET', url, options)
        secure.destroy()
        const plain = await ask('GET', url.replace('https:', 'http:'), options)
        plain.destroy()
        const { location } = plain.headers
        expect(location === url, `${worker} answers HTTP with ${plain.statusCode}, location ${location}`)
        return `${worker} ${plain.statusCode}`
      })
      return `${(await Promise.all(seen)).join(', ')} to HTTPS`
    },
  },
]
