import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { quote } from '../../../../engine/shell/quote.ts'
import { brokerPort, serverPort } from '../../../../images/file-manager/protocol/limits.ts'
import { connect } from '../../../../images/file-manager/protocol/session.ts'
import type { Pod, Service } from '../../../../kube/api/objects.ts'
import { podReadiness } from '../../../../kube/api/readiness.ts'
import { clusterOf, nodeAddresses } from '../../../../kube/checks/cluster-reader.ts'
import type { Variant } from '../variants.ts'
import type { FileManagerFixture } from './fixture.ts'
import { type App, describePod, describeReplicas, namespace, nodeOf, podsOf } from './pods.ts'

const ports: readonly (readonly [App, number])[] = [
  ['broker', brokerPort],
  ['server', serverPort],
]

/** A5: both Services have the ports that clients use, and every node answers on them. */
export const services = (fixture: FileManagerFixture): Check => ({
  id: 'S1-A5',
  title: 'Broker and servers answer on every node',
  async look() {
    const { run } = fixture
    const reader = await clusterOf(run)
    for (const [app, port] of ports) {
      const ref = { apiVersion: 'v1', kind: 'Service', name: `${app}-service`, namespace }
      const found = await reader.get<Service>(ref)
      expect(found !== undefined, `there is no Service ${ref.name}`)
      const [first] = found.spec.ports ?? []
      expect(
        found.spec.type === 'NodePort' && first?.nodePort === port,
        `${ref.name} is ${found.spec.type} ${first?.nodePort ?? ''}`,
      )
    }
    const { authority } = fixture.access
    const results = await Promise.all(
      [...nodeAddresses(run)].flatMap(([node, host]) =>
        ports.map(async ([app, port]) => {
          try {
            // TLS with the lab's own CA; role `health` needs no token.
            const session = await connect({
              ...(await run.ports.expose(host, port)),
              authority,
              hello: { role: 'health' },
            })
            await session.close()
            return session.welcome.role === app ? undefined : `${node} port ${port}: a ${session.welcome.role} answers`
          } catch (error) {
            return `${node} port ${port}: ${(error as Error).message}`
          }
        }),
      ),
    )
    const problems = results.filter(result => result !== undefined)
    expect(problems.length === 0, problems.join('; '))
    const nodes = [...nodeAddresses(run).keys()].join(', ')
    return `broker-service NodePort ${brokerPort} and server-service NodePort ${serverPort} answer on ${nodes}`
  },
})

/** A3: there is one broker, and as many servers as the variant has. */
export const deployments = ({ run, variant }: FileManagerFixture): Check => ({
  id: 'S1-A3',
  title: 'The deployments are complete',
  async look() {
    const reader = await clusterOf(run)
    const [broker, server] = await Promise.all([describeReplicas(reader, 'broker'), describeReplicas(reader, 'server')])
    const observed = `broker-deployment ${broker}, server-deployment ${server}`
    expect(broker === '1/1' && server === `${variant.replicas}/${variant.replicas}`, observed)
    return observed
  },
})

const isPinned = ({ storage }: Variant): boolean => storage !== undefined && 'firstWorker' in storage

/** A4: all pods run, and the servers are where the variant places them: on different workers, or all on one. */
export const placement = ({ run, variant }: FileManagerFixture): Check => ({
  id: 'S1-A4',
  title: isPinned(variant) ? 'The servers run on one worker' : 'The servers run on different workers',
  async look() {
    const reader = await clusterOf(run)
    const [brokers, servers] = await Promise.all([podsOf(reader, 'broker'), podsOf(reader, 'server')])
    const all = [...brokers, ...servers]
    const waiting = all.map(pod => ({ pod, ...podReadiness(pod) })).filter(({ ready }) => !ready)
    expect(waiting.length === 0, waiting.map(({ pod, why }) => `${describePod(pod)}: ${why}`).join(', '))
    const observed = all.map(describePod).join(', ')
    const workers = run.lab.groups.get('workers') ?? []
    const nodes = new Set(servers.map(nodeOf))
    const expected = isPinned(variant) ? 1 : Math.min(variant.replicas, workers.length)
    expect(brokers.length === 1 && servers.length === variant.replicas && nodes.size === expected, observed)
    expect(
      all.every(pod => workers.includes(nodeOf(pod))),
      observed,
    )
    return observed
  },
})

/** Seconds to pull one image on a small host. */
const pullSeconds = 180

/** A2: every worker has the images of both programs, or can pull them; pulled ones are removed again. */
export const imagesAvailable = ({ run }: FileManagerFixture): Check => ({
  id: 'S1-A2',
  title: 'Every worker has both images, or can pull them',
  async look() {
    const reader = await clusterOf(run)
    const apps: readonly App[] = ['broker', 'server']
    const images = await Promise.all(apps.map(async app => imageOf(app, await podsOf(reader, app))))
    const workers = run.lab.groups.get('workers') ?? []
    const summary = await Promise.all(
      workers.map(async worker => {
        const { connection } = await run.hosts.session(worker)
        const stdin = `set -eu\n${images.map(pullIfMissingScript).join('\n')}`
        const { code, stdout, stderr } = await connection.exec('sh -s', {
          stdin,
          timeoutSeconds: pullSeconds,
          signal: run.signal,
        })
        expect(code === 0, `${worker}: ${stderr.trim().split('\n').at(-1) || `status ${code}`}`)
        return `${worker} ${describePulls(stdout.toString().trim().split('\n'))}`
      }),
    )
    return `${images.join(', ')}: ${summary.join(', ')}`
  },
})

/** `has both`, `has the broker's and pulls the server's`. */
const describePulls = ([first, second]: readonly string[]): string =>
  first === second ? `${first} both` : `${first} the broker's and ${second} the server's`

function imageOf(app: App, pods: readonly Pod[]): string {
  const [pod] = pods
  expect(pod !== undefined, `there is no ${app} pod`)
  const { containers } = pod.spec as unknown as { readonly containers: readonly { readonly image: string }[] }
  const [container] = containers
  expect(container !== undefined, `the pod ${pod.metadata.name} has no container`)
  return container.image
}

/** Pulls as the kubelet does: through containerd, from the registry that certs.d names. */
const pullIfMissingScript = (image: string): string => {
  const name = quote(image)
  return `if ctr --namespace k8s.io images list --quiet | grep -qxF ${name}; then echo has; else
  ctr --namespace k8s.io images pull --hosts-dir /etc/containerd/certs.d ${name} >/dev/null
  ctr --namespace k8s.io images remove ${name} >/dev/null
  echo pulls
fi`
}
