/** The sentences for Services, Ingress objects, Gateways and addresses. */
import { type ObjectRef, showRef } from '../../../../kube/api/objects.ts'
import type { Declared } from '../../../../kube/manifest/catalog.ts'
import { gatewayApi } from '../../../../kube/manifest/gateway/crds.ts'
import { labGatewayClass } from '../../../../kube/manifest/gateway/routes.ts'
import type { Mapping } from '../../../../kube/manifest/read/parsed.ts'
import { plural, type Table, type Texts } from './table.ts'

/** A workload that a selector seems to mean, with the labels of its pods and those that are selected. */
export interface MeantPods {
  readonly workload: Declared
  readonly labels: Mapping
  readonly selected: Mapping
}

const showLabels = (labels: Mapping): string =>
  `{ ${Object.entries(labels)
    .map(pair => pair.join(': '))
    .join(', ')} }`

function adviseToSelect({ workload: { id, ref }, labels, selected }: MeantPods): string {
  if (Object.keys(labels).length > 0) return `For the pods of ${id}, select \`${showLabels(labels)}\`.`
  const metadata = ref.kind === 'Pod' ? 'its `metadata`' : 'the `metadata` of its pod template'
  const added = Object.keys(selected).length > 0 ? `\`labels: ${showLabels(selected)}\`` : 'the selected ones'
  return `${id} has no labels: add ${added} to ${metadata}.`
}

interface UnmatchedSelector {
  readonly selector: string
  /** A workload that matches, but in another namespace. */
  readonly elsewhere: Declared | undefined
  readonly meant: MeantPods | undefined
}

interface UndeclaredPorts {
  readonly ports: readonly unknown[]
  readonly workload: string
  readonly declaredPort: unknown
  readonly meant: MeantPods | undefined
}

/** Where a host's name or address is valid, if not for the program that gets it. */
export type Reach = 'minikube' | 'Docker Desktop' | 'placeholder' | 'browser' | 'pods'

const reaches: Readonly<Record<Reach, string>> = {
  minikube: 'which is an address of minikube',
  'Docker Desktop': 'which is a name that only Docker Desktop resolves',
  placeholder: 'which is a placeholder',
  browser: "which is the browser's own machine",
  pods: 'which only pods can reach',
}

interface BrowserAddress extends Texts<'variable' | 'host'> {
  readonly port: string | undefined
  readonly reach: Reach
  /** The front end's server reads the variable too. */
  readonly isShared: boolean
  /** False if a built bundle may have another value. */
  readonly isRead: boolean
  readonly meant: { readonly service: ObjectRef; readonly port: number } | undefined
}

function adviseOnBrowser({ host, port, meant }: BrowserAddress): string {
  if (!meant) return 'Write a path such as /api that an Ingress routes, or the address that `up` prints.'
  const isLocal = host === 'localhost'
  // Ports below 1024 need root.
  const local = isLocal ? port : meant.port < 1024 ? 8000 + meant.port : meant.port
  const forward = `\`andamio forward ${local}:${meant.service.namespace}/${meant.service.name}:${meant.port}\``
  return `${isLocal ? 'Run' : `Write localhost:${local} and run`} ${forward}, or write a path such as /api that an Ingress routes.`
}

/** An entry of `replace` that would correct an address. */
export interface Replacement extends Texts<'app' | 'entry' | 'target'> {
  readonly isGuess: boolean
}

export const adviseReplacing = ({ app, entry, isGuess }: Replacement): string =>
  `Add under apps.${app}: \`replace: { ${entry} }\`${isGuess ? ', which is a guess' : ''}.`

const oldAddresses = {
  'NFS server': text => `mounts from the NFS server ${text}, which is no host of this lab`,
  'NFS Service': text => `names the Service ${text} as its NFS server, but nodes do not resolve the names of Services`,
  'unused clusterIP': text => `has ${text}, which is in the Service range, but no Service declares that clusterIP`,
  address: text => `has the address ${text}, which seems to be of another cluster`,
  node: text => `announces its node's address with ${text}, which clients outside the nodes' network cannot reach`,
  placeholder: text => `has the placeholder ${text} in place of an address`,
  lookup: text => `looks up its public address with ${text}, which need not be where clients reach this lab`,
} satisfies Record<string, (text: string) => string>

interface OldAddress {
  readonly text: string
  readonly what: keyof typeof oldAddresses
  readonly replacement: Replacement
}

export type Effect = keyof typeof effects

const effects = {
  fails: 'does not support',
  ignored: 'ignores',
  shared: 'mixes up between routes to the same Service',
}

export const networkWordings = {
  'withheld-ingress': (id, { reason }: Texts<'reason'>) => {
    const [cause, fix = 'Correct that one first'] = reason.split(/\. (.*)/s)
    return [`${id} is not served: ${cause}`, `${fix}.`]
  },
  'early-hook': (id, { service }: Texts<'service'>) => [
    `${id} is a pre-install hook, so it runs before ${service} exists`,
    'If the hook connects to that Service, it never completes: write `helm.sh/hook: post-install`.',
  ],
  'unmatched-selector': (id, { selector, elsewhere, meant }: UnmatchedSelector) => [
    `${id} selects ${selector}, which matches no pod in its namespace`,
    elsewhere
      ? `For the pods of ${elsewhere.id}, write \`namespace: ${elsewhere.ref.namespace}\`.`
      : meant
        ? adviseToSelect(meant)
        : 'Select the labels of a pod template, or add the workload.',
  ],
  'undeclared-ports': (id, { ports, workload, declaredPort, meant }: UndeclaredPorts) => [
    `${id} targets the port${plural(ports)} ${ports.join(', ')}, which ${workload} does not declare`,
    meant
      ? adviseToSelect(meant)
      : `Write \`targetPort: ${declaredPort ?? 'NUMBER'}\`, or add the port to the container's \`ports\` if it listens there.`,
  ],
  'broken-rewrite': (id, { prefix }: Texts<'prefix'>) => [
    `${id} has \`rewrite-target: /\`, so a request for ${prefix}/a arrives as //a, or with nginx as /`,
    `Remove the annotation. To cut off the prefix, write \`path: ${prefix}(/|$)(.*)\` and \`rewrite-target: /$2\`.`,
  ],
  'unreachable-host': (id, { host, variable, reach }: Texts<'host' | 'variable'> & { readonly reach: Reach }) => [
    `${id} has ${host} in ${variable}, ${reaches[reach]}`,
    "Write a Service's name if pods use it, or else the address that `up` prints.",
  ],
  'unused-cluster-ip': (id, { host, variable }: Texts<'host' | 'variable'>) => [
    `${id} has ${host} in ${variable}, which is in the Service range, but no Service declares that clusterIP`,
    `Write the Service's name. For a machine outside the lab: \`vars: { service-network: { except: [${host}] } }\``,
  ],
  'browser-address': (id, facts: BrowserAddress) => {
    const { variable, host, port, reach, isShared, isRead } = facts
    return [
      `${variable} of ${id} ${isShared ? 'may send' : 'sends'} the browser to ${host}${port ? `:${port}` : ''}, ${reaches[reach]}`,
      adviseOnBrowser(facts) + (isRead ? '' : ' A built bundle ignores `env`: set it as a build argument.'),
    ]
  },
  'old-address': (id, { text, what, replacement }: OldAddress) => [
    `${id} ${oldAddresses[what](text)}`,
    adviseReplacing(replacement) +
      (what === 'placeholder' ? '' : ` If it is right as it is, write \`keep\` in place of \`${replacement.target}\`.`),
  ],
  'no-gateway-controller': (
    _,
    { route, app, version, omit }: Texts<'route' | 'app' | 'omit'> & { readonly version: string | undefined },
  ) => [
    `Nothing serves ${route}: ${app} brings the CRDs of Gateway API ${version ?? 'of an unknown version'}, but no app has a controller`,
    `Write under apps.${app}: \`omit: [${omit}]\`. The lab then installs ${gatewayApi.version}, and its Traefik serves the routes. Or add your controller as an app.`,
  ],
  'unattached-route': (
    id,
    { gateway, mismatches }: { readonly gateway: Declared; readonly mismatches: readonly string[] },
  ) => [
    `${id} matches no listener of ${showRef(gateway.ref)}: ${mismatches.join('; ')}`,
    `Change the route, or the Gateway at ${gateway.place}.`,
  ],
  'missing-gateway': (
    id,
    { ref, section, others }: { readonly ref: ObjectRef; readonly section: string; readonly others: readonly string[] },
  ) => {
    const listener = `{ name: ${section}, protocol: HTTP, port: 80, allowedRoutes: { namespaces: { from: All } } }`
    const manifest = `{ apiVersion: ${ref.apiVersion}, kind: Gateway, metadata: { name: ${ref.name}, namespace: ${ref.namespace} }, spec: { gatewayClassName: ${labGatewayClass.name}, listeners: [${listener}] } }`
    return [
      `${id} refers to ${showRef(ref)}, which no file declares`,
      `${others.length > 0 ? `Use ${others.join(' or ')}, or add` : 'Add'} a file with \`${manifest}\``,
    ]
  },
  'unsupported-listener': (id, { protocol, port }: Readonly<Record<'protocol' | 'port', unknown>>) => [
    `${id} listens for ${protocol} on port ${port}, but the lab's Traefik does not`,
    'Use HTTP on port 80, and HTTPS or TLS on 443. For any other port, use a Service of type NodePort.',
  ],
  'missing-grant': (id, { from, to }: Readonly<Record<'from' | 'to', ObjectRef>>) => [
    `${id} refers to ${showRef(to)} in another namespace, which no ReferenceGrant permits`,
    `Add one in ${to.namespace}, from the kind ${from.kind} of ${from.namespace} to the kind ${to.kind}.`,
  ],
  'unsupported-gateway-field': (id, { field, effect }: Texts<'field'> & { readonly effect: Effect }) => [
    `${id} has \`${field}\`, which Traefik ${effects[effect]}`,
    `${effect === 'fails' ? 'Remove it, or' : 'If the app depends on that,'} add another controller as an app: docs/systems/platform.md#gateway-api`,
  ],
  'shadowed-hosts': (id, { hosts }: { readonly hosts: readonly string[] }) => [
    `${id} also gets the HTTP requests for ${hosts.join(', ')}, which are then not redirected to HTTPS`,
    'Give it `hostnames` of its own.',
  ],
  'host-clash': (_, { url, own, other }: Texts<'url'> & Readonly<Record<'own' | 'other', Declared>>) => [
    `${showRef(own.ref)} of ${own.bundle.name} and ${showRef(other.ref)} of ${other.bundle.name} both claim ${url}, and only one gets its requests`,
    `Give one of them another host name or path. The other is at ${other.place}.`,
  ],
} satisfies Table
