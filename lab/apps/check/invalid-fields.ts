/** Finds what the API server would refuse. */

import { isIPv4 } from 'node:net'
import { type OutputUnit, type SchemaObject as Schema, Validator } from '@cfworker/json-schema'
import { errorIf } from '../../../engine/errors.ts'
import { overlaps } from '../../../engine/state/subnet.ts'
import { closest } from '../../../engine/suggest.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { Declared } from '../../../kube/manifest/catalog.ts'
import { parseQuantity } from '../../../kube/manifest/quantity.ts'
import { type FieldPath, fieldAt, isMapping } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, fieldsAt, podFields, rootOf, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import { mappingAt, matches, podLabelsOf } from '../../../kube/manifest/selectors.ts'
import type { Finding } from './finding.ts'
import type { Definitions } from './schemas.ts'

/** `what` follows the field's name, and quotes no value of a Secret. A `doubtful` fault depends on the cluster's settings. */
type Fault = readonly [path: FieldPath, what: string, next: string, certainty?: 'doubtful']

/** Returns the check for the objects of one kind. */
export function createFieldCheck(
  schema: Schema,
  definitions: Definitions,
  serviceSubnet: string,
): (declared: Declared) => readonly Finding[] {
  const validate = createValidation(schema, definitions)
  const schemaOf = (path: FieldPath): Schema => schemaAt(schema, path, definitions)
  return declared => {
    const problems = validate(declared.object).flatMap(error => explain(error, declared.object, schemaOf))
    return toFindings(declared, problems, serviceSubnet)
  }
}

const origin = 'https://kubernetes.invalid/'

/** The validator indexes each schema that it gets, so it gets only those that `root` leads to. */
function createValidation(root: Schema, definitions: Definitions): (object: AnyObject) => readonly OutputUnit[] {
  const validator = new Validator(root, { defaultDraft: '7', shortCircuit: false, retrievalURI: origin })
  const names = new Set(listReferences(root))
  for (const name of names) {
    const schema = definitions[name] ?? {}
    validator.addSchema(schema, { retrievalURI: origin + name })
    for (const other of listReferences(schema)) names.add(other)
  }
  return object => validator.validate(object).errors
}

const listReferences = ({ $ref, properties = {}, items, additionalProperties }: Schema): readonly string[] =>
  $ref ? [$ref] : [...Object.values(properties), items, additionalProperties].filter(isMapping).flatMap(listReferences)

function toFindings(declared: Declared, problems: Fault[], serviceSubnet: string): readonly Finding[] {
  const { object } = declared
  // A misspelled or misplaced field would also fail the checks below.
  if (problems.length === 0)
    problems.push(...checkPod(object), ...(rules[kindOf(object)]?.(object, serviceSubnet) ?? []))
  return problems.map(([path, what, next, certainty]) => ({
    declared,
    path,
    message: `${declared.id}: ${path.join('.').replace(/\.(\d+)(?=\.|$)/g, '[$1]')} ${what}`,
    next,
    isInvalid: certainty !== 'doubtful',
    severity: errorIf(certainty !== 'doubtful'),
  }))
}

function schemaAt(root: Schema, path: FieldPath, definitions: Definitions): Schema {
  const resolve = (schema: Schema): Schema => (schema.$ref ? resolve(definitions[schema.$ref] ?? {}) : schema)
  return path.reduce<Schema>(
    ({ properties, items, additionalProperties }, key) =>
      resolve((properties?.[key] ?? items ?? (additionalProperties || {})) as Schema),
    resolve(root),
  )
}

/** Fields that the server really requires. The OpenAPI document also requires some that default to zero. */
const essentialFields = [
  'selector',
  'template',
  'containers',
  'containerPort',
  'mountPath',
  'pathType',
  'backend',
  'schedule',
  'roleRef',
]

const typeNames: Readonly<Record<string, readonly [name: string, next: string]>> = {
  string: ['text', 'Write one value, in quotes.'],
  integer: ['a whole number', 'Write a number, without quotes.'],
  number: ['a number', 'Write a number, without quotes.'],
  boolean: ['true or false', 'Write it without quotes.'],
  array: ['a list', 'Start each item with `- `.'],
  object: ['a mapping', 'Write `key: value`, with a space after the colon and no dash before the key.'],
}

/** Errors that only wrap others have no explanation. */
function explain(
  { keyword, instanceLocation, params }: OutputUnit,
  object: AnyObject,
  schemaOf: (path: FieldPath) => Schema,
): Fault[] {
  const path = instanceLocation
    .split('/')
    .slice(1)
    .map(step => decodeURIComponent(step).replaceAll('~1', '/').replaceAll('~0', '~'))
  // The validator also counts a known field as additional if its value is invalid.
  if (keyword === 'false' && !Object.hasOwn(schemaOf(path.slice(0, -1)).properties ?? {}, String(path.at(-1))))
    return [[path, 'is an unknown field', adviseOnUnknown(path, schemaOf)]]
  const value = fieldAt(object, path)
  // Null stands for a field that is not set.
  if (value === null) return []
  const schema = schemaOf(path)
  const refusal = `cannot be ${JSON.stringify(value)}`
  switch (keyword) {
    case 'required': {
      const name = String(params?.missingProperty)
      const example = `${name}: ${schemaOf([...path, name]).enum?.[0] ?? '...'}`
      const problem = [[...path, name], 'is missing', `Add \`${example}\`.`] as const
      const isEssential = essentialFields.includes(name) || (name === 'name' && path.at(-2) === 'env')
      return [isEssential ? problem : [...problem, 'doubtful']]
    }
    case 'type': {
      const type = String([schema.type].flat()[0])
      const [name, next = 'Correct the value.'] = typeNames[type] ?? [type]
      return [[path, `must be ${name}`, next]]
    }
    case 'enum':
      return [[path, refusal, `Write one of: ${(schema.enum ?? []).filter(item => item !== '').join(', ')}.`]]
    case 'pattern':
    case 'minimum':
    case 'maximum':
      if (schema.description) return [[path, refusal, `Write ${schema.description}.`]]
      return [[path, refusal, `The ${keyword} is ${schema[keyword]}.`]]
    default:
      return []
  }
}

/** Most unknown fields are misspelled, indented one level too much or too little, or in the wrong list. */
function adviseOnUnknown(path: FieldPath, schemaOf: (path: FieldPath) => Schema): string {
  const [name, parent] = [String(path.at(-1)), path.slice(0, -1)]
  const fieldsOf = (at: FieldPath) => Object.keys(schemaOf(at).properties ?? schemaOf([...at, 0]).properties ?? {})
  const suggestion = closest(name, fieldsOf(parent), 2)
  if (suggestion) return `Did you mean \`${suggestion}\`?`
  const ancestors = parent.map((_, depth) => parent.slice(0, depth)).reverse()
  const childrenOf = (at: FieldPath) => fieldsOf(at).map(field => [...at, field])
  const isItem = /^\d+$/.test(String(parent.at(-1)))
  const otherLists = isItem ? childrenOf(parent.slice(0, -2)).filter(at => schemaOf(at).items) : []
  const likelyParent = [...ancestors, ...childrenOf(parent), ...otherLists].find(at => fieldsOf(at).includes(name))
  if (!likelyParent) return 'Remove it; `kubectl explain` lists the fields.'
  const owner = likelyParent.filter(key => Number.isNaN(Number(key))).join('.')
  return `Check its indentation: ${owner || 'the top level'} has such a field.`
}

function* checkPod(workload: AnyObject): Iterable<Fault> {
  const [pod] = podFields(workload)
  if (!pod) return
  const volumes = [
    ...stringsAt(pod.value, 'volumes.name'),
    ...stringsAt(workload, 'spec.volumeClaimTemplates.metadata.name'),
  ]
  if (valuesAt(pod.value, 'containers').length === 0)
    yield [[...pod.path, 'containers'], 'is empty', 'Add a container.']
  const names = new Set<unknown>()
  for (const container of containerFields(workload)) {
    const { value, path } = container
    for (const field of ['name', 'image'])
      if (!fieldAt(value, [field])) yield [[...path, field], 'is missing', `Add \`${field}: NAME\`.`]
    if (names.has(fieldAt(value, ['name'])))
      yield [[...path, 'name'], 'is the name of another container', 'Rename one of them.']
    names.add(fieldAt(value, ['name']))
    for (const mount of fieldsAt([container], 'volumeMounts.name'))
      if (!volumes.includes(String(mount.value)))
        yield [
          mount.path,
          'names no volume of the pod',
          `Add ${mount.value} to \`volumes\`${volumes.length > 0 ? `, or use one of: ${volumes.join(', ')}` : ''}.`,
        ]
    for (const variable of fieldsAt([container], 'env'))
      if (fieldAt(variable.value, ['value']) && fieldAt(variable.value, ['valueFrom']))
        yield [
          [...variable.path, 'value'],
          'cannot be combined with `valueFrom`',
          'Keep one of them, or start a new `- name:`.',
        ]
    for (const [resource, limit] of Object.entries(mappingAt(value, 'resources.limits')))
      if (parseQuantity(fieldAt(value, ['resources', 'requests', resource])) > parseQuantity(limit))
        yield [[...path, 'resources', 'requests', resource], 'is above its limit', `Request at most ${limit}.`]
    for (const probe of ['readiness', 'liveness', 'startup'])
      for (const port of ['httpGet', 'tcpSocket'].flatMap(action =>
        fieldsAt([container], `${probe}Probe.${action}.port`),
      ))
        if (typeof port.value === 'string' && !stringsAt(value, 'ports.name').includes(port.value))
          yield [port.path, 'matches no container port name', "Write the port's number, without quotes.", 'doubtful']
  }
  if (workload.kind === 'Pod') return
  const policies = workload.kind.endsWith('Job') ? ['OnFailure', 'Never'] : ['Always']
  if (!policies.includes(String(fieldAt(pod.value, ['restartPolicy']) || 'Always')))
    yield [
      [...pod.path, 'restartPolicy'],
      `must be ${policies.join(' or ')}`,
      `Write \`restartPolicy: ${policies[0]}\`.`,
    ]
  if (workload.apiVersion === 'apps/v1' && !matches(fieldAt(workload, ['spec', 'selector']), podLabelsOf(workload)))
    yield [
      ['spec', 'selector'],
      "does not match the pods' labels",
      'Repeat its labels in spec.template.metadata.labels.',
    ]
}

function isBase64(text: string): boolean {
  const joined = text.replace(/[\r\n]/g, '')
  return joined.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(joined)
}

const maxDataBytes = 2 ** 20

function* checkData(object: AnyObject): Iterable<Fault> {
  let bytes = 0
  for (const field of ['data', 'binaryData'])
    for (const [key, value] of Object.entries(mappingAt(object, field))) {
      const isEncoded = object.kind === 'Secret' || field === 'binaryData'
      bytes += Buffer.byteLength(String(value ?? ''), isEncoded ? 'base64' : 'utf8')
      if (!/^[-\w.]{1,253}$/.test(key))
        yield [[field, key], 'is not a valid key', 'Use letters, digits, dashes, dots and underscores.']
      if (isEncoded && !isBase64(String(value ?? '')))
        yield [[field, key], 'is not base64', `Plain text goes under \`${field === 'data' ? 'stringData' : 'data'}:\`.`]
    }
  if (bytes > maxDataBytes) yield [['data'], 'is larger than 1 MiB', 'Put large files into the image or a volume.']
}

/** Rules that relate several fields, by kind. */
const rules: Readonly<Record<string, (object: AnyObject, serviceSubnet: string) => Iterable<Fault>>> = {
  ConfigMap: checkData,
  Secret: checkData,
  *Service(service, serviceSubnet) {
    const ports = fieldsAt([rootOf(service)], 'spec.ports')
    const { type, clusterIP, clusterIPs } = mappingAt(service, 'spec')
    if (ports.length === 0 && type !== 'ExternalName' && clusterIP !== 'None' && !clusterIPs)
      yield [['spec', 'ports'], 'is missing', 'Add `ports: [{ port: NUMBER }]`, or `clusterIP: None`.']
    // A Service that was exported from another cluster keeps its ClusterIP from that cluster.
    if (isIPv4(String(clusterIP)) && !overlaps(`${clusterIP}/32`, serviceSubnet))
      yield [
        ['spec', 'clusterIP'],
        `is outside the service network, ${serviceSubnet}`,
        'Remove `clusterIP` and `clusterIPs`.',
        'doubtful',
      ]
    for (const { value, path } of ports) {
      const nodePort = Number(fieldAt(value, ['nodePort']) ?? 0)
      if (ports.length > 1 && !fieldAt(value, ['name']))
        yield [[...path, 'name'], 'is missing', 'Name each port if there are several.']
      if (nodePort && (type || 'ClusterIP') === 'ClusterIP')
        yield [[...path, 'nodePort'], 'is not for the type ClusterIP', 'Write `type: NodePort`.']
      else if (nodePort && (nodePort < 30000 || nodePort > 32767))
        yield [[...path, 'nodePort'], 'is outside the default range', 'Use a port from 30000 to 32767.', 'doubtful']
    }
  },
  *ClusterRoleBinding(binding) {
    for (const { value, path } of fieldsAt([rootOf(binding)], 'subjects'))
      if (fieldAt(value, ['kind']) === 'ServiceAccount' && !fieldAt(value, ['namespace']))
        yield [[...path, 'namespace'], 'is missing', "Add the ServiceAccount's `namespace`."]
  },
  *PersistentVolumeClaim(claim) {
    if (valuesAt(claim, 'spec.accessModes').length === 0)
      yield [['spec', 'accessModes'], 'is missing', 'Add `accessModes: [ReadWriteOnce]`.']
    if (valuesAt(claim, 'spec.resources.requests.storage').length === 0)
      yield [['spec', 'resources'], 'requests no storage', 'Write `resources: { requests: { storage: 1Gi } }`.']
  },
}
