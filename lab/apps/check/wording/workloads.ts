/** The sentences for pods that cannot be scheduled or started, and for their volumes and databases. */
import { hostnameLabel } from '../../../../kube/manifest/selectors.ts'
import type { Table, Texts } from './table.ts'

type Lists<Name extends string> = Readonly<Record<Name, readonly unknown[]>>
type Counts<Name extends string> = Readonly<Record<Name, number>>

interface UnboundClaim {
  readonly className: string | undefined
  readonly volumeName: string | undefined
  /** Its size and access modes. */
  readonly needs: string
  /** Whether its class has any volumes. */
  readonly hasVolumes: boolean
}

interface MissingDriver {
  readonly driver: string
  readonly isOfCloud: boolean
  /** The volume is in the pod's spec, not a PersistentVolume. */
  readonly isInline: boolean
}

const setPassword = 'Set a password, here and in the clients.'

export const workloadWordings = {
  'untolerated-taints': (id, { node, keys }: Texts<'node'> & Lists<'keys'>) => [
    `${id} cannot be scheduled: it does not tolerate the taints of ${node}`,
    `Add \`tolerations: [${keys.map(key => `{ key: ${key}, operator: Exists }`).join(', ')}]\` to the pod.`,
  ],
  'no-such-node': (id, { name, selector, nodes }: { readonly name: unknown } & Texts<'selector'> & Lists<'nodes'>) => [
    `${id} cannot be scheduled: no node has ${name === undefined ? selector : `the name ${name}`}`,
    `Remove this constraint, or use one of: ${nodes.join(', ')}.`,
  ],
  'no-such-label': (id, { selector, labels }: Texts<'selector'> & Lists<'labels'>) => [
    `${id} cannot be scheduled: no node has ${selector}`,
    `Give a worker the label in the inventory: \`vars: { kubelet: { labels: { ${labels.join(', ') || 'KEY: VALUE'} } } }\``,
  ],
  'host-port-taken': (id, { holder, port }: Texts<'holder' | 'port'>) => [
    `${id} cannot be scheduled: ${holder} already uses host port ${port} on every eligible node`,
    'Choose another port, or use a Service in place of `hostPort`.',
  ],
  'too-few-nodes': (id, { replicas, nodes }: Counts<'replicas' | 'nodes'>) => [
    `${id} needs a node for each of its ${replicas} pods, and can run on ${nodes}`,
    `Add workers, or write \`replicas: ${nodes}\`.`,
  ],
  'device-request': (id, { resource }: Texts<'resource'>) => [
    `${id} requests ${resource}, which a node offers only with the device and its plugin`,
    'Remove this line, unless a worker has both.',
  ],
  'autoscaler-without-requests': (
    id,
    { resource, target, containers }: Texts<'resource' | 'target'> & Lists<'containers'>,
  ) => [
    `${id} cannot scale on ${resource} utilization: the container ${containers.join(', ')} of its ${target} requests no ${resource}`,
    `Add \`resources: { requests: { ${resource}: ${resource === 'cpu' ? '100m' : '128Mi'} } }\` to the container.`,
  ],
  'misdirected-probe': (id, { probe, port, declaredPorts }: Texts<'probe' | 'port'> & Lists<'declaredPorts'>) => [
    `${id} has a ${probe} probe on the port ${port}, but its container declares only ${declaredPorts.join(', ')}`,
    `Write \`port: ${declaredPorts[0]}\`. If nothing listens on ${port}, ${probe === 'readiness' ? 'the pod never becomes ready' : 'the container is restarted again and again'}.`,
  ],
  'forward-reference': (id, { later, variables }: Lists<'later' | 'variables'>) => [
    `${id} has the unexpanded text ${later.map(name => `$(${name})`).join(', ')} in ${variables.join(', ')}: Kubernetes replaces only variables that are defined earlier`,
    `Move ${later.join(', ')} above ${variables[0]}.`,
  ],
  'service-link': (id, { variable, service, image }: Texts<'variable' | 'service' | 'image'>) => [
    `${id} gets ${variable} from ${service}, and ${image} exits if that is set`,
    "Write `enableServiceLinks: false` in the pod's `spec`.",
  ],
  'unbound-claim': (id, { className = '', volumeName, needs, hasVolumes }: UnboundClaim) => [
    `${id} stays Pending: no PersistentVolume or provisioner offers ${hasVolumes ? needs : 'anything'} in the storage class "${className}"${volumeName ? ` as ${volumeName}` : ''}`,
    `Add a volume that fits, or write \`storageClassName: ${needs.includes('Many') ? 'nfs' : 'local'}\` in place of this line.`,
  ],
  'volume-on-no-node': (id, { volume, selector, node }: Texts<'volume' | 'selector' | 'node'>) => [
    `${id} cannot be scheduled: its ${volume} needs a node with ${selector}`,
    `Write \`{ key: ${hostnameLabel}, operator: In, values: [${node}] }\`, and create the folder on that host.`,
  ],
  'missing-driver': (id, { driver, isOfCloud, isInline }: MissingDriver) => [
    `${id} cannot start: it uses a ${isOfCloud ? 'cloud' : 'CSI'} volume (${driver}), and the lab has no driver for it`,
    isInline
      ? `Mount ${isOfCloud ? 'a PersistentVolumeClaim in its place' : 'a Secret, ConfigMap or PersistentVolumeClaim in its place, or add the driver as an app'}.`
      : 'Remove this PersistentVolume, and any `volumeName` or empty `storageClassName` of its claim: the lab then provisions a volume.',
  ],
  'home-folder': (id, { folder }: Texts<'folder'>) => [
    `${id} mounts ${folder} from its node, which does not have the files of your machine`,
    'Put them into the image or a ConfigMap. If the folder may start empty, write `type: DirectoryOrCreate`.',
  ],
  'unpinned-host-path': (id, { nodes }: Lists<'nodes'>) => [
    `${id} keeps data in a hostPath and can run on ${nodes.length} nodes: a pod that moves finds an empty folder`,
    `Add \`nodeSelector: { ${hostnameLabel}: NODE }\` to the pod, with the node that has its data, or for a new app any of: ${nodes.join(', ')}.`,
  ],
  'moved-data-folder': (id, { image, earlier, folder }: Texts<'image' | 'earlier' | 'folder'>) => [
    `${id} runs ${image}, which since version 18 does not start with a volume at ${earlier}`,
    `Pin the version that wrote the data, such as \`image: postgres:17\`, or mount a new volume at ${folder}.`,
  ],
  'root-as-user': (id, { image }: Texts<'image'>) => [
    `${id} runs ${image}, which does not create a database with MYSQL_USER=root`,
    'Remove MYSQL_USER and MYSQL_PASSWORD, or use another user. MYSQL_ROOT_PASSWORD sets the root password.',
  ],
  'empty-password': (id, { image, variable }: Texts<'image' | 'variable'>) => [
    `${id} runs ${image}, which does not create a database with an empty ${variable}`,
    setPassword,
  ],
  'no-password': (id, { image, variable }: Texts<'image' | 'variable'>) => [
    `${id} runs ${image}, which does not create a database without ${variable}`,
    setPassword,
  ],
  'database-without-volume': (id, { image, folder }: Texts<'image' | 'folder'>) => [
    `${id} runs ${image} without a volume at ${folder}: its data is lost whenever the container restarts`,
    'Mount a PersistentVolumeClaim exactly there, or an `emptyDir` for scratch data. Dump existing data first.',
  ],
  'database-in-shell': id => [
    `${id} starts its database from a shell, which may not pass on SIGTERM: a restart can lose recent writes`,
    "Write `exec` before the server's command.",
  ],
  'database-replicas': (id, { replicas }: Counts<'replicas'>) => [
    `${id} runs ${replicas} database servers on the files of one claim, which can corrupt them`,
    'Write `replicas: 1` and `strategy: { type: Recreate }`.',
  ],
} satisfies Table
