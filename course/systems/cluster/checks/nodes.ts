import { isDeepStrictEqual } from 'node:util'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { sh } from '../../../../engine/shell/sh.ts'
import { clusterOf } from '../../../../kube/checks/cluster-reader.ts'
import { requestText } from '../../../../kube/checks/http.ts'
import { outputOf } from '../../../../kube/checks/scene.ts'
import { criSocket, nodePaths } from '../../../../kube/kubeadm/config.ts'
import { stringsAt, valuesAt } from '../../../../kube/manifest/references.ts'
import { kubelet } from '../../../../roles/kubelet/role.ts'
import { kinds, type Lesson, oncePerSandbox } from '../../lessons/checks/lesson.ts'
import { readServiceAddresses } from './network.ts'
import { port, readInPod, startPod } from './web.ts'

const kubeletPort = 10250

const kubeletDefaults = {
  address: '0.0.0.0',
  port: kubeletPort,
  'authentication.anonymous.enabled': false,
  'authentication.webhook.enabled': true,
  'authorization.mode': 'Webhook',
  cgroupDriver: 'systemd',
  maxPods: 110,
  containerRuntimeEndpoint: criSocket,
}

/** The fields in which a kubelet's configuration differs from the inventory's, or else from the defaults. */
export const compareKubelet = (config: unknown, inventory: unknown, clusterDNS: string): readonly string[] =>
  Object.entries({ ...kubeletDefaults, clusterDNS }).flatMap(([path, fallback]) => {
    const [actual, given] = [valuesAt(config, path), valuesAt(inventory, path)]
    const desired = given.length > 0 ? given : [fallback]
    return isDeepStrictEqual(actual, desired) ? [] : `${path} is ${actual.join() || 'not set'}, not ${desired.join()}`
  })

export const kubelets: Check = {
  id: 'S4-13',
  title: 'Every kubelet has its configuration, and refuses anonymous requests',
  async look(run) {
    const reader = await clusterOf(run)
    const nodes = run.lab.groups.get('cluster') ?? []
    const { dns } = await readServiceAddresses(reader)
    const checked = nodes.map(async node => {
      // The API server fetches the kubelet's configuration from the same port, with a client certificate.
      const differences = compareKubelet(await reader.kubeletConfig(node), run.view(node).varsOf(kubelet).config, dns)
      expect(differences.length === 0, `${node}: ${differences.join('; ')}`, 'Run up.')
      // A kubelet signs its own certificate, unless it asks the cluster for one.
      const own = await outputOf(run, node, sh`cat ${nodePaths().kubelet}/pki/kubelet.crt 2>/dev/null || :`)
      const endpoint = { ca: `${own}\n${reader.ca}`, limitMs: 60_000, run }
      const { status } = await requestText('GET', `https://${node}:${kubeletPort}/configz`, endpoint)
      expect(status === 401, `${node} answers a request without credentials with ${status}`)
    })
    await Promise.all(checked)
    const fields = [...Object.keys(kubeletDefaults), 'clusterDNS'].length
    return `${nodes.join(', ')}: ${fields} fields of /configz are as desired; 401 without credentials at port ${kubeletPort}`
  },
}

/** A running container, as its node's kernel sees it. */
export interface Container {
  readonly id: string
  readonly program: string
  readonly rootFileSystem: string
  readonly memoryMax: string
  readonly cpuMax: string
  /** Such as `net:[4026531840]`. */
  readonly namespaces: readonly string[]
}

const namespaceKinds = ['net', 'ipc', 'pid', 'mnt']

/** Prints a line for each container of a pod, and one with the id `host` for the node's own first process. */
const containersScript = (uid: string): string => sh`describe() {
  cgroup=/sys/fs/cgroup$(sed -n 's/^0:://p' "/proc/$2/cgroup")
  root=$(awk '$2 == "/" { type = $3 } END { print type }' "/proc/$2/mounts")
  spaces=$(cd "/proc/$2/ns" && readlink ${namespaceKinds} | xargs)
  echo "$1,$(cat "/proc/$2/comm"),$root,$(cat "$cgroup/memory.max"),$(cat "$cgroup/cpu.max"),$spaces"
}
describe host 1 2>/dev/null
tasks=$(ctr --namespace k8s.io tasks list) || exit
for id in $(ctr --namespace k8s.io containers list --quiet ${`labels."io.kubernetes.pod.uid"=="${uid}"`}); do
  pid=$(echo "$tasks" | awk -v id="$id" '$1 == id && $3 == "RUNNING" { print $2 }')
  if [ -n "$pid" ]; then describe "$id" "$pid"; fi
done`

export const parseContainers = (output: string): readonly Container[] =>
  output.split('\n').map(line => {
    const [id = '', program = '', rootFileSystem = '', memoryMax = '', cpuMax = '', spaces = ''] = line.split(',')
    return { id, program, rootFileSystem, memoryMax, cpuMax, namespaces: spaces.split(' ') }
  })

/** A pod with two containers: a client with resource limits, and a server without. */
const ensureTwoContainerPod = oncePerSandbox(async sandbox => {
  const resources = { requests: { cpu: '10m', memory: '16Mi' }, limits: { cpu: '1', memory: '512Mi' } }
  const [server] = sandbox.podTemplate('pair', ['serve']).spec.containers
  const containers = [
    { ...server, name: 'client', args: ['load', `http://localhost:${port}`, '1m'], resources },
    { ...server, name: 'server' },
  ]
  const { metadata, spec, status } = await startPod(sandbox, 'pair', { containers })
  const node = spec.nodeName ?? ''
  const found = parseContainers(await outputOf(sandbox.run, node, containersScript(metadata.uid ?? '')))
  const find = (what: string, matches: (container: Container) => boolean): Container => {
    const container = found.find(matches)
    expect(container !== undefined, `${node} has no process for ${what}`)
    return container
  }
  const idOf = (name: string) => status.containerStatuses?.find(each => each.name === name)?.containerID
  const named = (name: string) => find(`the container ${name}`, ({ id }) => `containerd://${id}` === idOf(name))
  const [pause, host] = [find('pause', ({ program }) => program === 'pause'), find('init', ({ id }) => id === 'host')]
  return { node, host, pause, client: named('client'), server: named('server') }
})

export const runtime: Lesson = {
  id: 'S4-16',
  title: 'containerd runs a pod with a pause container, and cgroups enforce its limits',
  async look(sandbox) {
    const { node, client, server } = await ensureTwoContainerPod(sandbox)
    const [version] = stringsAt(
      await sandbox.writer.get({ ...kinds.node, name: node }),
      'status.nodeInfo.containerRuntimeVersion',
    )
    const limitsOf = ({ memoryMax, cpuMax }: Container) => `memory.max ${memoryMax}, cpu.max ${cpuMax}`
    const summary = `512Mi and 1 CPU: ${limitsOf(client)}; without limits: ${limitsOf(server)}`
    expect(client.memoryMax === String(512 * 2 ** 20) && client.cpuMax === '100000 100000', summary)
    expect(server.memoryMax === 'max' && server.cpuMax.startsWith('max '), summary)
    return `${version} on ${node} runs pause and 2 containers on ${client.rootFileSystem}; ${summary}`
  },
}

export function checkNamespaces(pod: Readonly<Record<'host' | 'pause' | 'client' | 'server', Container>>): string {
  const { host, pause, client, server } = pod
  const kindsWithDistinctCount = (count: number, containers: readonly Container[]) =>
    namespaceKinds.filter((_, at) => new Set(containers.map(({ namespaces }) => namespaces[at])).size === count)
  const [common, own] = [
    kindsWithDistinctCount(1, [pause, client, server]),
    kindsWithDistinctCount(3, [pause, client, server]),
  ]
  const sharedWithHost = [
    ...new Set([pause, client, server].flatMap(container => kindsWithDistinctCount(1, [host, container]))),
  ]
  expect(sharedWithHost.length === 0, `the pod shares ${sharedWithHost.join(', ')} with its node`)
  const summary = `both share ${common.join(' and ') || 'nothing'} with pause, and have their own ${own.join(' and ')}`
  expect(String(common) === 'net,ipc' && String(own) === 'pid,mnt', summary)
  return summary
}

export const namespaces: Lesson = {
  id: 'S4-34',
  title: 'The containers of a pod share their network, and not their processes',
  async look(sandbox) {
    const summary = checkNamespaces(await ensureTwoContainerPod(sandbox))
    // Commands run in the first container.
    const response = await readInPod(sandbox, 'pair', 'get', `http://localhost:${port}`)
    expect(response === 'pair', `localhost answers ${response}`)
    const first = (await readInPod(sandbox, 'pair', 'read', '/proc/1/cmdline')).replaceAll('\0', ' ')
    expect(first.startsWith('/toolbox load'), `the client sees ${first} as process 1`)
    return `the client reaches the server on localhost, and is its own process 1; ${summary}`
  },
}
