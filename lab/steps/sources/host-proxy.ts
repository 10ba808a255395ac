// Tries the proxy from the hosts, whose network may differ from this machine's.
import { commandFor } from '../../../engine/inventory/command-for.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, CheckFailed, expect } from '../../../engine/play/steps/checks.ts'
import { hostEnvironment, upstreamVarsOf } from '../../../kube/upstream-access.ts'

/** A proxy checks credentials before it resolves the name, so a request for an invalid name is enough. */
const script = `if [ -e ${hostEnvironment} ]; then . ${hostEnvironment}; fi
[ -n "\${https_proxy-}" ] && command -v curl >/dev/null || exit 0
http_proxy=$https_proxy curl -sS --connect-timeout 3 -m 5 -o /dev/null -w '%{http_code} %{num_connects}' http://proxy-check.invalid/ 2>&1 || :`

/**
 * Tests one host per distinct proxy setting, because many failed logins may lock an account. Docker hosts inherit a
 * proxy.
 */
export function proxyChecks(run: Run): readonly Check[] {
  const proxyOf = (host: string): unknown => upstreamVarsOf(run.view(host)).proxy
  const hosts = run.hosts
    .inGroup('all')
    .filter(host => run.hosts.found.get(host)?.is === 'running' && !run.results.failures.has(host))
    .filter(host => proxyOf(host) || run.lab.provider === 'docker')
  return [...new Map(hosts.map(host => [JSON.stringify(proxyOf(host)), host])).values()].map(host => ({
    id: `proxy-${host}`,
    title: `Proxy of ${host}`,
    async look() {
      // The host's own plays report why it does not answer.
      const answer = await run
        .reach()
        .readOn(host, script)
        .catch(() => undefined)
      if (answer?.is !== 'present') return 'not tried: the host does not answer'
      if (answer.state === '') return 'no proxy is set, or curl is missing'
      const next = proxyOf(host)
        ? 'Correct or remove upstream.proxy in the inventory, then run up.'
        : 'The proxy setting was copied from this machine. ' +
          `To remove it, run for each host: ${commandFor(run.lab, 'ssh', host, forgetProxy)}`
      const [, status, connections] = /(\d{3}) (\d+)$/m.exec(answer.state) ?? []
      const cause = /curl: \(\d+\) (.*)/.exec(answer.state)?.[1]
      expect(connections !== '0', `${host} cannot reach its proxy, so downloads will fail: ${cause}`, next)
      // tinyproxy answers a wrong password with 401.
      const isRefused = status === '407' || status === '401'
      expect(!isRefused, `The proxy refuses the login of ${host} (HTTP ${status}), so downloads will fail`, next)
      return 'it accepts requests'
    },
  }))
}

const forgetProxy = 'sudo truncate -s0 /etc/lab-host/proxy.env; sudo systemctl try-restart containerd'

/** Only warns: a lab on a laptop must keep working outside the proxy's network. */
export async function warnOfBrokenProxies(run: Run): Promise<void> {
  for (const check of proxyChecks(run))
    await check.look(run).catch(error => {
      if (!(error instanceof CheckFailed)) throw error
      run.emit({ type: 'notice', level: 'warning', text: `${error.message}. ${error.next}`, data: { check: 'proxy' } })
    })
}
