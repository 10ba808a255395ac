import { readFile } from 'node:fs/promises'
import { parse } from 'yaml'
import type { Run } from '../../../../engine/play/run/run.ts'
import { expect } from '../../../../engine/play/steps/checks.ts'
import { sharedTarget } from '../../../../engine/play/steps/hosts.ts'
import { controlPlaneGroup, pickControlPlane } from '../../../../kube/api/cluster.ts'
import type { Node, Pod, Service } from '../../../../kube/api/objects.ts'
import { nodeReadiness, podReadiness } from '../../../../kube/api/readiness.ts'
import { nodeAddresses, until } from '../../../../kube/checks/cluster-reader.ts'
import { sendRequest, untilAllRespond } from '../../../../kube/checks/http.ts'
import { kubectlScript, runKubectl } from '../../../../kube/checks/scene.ts'
import { hasExternalEtcd } from '../../../../kube/control-plane/etcd.ts'
import { components } from '../../../../kube/kubeadm/config.ts'
import { systemsOf } from '../../../../kube/systems/system.ts'
import { kinds, type Lesson, namespace, untilPods } from './lesson.ts'

/** Seconds until all nodes forward a port: a busy node takes a while to apply the rules of a new Service. */
const limitSeconds = 180

interface Workflow {
  readonly jobs: { readonly check: { readonly steps: readonly { readonly name?: string; readonly run?: string }[] } }
}

export const componentsRun: Lesson = {
  id: 'S5-01',
  title: 'The cluster components are running',
  async look({ run, writer }) {
    const { lab } = run.view(sharedTarget)
    const controlPlanes = lab.hostsOf(controlPlaneGroup)
    const parts = components.filter(part => part !== 'etcd' || !hasExternalEtcd(lab))
    let running: readonly Pod[] = []
    // A busy host's components miss a readiness probe now and then.
    await until(run, 'the control plane', 60, async () => {
      const pods = await writer.list<Pod>(kinds.pod, { namespace: 'kube-system' })
      running = pods.filter(pod => podReadiness(pod).ready)
      const found = running.map(({ metadata, spec }) => `${metadata.labels?.component} on ${spec.nodeName}`)
      const missing = controlPlanes
        .flatMap(host => parts.map(part => `${part} on ${host}`))
        .filter(part => !found.includes(part))
      return missing.length === 0 ? true : `${missing.join(', ')} not ready`
    })
    const nodes = await writer.list<Node>(kinds.node)
    const described = nodes.map(node => {
      const { name } = node.metadata
      const { kubeletVersion, containerRuntimeVersion } = node.status.nodeInfo ?? {}
      const isProxied = running.some(
        ({ metadata, spec }) => metadata.labels?.['k8s-app'] === 'kube-proxy' && spec.nodeName === name,
      )
      expect(nodeReadiness(node).ready && isProxied, `${name}: ${nodeReadiness(node).why || 'no kube-proxy'}`)
      return `${name} (kubelet ${kubeletVersion}, ${containerRuntimeVersion})`
    })
    return `${parts.join(', ')} on ${controlPlanes.join(', ')}; kubelet, kube-proxy and runtime on ${described.join(', ')}`
  },
}

export const cluster: readonly Lesson[] = [
  componentsRun,
  {
    id: 'S5-04',
    title: 'RBAC decides which ServiceAccount can read a Secret',
    async look({ run }) {
      const readAs = (account: string) => {
        const user = `system:serviceaccount:${namespace}:${account}`
        return runKubectl(run, ['-n', namespace, 'get', 'secret', 'password', '--output=name', `--as=${user}`])
      }
      await readAs('reader')
      const refusal = await readAs('visitor').then(
        () => 'visitor can read it, too',
        (error: Error) => error.message,
      )
      expect(refusal.includes('(Forbidden)'), refusal)
      return 'reader can read the Secret, visitor gets 403 Forbidden'
    },
  },
  {
    id: 'S5-06',
    title: 'ClusterIP, NodePort and LoadBalancer each expose a Service as specified',
    async look(sandbox) {
      const { run, writer } = sandbox
      const serviceRef = sandbox.ref(kinds.service, 'door')
      // This type includes the other two: an address in the cluster, and a port on every node.
      const ports = [{ port: 80, targetPort: 8080 }]
      await sandbox.create(kinds.service, 'door', { spec: { type: 'LoadBalancer', selector: { app: 'page' }, ports } })
      await untilPods(sandbox, 'page', 1)
      const port = (await writer.get<Service>(serviceRef))?.spec.ports?.[0]?.nodePort
      const urls = [...nodeAddresses(run).values()].map(address => `http://${address}:${port}/`)
      await untilAllRespond(run, urls, limitSeconds)
      const readAddress = async () => (await writer.get<Service>(serviceRef))?.status.loadBalancer?.ingress?.[0]?.ip
      if (systemsOf(run.view(sharedTarget)).some(({ system }) => system.name === 'load-balancers'))
        await sandbox.until('an external IP', async () => ((await readAddress()) ? true : 'MetalLB has assigned none'))
      const address = await readAddress()
      // A security group opens only the ports of the apps' Services.
      if (address !== undefined && run.lab.provider !== 'ec2')
        await untilAllRespond(run, [`http://${address}/`], limitSeconds)

      await writer.patch(serviceRef, { spec: { type: 'ClusterIP' } })
      await sandbox.until('the nodes to close the port', async () => {
        const open = await Promise.all(urls.map(url => responds(run, url)))
        return open.includes(true) ? 'a node still answers' : true
      })
      await sandbox.exec('page', 'get', 'http://door')
      const balancer = address ?? 'no address, because the lab has no load balancer'
      return `LoadBalancer: ${balancer}; NodePort: ${port} on ${urls.length} nodes; ClusterIP: only from pods`
    },
  },
  {
    id: 'S5-15',
    title: 'The pipeline of an application accepts its manifests, and finds mistakes in them',
    async look({ run }) {
      const read = (name: string) => readFile(new URL(`../application/${name}.yaml`, import.meta.url), 'utf8')
      const [pipeline, manifest] = await Promise.all([read('pipeline'), read('guestbook')])
      const commands = (parse(pipeline) as Workflow).jobs.check.steps.flatMap(({ run = '' }) =>
        run.startsWith('kubectl ') ? [run.slice('kubectl '.length).replace('=deploy', '=-')] : [],
      )
      expect(commands.length === 2, `the pipeline has ${commands.length} kubectl commands`)
      const { connection } = await run.hosts.session(pickControlPlane(run))
      /** Why a command refuses these manifests; empty if it does not. */
      const refusal = async (command: string | undefined, text: string): Promise<string> => {
        const stdin = `${kubectlScript(command ?? '')} <<'END'\n${text}\nEND\n`
        const { code, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds: 60, signal: run.signal })
        return code === 0 ? '' : stderr.trim()
      }
      const [lint, dryRun] = commands
      const validManifestErrors = await Promise.all([refusal(lint, manifest), refusal(dryRun, manifest)])
      expect(validManifestErrors.join('') === '', validManifestErrors.join('\n'))
      const [unknown, misspelt] = await Promise.all([
        refusal(lint, manifest.replace('kind: Deployment', 'kind: Deploymint')),
        refusal(dryRun, manifest.replace('replicas:', 'replica:')),
      ])
      expect(unknown.includes('Deploymint'), `an unknown kind: ${unknown || 'accepted'}`)
      expect(misspelt.includes('unknown field'), `a misspelt field: ${misspelt || 'accepted'}`)
      return 'both steps pass; the first finds an unknown kind, the second a misspelt field'
    },
  },
]

/** Whether there is any response within three seconds. */
async function responds(run: Run, url: string): Promise<boolean> {
  try {
    const response = await sendRequest('GET', url, { limitMs: 3000, run })
    response.destroy()
    return true
  } catch {
    return false
  }
}
