/** The field `replace` of an app's entry. The addresses themselves are put in by kube/manifest/replacements.ts. */

import { resolve } from 'node:path/posix'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { truncateList } from '../../../engine/report/text.ts'
import { isWithin } from '../../../engine/resources/prerequisites.ts'
import { didYouMean } from '../../../engine/suggest.ts'
import { controlPlaneGroup } from '../../../kube/api/cluster.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import { type AnyObject, type ObjectRef, refOf, showRef } from '../../../kube/api/objects.ts'
import type { AppImage } from '../../../kube/images/context.ts'
import { withField } from '../../../kube/manifest/normalize.ts'
import { fieldAt, type ParsedObject } from '../../../kube/manifest/read/parsed.ts'
import { containerFields, fieldsAt, nfsFields, stringsAt, valuesAt } from '../../../kube/manifest/references.ts'
import {
  type Address,
  canBeHost,
  mapStrings,
  portVariableOf,
  type Replacements,
  replaceAddresses,
  replaceTexts,
  splitKey,
  storageAnnotation,
} from '../../../kube/manifest/replacements.ts'
import { buildFor } from '../../../kube/systems/images.ts'
import { markBrokers } from './brokers.ts'
import { readContainerStart } from './container-start.ts'
import { imageOf, readDockerfileOf } from './dockerfile.ts'
import { locate } from './field-location.ts'
import { inlineNodeAddress } from './node-address.ts'
import type { Findings } from './project.ts'

type Targets = NonNullable<AppEntry['replace']>

const textPrefix = 'text/'

const listKeys = (targets: Targets, isWanted: (target: string) => boolean): readonly string[] =>
  Object.entries(targets).flatMap(([text, target]) => (isWanted(target) ? text : []))

const replacePlainText = (value: string, targets: Targets): string =>
  replaceTexts(
    value,
    listKeys(targets, target => target.startsWith(textPrefix)),
    text => targets[text]?.slice(textPrefix.length) ?? text,
  )

/** Applies the targets `text/…`. That comes before all else, because they may correct the name of an image. */
export const withPlainTexts = (objects: readonly ParsedObject[], targets?: Targets): readonly ParsedObject[] =>
  targets
    ? objects.map(parsed => ({
        ...parsed,
        object: mapStrings(inlineNodeAddress(parsed.object, targets), value => replacePlainText(value, targets)),
      }))
    : objects

interface Container {
  command?: readonly string[]
  args?: readonly string[]
  env?: readonly unknown[]
}

/**
 * Copies each ENTRYPOINT, CMD and ENV that has a key into the containers that use it, where it can be replaced. So the
 * image stays as its Dockerfile says, and a new address needs no build.
 */
function overrideImages(object: AnyObject, app: ReplacedApp, targets: Targets, onMatch: (text: string) => string) {
  const texts = listKeys(targets, target => target !== 'keep').map(key =>
    targets[key]?.startsWith(textPrefix) ? key : splitKey(key).text,
  )
  const withPort = Object.keys(targets)
    .map(splitKey)
    .flatMap(({ text, port }) => (port ? text : []))
  const markKeys = (word: string): string =>
    replaceTexts(word, texts, (text, offset) =>
      targets[text]?.startsWith(textPrefix) || canBeHost(word, text, offset) ? `${onMatch(text)}\0` : text,
    )
  const hasKey = (words: readonly string[] = []): boolean => words.filter(word => markKeys(word) !== word).length > 0
  // Kubernetes would expand `$(NAME)`, and reduce `$$`. A key such as `$(curl …)` has to stay as it is.
  const toArgument = (word: string): string => {
    const kept: string[] = []
    const masked = replaceTexts(word, texts, text => `\0${kept.push(text)}\0`)
    const escaped = masked.replace(/\$(?=[$(])/g, '$$$$').replace(/\0(\d+)\0/g, (_, at) => kept[at - 1] ?? '')
    return replacePlainText(escaped, targets)
  }
  const copy = structuredClone(object)
  const findData = (kind: string, name: string) =>
    app.documents.findLast(({ object }) => object.kind === kind && object.metadata.name === name)?.object
  for (const field of containerFields(copy)) {
    const dockerfile = readDockerfileOf(buildFor(imageOf(field), app.builds))
    if (!dockerfile) continue
    const container = field.value as Container
    const { entrypoint, cmd, variables } = readContainerStart(field, dockerfile, findData)
    const setsCommand = entrypoint?.instruction && hasKey(entrypoint.words)
    if (setsCommand) container.command = entrypoint.words.map(toArgument)
    // With `command`, Kubernetes drops the image's CMD.
    if (cmd?.instruction && (hasKey(cmd.words) || setsCommand)) container.args = cmd.words.map(toArgument)
    // A key with a port needs `BROKER_PORT` beside `BROKER_HOST`.
    const ports = [...variables].flatMap(([name, { value }]) =>
      withPort.some(text => value.includes(text)) ? (portVariableOf(name) ?? []) : [],
    )
    const added = [...variables].filter(
      ([name, { origin, value }]) => origin === 'image' && (hasKey([value]) || ports.includes(name.toUpperCase())),
    )
    if (added.length > 0)
      container.env = [
        ...added.map(([name, { value }]) => ({ name, value: toArgument(value) })),
        ...(valuesAt(container, 'env') as unknown[]),
      ]
  }
  return copy
}

export interface ReplacedApp {
  readonly entry: AppEntry
  /** After `withPlainTexts`. */
  readonly documents: readonly ParsedObject[]
  /** As the files have them. */
  readonly written: readonly ParsedObject[]
  readonly builds: Readonly<Record<string, AppImage>>
  readonly findings: Findings
}

export interface ReplacingLab {
  readonly groups: ReadonlyMap<string, readonly string[]>
  /** The folder that the storage host exports. */
  readonly exportPath: string
  readonly apps: readonly Pick<ReplacedApp, 'entry' | 'documents'>[]
}

interface Replaced {
  readonly documents: readonly ParsedObject[]
  readonly replacements: Replacements
  /** The folders of the export that the app's volumes need. */
  readonly folders: readonly string[]
  /** The names of the brokers' Services. */
  readonly brokers: readonly string[]
  /** The keys that change nothing. */
  readonly unmatchedKeys: readonly string[]
}

/** Checks the targets, prepares the objects for them, and notes where each key occurs. */
export function planReplacements(app: ReplacedApp, lab: ReplacingLab): Replaced {
  const { entry, findings } = app
  const targets = entry.replace
  if (!targets)
    return { documents: app.documents, replacements: new Map(), folders: [], brokers: [], unmatchedKeys: [] }
  const replacements = new Map(
    listKeys(targets, target => target !== 'keep' && !target.startsWith(textPrefix)).flatMap(text => {
      const address = resolveTarget(text, app, lab)
      return address ? [[text, address] as const] : []
    }),
  )
  const users = new Map(Object.keys(targets).map(text => [text, new Set<string>()]))
  const noteUseBy = (object: AnyObject) => (text: string) => {
    users.get(text)?.add(showRef(refOf(object)))
    return text
  }
  const plainTexts = listKeys(targets, target => target.startsWith(textPrefix))
  for (const { object } of app.written) mapStrings(object, value => replaceTexts(value, plainTexts, noteUseBy(object)))
  const folders = new Set<string>()
  const documents = app.documents.map(parsed => {
    const object = overrideImages(parsed.object, app, targets, noteUseBy(parsed.object))
    replaceAddresses(object, replacements, noteUseBy(object))
    return { ...parsed, object: moveIntoExport({ ...parsed, object }, app, lab.exportPath, folders) }
  })
  const unmatchedKeys: string[] = []
  for (const [text, objects] of users) {
    const target = targets[text] ?? ''
    const address = replacements.get(text)
    const what = address ? describeAddress(address) : plainTexts.includes(text) && target.slice(textPrefix.length)
    if (what === false) continue
    if (objects.size > 0)
      findings.notes.push(`replaces ${text} by ${what}, in ${truncateList([...objects], 3).join(', ')}`)
    else unmatchedKeys.push(text)
  }
  return {
    ...markBrokers(documents, replacements, entry.broker, findings),
    replacements,
    folders: [...folders].sort(),
    unmatchedKeys,
  }
}

function describeAddress(address: Address): string {
  if ('host' in address) return `the address of ${address.host}`
  return 'public' in address ? 'the address for clients of the lab' : `the cluster IP of ${showRef(address.service)}`
}

/** Undefined after a mistake. */
function resolveTarget(text: string, app: ReplacedApp, lab: ReplacingLab): Address | undefined {
  const { entry, findings } = app
  const target = entry.replace?.[text] ?? ''
  const refuse = (reason: string, next: string): undefined => {
    const message = `${text} cannot be replaced by ${target}: ${reason}`
    findings.mistakes.push({ code: 'app-invalid', message, place: `${findings.place}.replace`, next })
  }
  const [type, ...names] = target.split('/')
  const name = names.at(-1) ?? ''
  const firstOf = (group: string): string | undefined => lab.groups.get(group)?.[0]
  if (type === 'storage') {
    const host = firstOf('storage')
    return host ? { host } : refuse('the lab has no storage host', 'Put a host into the group storage.')
  }
  if (type === 'public') {
    const host = firstOf(controlPlaneGroup)
    return host ? { public: host } : refuse('the lab has no cluster', `Put a host into the group ${controlPlaneGroup}.`)
  }
  if (type === 'host') {
    const hosts = lab.groups.get('all') ?? []
    return hosts.includes(name) ? { host: name } : refuse('there is no such host', didYouMean(name, hosts, 'there are'))
  }
  const [own, all] = [listServices(app), lab.apps.flatMap(listServices)]
  const isNamed = ({ ref }: Service): boolean => ref.name === name && (names.length === 1 || ref.namespace === names[0])
  const [service, other] = own.some(isNamed) ? own.filter(isNamed) : all.filter(isNamed)
  // The app's own mistakes may be the reason why the Service is missing.
  if (!service && app.documents.length === 0) return undefined
  if (!service) {
    const known = all.map(({ ref }) => ref.name)
    return refuse('no app declares that Service', known.length > 0 ? didYouMean(name, known, 'there are') : 'Add it.')
  }
  if (other && other.ref.namespace !== service.ref.namespace)
    return refuse('several namespaces have that Service', `Write service/${service.ref.namespace}/${name}.`)
  if (!service.hasClusterIp) return refuse('that Service has no cluster IP', `Write text/${name}, for its DNS name.`)
  return { service: service.ref }
}

interface Service {
  readonly ref: ObjectRef
  readonly hasClusterIp: boolean
}

const listServices = ({ entry, documents }: ReplacingLab['apps'][number]): readonly Service[] =>
  documents
    .filter(({ object }) => kindOf(object) === 'Service')
    .map(({ object }) => ({
      ref: { ...refOf(object), namespace: object.metadata.namespace || (entry.namespace ?? 'default') },
      hasClusterIp: !stringsAt(object, 'spec.clusterIP', 'spec.type').some(value =>
        /^(None|ExternalName)$/.test(value),
      ),
    }))

/** Gives each NFS volume whose server is mapped to `storage` a path in the export, and adds that to `folders`. */
function moveIntoExport(
  parsed: ParsedObject,
  { entry, findings }: ReplacedApp,
  exportPath: string,
  folders: Set<string>,
): AnyObject {
  const { object } = parsed
  const volumes = nfsFields(object).filter(
    ({ value }) => entry.replace?.[String(fieldAt(value, ['server']))] === 'storage',
  )
  for (const { value, path } of volumes) {
    const written = fieldAt(value, ['path'])
    if (typeof written !== 'string') continue
    if (written.split('/').includes('..')) {
      findings.mistakes.push({
        code: 'app-invalid',
        message: `The NFS path ${written} has .., and so may lead out of the export`,
        place: locate(parsed, [...path, 'path']),
        next: 'Write the absolute path of the folder, without .. in it.',
      })
      continue
    }
    const absolute = resolve('/', written)
    const folder = isWithin(absolute, exportPath) ? absolute : resolve(exportPath, `.${absolute}`)
    if (folder !== exportPath) folders.add(folder)
    if (folder === absolute) continue
    Object.assign(value as object, { path: folder })
    // A provisioner has the path of its own volume in a variable, for the volumes that it creates.
    for (const { value: variable } of fieldsAt(containerFields(object), 'env'))
      if (/NFS/i.test(stringsAt(variable, 'name').join()) && fieldAt(variable, ['value']) === written)
        Object.assign(variable as object, { value: folder })
    findings.notes.push(`the NFS path ${written} becomes ${folder}, a folder of the lab's export`)
  }
  const isOnStorage = volumes.length > 0 && kindOf(object) === 'PersistentVolume'
  return isOnStorage ? withField(object, ['metadata', 'annotations', storageAnnotation], 'true') : object
}
