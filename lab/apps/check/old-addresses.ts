/** Addresses of the cluster that a project was written for, each with the entry of `replace` that would correct it. */

import { isIPv4 } from 'node:net'
import { stringify } from 'yaml'
import { errorIf } from '../../../engine/errors.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { overlaps } from '../../../engine/state/subnet.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { ClusterReader } from '../../../kube/api/reader.ts'
import type { AppImage } from '../../../kube/images/context.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { ownerLabelOf } from '../../../kube/manifest/ownership.ts'
import { type FieldPath, fieldAt, type ParsedObject } from '../../../kube/manifest/read/parsed.ts'
import {
  containerFields,
  fieldsAt,
  nfsFields,
  podSpecOf,
  stringsAt,
  valuesAt,
} from '../../../kube/manifest/references.ts'
import { canBeHost, findKey, findPort, splitKey } from '../../../kube/manifest/replacements.ts'
import { mappingAt, selects } from '../../../kube/manifest/selectors.ts'
import { volumeKind } from '../../../kube/nodes/data.ts'
import { apiServiceAddress, defaultServiceSubnet, dnsServiceAddress } from '../../../kube/nodes/service-subnet.ts'
import { expectedServiceSubnet } from '../../inventory/network-validation.ts'
import { readContainerStart, type Variable } from '../read/container-start.ts'
import { imageOf, readDockerfileOf } from '../read/dockerfile.ts'
import { locate } from '../read/field-location.ts'
import { findAnnouncedNodeAddresses } from '../read/node-address.ts'
import type { Finding } from './finding.ts'

export interface OldAddress<P extends ParsedObject = ParsedObject> {
  /** The key for `replace`. */
  readonly text: string
  readonly target: string
  /** The port that goes with this use of the address. */
  readonly port?: string | undefined
  readonly variable?: string | undefined
  /** Nothing in the project shows that `target` is what the text stood for. */
  readonly isGuess: boolean
  /** A `lookup` is a command that asks a service on the internet for the machine's public address. */
  readonly what: 'NFS server' | 'address' | 'placeholder' | 'lookup' | 'node'
  readonly parsed: P
  readonly path: FieldPath
  /** Set if the text is in a Dockerfile. */
  readonly place?: string
}

interface Lab {
  /** The names of the lab's hosts, and their addresses if the inventory has them. */
  readonly hosts: readonly string[]
  readonly controlPlane: string
  readonly serviceSubnet?: string
}

export const describeNetwork = (lab: LabHosts) => ({
  hosts: lab.hosts.flatMap(({ name, size }) => [name, ...stringsAt(size, 'address', 'internal')]),
  controlPlane: lab.groups.get(controlPlaneGroup)?.[0] ?? 'cp',
  serviceSubnet: expectedServiceSubnet(lab),
})

/** A command line, or the value of a variable. */
interface Text extends Pick<OldAddress, 'path' | 'place'> {
  readonly value: string
  readonly variable?: string
  /** The value of `BROKER_PORT`, for `BROKER_HOST`. */
  readonly port?: string | undefined
}

/** An NFS server there may well be a NAS. */
const homeNetwork = '192.168.0.0/16'
const privateNetworks = ['10.0.0.0/8', '172.16.0.0/12', homeNetwork]
/** Unspecified, loopback, link-local, documentation, multicast, and netmasks. */
const specialAddress = /^(0|127|169\.254|192\.0\.2|198\.51\.100|203\.0\.113|22[4-9]|2[3-5]\d)\./
const isIn = (address: string, network: string): boolean => isIPv4(address) && overlaps(`${address}/32`, network)
const isPrivate = (address: string): boolean => privateNetworks.some(network => isIn(address, network))

const echoService = /ipify|ifconfig\.(me|co|io)|checkip|icanhazip|ipinfo\.io|ipecho|ident\.me|public-ipv4/
const candidate =
  /(?<![\w.])\d+\.\d+\.\d+\.\d+(?![\w]|\.\w|\/\d)|<(?:[\w-]+[_-])?ip(?:[_-][\w-]+)?>|\$\((?:curl|wget) [^()]+\)/gi
const hostVariable = /(^|_)(HOST|HOSTNAME|ADDR|ADDRESS|IP|SERVER|URL|URI|ENDPOINT)(_|$)/i
/** `<NFS_SERVER_IP>`, `NFS_IP`, `${NFS_IP}`, `your-nfs-server`, `x.x.x.x`. */
const placeholderServer = /[^a-zA-Z\d.:[\]-]|^(your|replace|change)-?(me\b|.*(ip|host|address|server)$)|(^|\.)x+\.x+$/i

/** Each place that has an old address. Secrets are not searched, because findings quote what they find. */
export function listAddressUses<P extends ParsedObject>(
  objects: readonly P[],
  buildOf: (parsed: P, image: string) => AppImage | undefined,
  lab: Lab,
): readonly OldAddress<P>[] {
  const { serviceSubnet = defaultServiceSubnet } = lab
  const services = objects.map(({ object }) => object).filter(object => kindOf(object) === 'Service')
  const idle = services.filter(service => !objects.some(({ object }) => podSpecOf(object) && selects(service, object)))
  const known = [
    ...lab.hosts,
    ...services.flatMap(service => stringsAt(service, 'spec.clusterIP', 'spec.externalIPs', 'spec.loadBalancerIP')),
    apiServiceAddress(serviceSubnet),
    dnsServiceAddress(serviceSubnet),
  ]
  const inTexts = objects.flatMap(parsed =>
    listTexts(parsed.object, image => buildOf(parsed, image)).flatMap(({ path, place, ...source }) =>
      [...source.value.matchAll(candidate)].flatMap(({ 0: text, index }) => {
        if (!canBeHost(source.value, text, index)) return []
        const { variable } = source
        const port = findPort(source.value.slice(index + text.length)) ?? source.port
        const proposal = propose(text, { variable, port }, parsed.object, { services, idle }, lab)
        return proposal ? { text, port, variable, ...proposal, parsed, path, ...(place && { place }) } : []
      }),
    ),
  )
  const announced = objects.flatMap(parsed =>
    findAnnouncedNodeAddresses(
      parsed.object,
      listTexts(parsed.object, image => buildOf(parsed, image)),
      services.filter(service => isExposed(service) && selects(service, parsed.object)),
    ).map(use => ({ ...use, target: 'public', what: 'node' as const, parsed })),
  )
  return [...objects.flatMap(parsed => findNfsServers(parsed, services)), ...inTexts, ...announced].filter(
    ({ text }) => !known.includes(text) && !specialAddress.test(text),
  )
}

const keyWithPort = ({ text, port }: OldAddress): string => (port ? `${text} ${port}` : text)

/** One use for each key that `replace` needs, with that key as its `text`. */
export function chooseKeys<P extends ParsedObject>(uses: readonly OldAddress<P>[]): readonly OldAddress<P>[] {
  // One machine was often both the NFS server and the way to the broker and the servers.
  const isAmbiguous = (use: OldAddress) => uses.some(({ text, target }) => text === use.text && target !== use.target)
  const found = uses
    .map(use => (isAmbiguous(use) ? { ...use, text: keyWithPort(use) } : use))
    .toSorted((one, other) => Number(one.isGuess) - Number(other.isGuess))
  return found.filter((address, index) => found.findIndex(({ text }) => text === address.text) === index)
}

export const findOldAddresses = <P extends ParsedObject>(
  ...where: Parameters<typeof listAddressUses<P>>
): readonly OldAddress<P>[] => chooseKeys(listAddressUses(...where))

/** A use of an address that needs another target than its key has, because that key serves another use. */
export interface Conflict {
  readonly use: OldAddress
  readonly target: string
}

export function findConflicts(
  uses: readonly OldAddress[],
  replace: Readonly<Record<string, string>>,
): readonly Conflict[] {
  const keyOf = ({ text, port }: OldAddress) => findKey(Object.keys(replace), text, port)
  // A command or a variable such as NFS_SERVER may well mean the NFS server.
  const hasEvidence = ({ isGuess, variable }: OldAddress) =>
    !isGuess || (variable !== undefined && !/nfs/i.test(variable))
  return uses.filter(hasEvidence).flatMap(use => {
    const key = keyOf(use)
    const target = key && replace[key]
    const isShared = uses.some(other => keyOf(other) === key && other.target === target)
    return target && target !== use.target && isShared ? { use, target } : []
  })
}

export function describeConflict({ use, target }: Conflict): string {
  const { text, port, variable = 'this one', place = locate(use.parsed, use.path) } = use
  const next =
    port === undefined
      ? 'No port tells the two apart: write another text there, and give it its own key under `replace`'
      : `Add \`${formatReplacement({ ...use, text: keyWithPort(use) })}\` under \`replace\``
  return `${place}: ${text} has two uses, and becomes ${target}, but ${variable} seems to need ${use.target}. ${next}`
}

function findNfsServers<P extends ParsedObject>(parsed: P, services: readonly AnyObject[]): readonly OldAddress<P>[] {
  return fieldsAt(nfsFields(parsed.object), 'server').flatMap(({ value: text, path }) => {
    if (typeof text !== 'string' || text === '') return []
    const name = text.replace(/\.[\w-]+\.svc(\.cluster\.local)?$/, '')
    const target = services.some(({ metadata }) => metadata.name === name) ? `service/${name}` : 'storage'
    const isPlaceholder = placeholderServer.test(text)
    const isGuess = target === 'storage' && !isPlaceholder && (!isPrivate(text) || isIn(text, homeNetwork))
    return { text, target, isGuess, what: isPlaceholder ? 'placeholder' : 'NFS server', parsed, path }
  })
}

/** The command lines and variables that the containers get, from the object or else from their Dockerfile. */
function listTexts(object: AnyObject, buildOf: (image: string) => AppImage | undefined): readonly Text[] {
  if (kindOf(object) === 'ConfigMap')
    return withPorts(
      Object.entries(mappingAt(object, 'data'))
        .map(([variable, value]) => ({ variable, value: String(value), path: ['data', variable] }))
        .filter(({ value }) => !value.trim().includes('\n')),
    )
  return containerFields(object).flatMap(container => {
    const dockerfile = readDockerfileOf(buildOf(imageOf(container)))
    const { entrypoint, cmd, variables } = readContainerStart(container, dockerfile)
    const placeOf = (path: FieldPath, line?: number) =>
      line && dockerfile ? { path: container.path, place: dockerfile.placeOf(line) } : { path }
    const commands = Object.entries({ command: entrypoint, args: cmd }).flatMap(([field, start]) =>
      start ? { value: start.words.join(' '), ...placeOf([...container.path, field], start.instruction?.line) } : [],
    )
    // `envFrom` may overrule the image.
    const isUsed = ({ origin }: Variable) => origin !== 'image' || !fieldAt(container.value, ['envFrom'])
    const values = [...variables]
      .filter(([, variable]) => isUsed(variable))
      .map(([variable, { value, path, line }]) => ({ variable, value, ...placeOf(path, line) }))
    return [...commands, ...withPorts(values)]
  })
}

function withPorts(variables: readonly (Text & { readonly variable: string })[]): readonly Text[] {
  const siblings = variables.map(({ variable, value }) => [variable, value] as const)
  return variables.map(text => ({ ...text, port: findPort('', text.variable, siblings) }))
}

/** The port that follows an address is the evidence of what it stood for. Undefined if the text may well be right. */
function propose(
  text: string,
  { variable, port }: Pick<OldAddress, 'variable' | 'port'>,
  user: AnyObject,
  { services, idle }: Readonly<Record<'services' | 'idle', readonly AnyObject[]>>,
  { controlPlane }: Lab,
): Pick<OldAddress, 'target' | 'isGuess' | 'what'> | undefined {
  const what = text.startsWith('$') ? 'lookup' : text.startsWith('<') ? 'placeholder' : 'address'
  if ((what === 'address' && !isIPv4(text)) || (what === 'lookup' && !echoService.test(text))) return undefined
  const isPublic = what === 'address' ? !isPrivate(text) : what === 'lookup' || /public/i.test(text)
  const withPort = (field: string) =>
    services.filter(service => valuesAt(service, `spec.ports.${field}`).includes(Number(port)))
  const [byPort, byNodePort] = [withPort('port'), withPort('nodePort')]
  const exposesUser = (service: AnyObject) => selects(service, user) && isExposed(service)
  // A program that names its own port announces where its clients find it.
  const isOwn = [...byPort, ...byNodePort].some(exposesUser)
  const others = services.filter(
    service => !selects(service, user) && fieldAt(service, ['spec', 'clusterIP']) !== 'None',
  )
  const [called, second] = byPort.filter(service => others.includes(service))
  const serviceTarget = (service: AnyObject) => `service/${service.metadata.name}`
  if (isOwn && (isPublic || !called) && Number(port) >= firstNodePort)
    return { what, target: 'public', isGuess: !isPublic }
  // If no Service exposes the program, one without pods may be its own, with a wrong selector.
  const mayBeOwn = services.some(exposesUser) ? [] : idle
  if (called && (!isPublic || (byNodePort.includes(called) && !mayBeOwn.includes(called))))
    return { what, target: serviceTarget(called), isGuess: second !== undefined }
  if (what === 'lookup') return { what, target: 'public', isGuess: false }
  if (byNodePort.length > 0) return { what, target: isPublic ? 'public' : `host/${controlPlane}`, isGuess: isPublic }
  if (isPublic) return what === 'placeholder' ? { what, target: 'public', isGuess: false } : undefined
  if (variable !== undefined && !hostVariable.test(variable)) return undefined
  const words = `${variable ?? text}`.toLowerCase().split(/[^a-z]+/)
  const namesake = others.find(({ metadata }) => words.includes(metadata.name.split('-')[0] ?? ''))
  // A variable often names a database outside the cluster.
  if (variable !== undefined && what === 'address' && !namesake) return undefined
  const guess = namesake ?? (others.length === 1 && port === undefined ? others[0] : undefined)
  return { what, target: guess ? serviceTarget(guess) : `host/${controlPlane}`, isGuess: true }
}

const firstNodePort = 30000

const isExposed = (service: AnyObject): boolean =>
  /^(NodePort|LoadBalancer)$/.test(stringsAt(service, 'spec.type').join())

/** `"$(curl -s URL)": public`, as it stands in a flow mapping. */
export const formatReplacement = ({ text, target }: Pick<OldAddress, 'text' | 'target'>): string =>
  stringify({ [text]: target }, { collectionStyle: 'flow', lineWidth: 0 })
    .trim()
    .slice(2, -2)

export const isInNetworks = (address: string, networks: readonly string[]): boolean =>
  networks.some(network => isIn(address, network.includes('/') ? network : `${network}/32`))

/** Adds a finding for each address, or only its advice if one of `findings` is about that address already. */
export function addOldAddresses(
  findings: readonly Finding[],
  addresses: readonly OldAddress<Declared>[],
  serviceSubnet: string,
): readonly Finding[] {
  const isAbout = ({ address }: Finding, { text }: OldAddress): boolean => address === splitKey(text).text
  return [
    ...findings.map(finding => {
      const address = addresses.find(address => isAbout(finding, address) && !address.isGuess)
      return address ? { ...finding, next: `${finding.next}\n${adviseReplacing(address)}` } : finding
    }),
    ...addresses
      .filter(address => !findings.some(finding => isAbout(finding, address)))
      .map(address => toFinding(address, serviceSubnet)),
  ]
}

const adviseReplacing = (address: OldAddress<Declared>): string =>
  `Add under apps.${address.parsed.bundle.name}: \`replace: { ${formatReplacement(address)} }\`${address.isGuess ? ', which is a guess' : ''}.`

const descriptions = {
  'NFS server': text => `mounts from the NFS server ${text}, which is no host of this lab`,
  'NFS Service': text => `names the Service ${text} as its NFS server, but nodes do not resolve the names of Services`,
  'unused clusterIP': text => `has ${text}, which is in the Service range, but no Service declares that clusterIP`,
  address: text => `has the address ${text}, which seems to be of another cluster`,
  node: text => `announces its node's address with ${text}, which clients outside the nodes' network cannot reach`,
  placeholder: text => `has the placeholder ${text} in place of an address`,
  lookup: text => `looks up its public address with ${text}, which need not be where clients reach this lab`,
} satisfies Record<string, (text: string) => string>

/** A pod that gets an unused address of the Service range has no answer, and a placeholder is no address at all. */
function toFinding(address: OldAddress<Declared>, serviceSubnet: string): Finding {
  const { target, what, parsed: declared, path, place } = address
  const { text } = splitKey(address.text)
  const isUnusedServiceIp = isIn(text, serviceSubnet)
  const isServiceName = what === 'NFS server' && target !== 'storage'
  const sort = isUnusedServiceIp ? 'unused clusterIP' : isServiceName ? 'NFS Service' : what
  // A program need not use the address in its arguments or variables.
  const isUsed = path.includes('nfs')
  return {
    declared,
    path,
    ...(place && { place }),
    message: `${declared.id} ${descriptions[sort](text)}`,
    next:
      adviseReplacing(address) +
      (sort === 'placeholder' ? '' : ` If it is right as it is, write \`keep\` in place of \`${target}\`.`),
    severity: errorIf(isUsed && (what === 'placeholder' || isUnusedServiceIp)),
    ...(isIPv4(text) && { isResolved: reader => hasAddress(reader, text) }),
  }
}

/** Whether a node, a Service or the storage host has this address. The probe's volume names the storage host. */
async function hasAddress(reader: ClusterReader, address: string): Promise<boolean> {
  const kinds = [volumeKind, { apiVersion: 'v1', kind: 'Node' }, { apiVersion: 'v1', kind: 'Service' }]
  const objects = (await Promise.all(kinds.map(kind => reader.list(kind)))).flat()
  return objects.some(object =>
    stringsAt(
      object,
      'spec.clusterIP',
      'status.addresses.address',
      'status.loadBalancer.ingress.ip',
      ...(ownerLabelOf(object)?.endsWith('.probe') ? ['spec.nfs.server'] : []),
    ).includes(address),
  )
}
