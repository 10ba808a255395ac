import { type Check, expect, oncePerRun } from '../../engine/play/steps/checks.ts'
import type { KindRef } from '../../kube/api/objects.ts'
import { inSandbox, type Sandbox } from '../sandbox.ts'

/** Pods that answer on a port, each with a Service of its name. */
const names = ['web', 'friend', 'stranger']
const port = 8080
/** Every connection between two of these pods. */
const allConnections = names.flatMap(from => names.filter(to => to !== from).map(to => `${from} -> ${to}`))
const allowed = 'friend -> web'

/** Connections between three pods without a policy, with one that denies all of them, and with one for a single pair. */
export const isolation: Check = {
  id: 'S5-18',
  title: 'NetworkPolicies decide which pods can connect',
  look: oncePerRun(run =>
    inSandbox(run, 'policies', async sandbox => {
      for (const name of names) await serve(sandbox, name)
      await untilConnectivity(sandbox, allConnections)
      await sandbox.create(policy, 'default-deny', {
        spec: { podSelector: {}, policyTypes: ['Ingress', 'Egress'], egress: [{ ports: dns }] },
      })
      const seconds = await untilConnectivity(sandbox, [])
      await sandbox.create(policy, 'web', {
        spec: {
          podSelector: labels('web'),
          ingress: [{ from: [{ podSelector: labels('friend') }], ports: [{ port }] }],
        },
      })
      await sandbox.create(policy, 'friend', {
        spec: {
          podSelector: labels('friend'),
          policyTypes: ['Egress'],
          egress: [{ to: [{ podSelector: labels('web') }] }],
        },
      })
      await untilConnectivity(sandbox, [allowed])
      // The kubelet's probes must pass in spite of the policies.
      for (const name of names) await sandbox.untilReady(name)
      return `all ${allConnections.length} connections without a policy; none ${seconds.toFixed(0)} s after a default-deny policy; then only ${allowed}; names resolve throughout`
    }),
  ),
}

async function serve(sandbox: Sandbox, name: string): Promise<void> {
  await sandbox.createPod(name, { container: { readinessProbe: { httpGet: { path: '/', port }, timeoutSeconds: 10 } } })
  await sandbox.create({ apiVersion: 'v1', kind: 'Service' }, name, {
    spec: { selector: { app: name }, ports: [{ port }] },
  })
  await sandbox.untilReady(name)
}

/** Waits until exactly these connections are possible: nodes take a moment to apply a policy. */
const untilConnectivity = (sandbox: Sandbox, expected: readonly string[]): Promise<number> =>
  sandbox.until(`${expected.length} of ${allConnections.length} connections`, async () => {
    const found = (await Promise.all(names.map(from => listReachable(sandbox, from)))).flat()
    const wrong = allConnections.filter(pair => found.includes(pair) !== expected.includes(pair))
    return wrong.length === 0 ? true : `${wrong.join(', ')} ${expected.length > 0 ? 'not as wanted' : 'possible'}`
  })

/** The other pods that the pod `from` can connect to. The check fails if it cannot resolve their names. */
async function listReachable(sandbox: Sandbox, from: string): Promise<readonly string[]> {
  const others = names.filter(to => to !== from)
  const lines = (await sandbox.exec(from, 'dial', ...others.map(to => `${to}:${port}`))).split('\n')
  const unresolved = lines.find(line => line.includes('lookup'))
  expect(unresolved === undefined, `${from} cannot resolve a name: ${unresolved}`)
  return others.filter((_, index) => lines[index]?.startsWith('yes')).map(to => `${from} -> ${to}`)
}

const policy: KindRef = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' }
const labels = (app: string) => ({ matchLabels: { app } })
const dns = [
  { protocol: 'UDP', port: 53 },
  { protocol: 'TCP', port: 53 },
]
