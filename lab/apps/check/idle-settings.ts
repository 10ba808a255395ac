/** A field of an app's entry that has no effect is an error: the lab would differ from what its inventory says. */

import { existsSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, resolve } from 'node:path'
import type { Problem } from '../../../engine/errors.ts'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import type { Failure } from '../../../engine/report/events.ts'
import { expandHome } from '../../../engine/state/home.ts'
import { peekText } from '../../../engine/state/text-file.ts'
import { closest, didYouMean } from '../../../engine/suggest.ts'
import { builtInKind } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import type { ImageBuild } from '../../../kube/images/context.ts'
import { predefinedArg, readAssignments, readDockerfile, withoutPattern } from '../../../kube/images/dockerfile.ts'
import { showPath } from '../../../kube/manifest/read/parsed.ts'
import { listReferences } from '../../../kube/manifest/references.ts'
import { mapStrings, splitKey } from '../../../kube/manifest/replacements.ts'
import { imageUsesIn, keyFor, repositoryOf } from '../../../kube/systems/images.ts'
import type { App } from '../read/app.ts'
import { readDocuments } from '../read/declared-builds.ts'
import { readDockerfileOf } from '../read/dockerfile.ts'
import { isWellKnown } from '../read/dockerfile-matching.ts'
import { arePlain } from '../read/manifest-search.ts'
import { isInside, listProjectFiles } from '../read/project.ts'
import { isOmittedBy, namesOf } from '../read/secrets-and-configmaps.ts'
import { checkTargets } from '../read/test-field.ts'

interface Facts extends App {
  /** With the omitted ones, whose settings may stay in the entry. */
  readonly objects: readonly AnyObject[]
  readonly images: readonly string[]
  /** The folder of the inventory. */
  readonly base: string
  /** All apps of the lab, with this one. */
  readonly apps: readonly App[]
}

/** Runs only if its field is set. */
type Check = (app: Facts) => readonly Problem[]

const when = (isIdle: boolean, message: string, next: string): readonly Problem[] => (isIdle ? [{ message, next }] : [])

const needsChart =
  (field: string): Check =>
  ({ entry }) =>
    when(!entry.chart, `\`${field}\` is only for a chart`, 'Add `chart`, or remove it.')

/** Each field has a check, or the reason why it needs none. */
export const effectChecks: Readonly<Record<keyof AppEntry, Check | string>> = {
  folder: 'a folder that does not exist is refused when the app is read',
  manifests: 'a source without objects is refused when it is read',
  chart: 'a chart without objects is refused when it is read',
  requires: 'an unknown name, or a cycle, is refused when the apps are loaded',
  publish: 'a name that is not built is refused when the app is read',
  prebuild: 'its commands run, whatever uses their outputs',
  publicFiles: checkPublicFiles,
  test: ({ entry, documents }) =>
    checkTargets(
      entry,
      documents.map(({ object }) => object),
    ),
  release: needsChart('release'),
  repository: needsChart('repository'),
  values: app => [...needsChart('values')(app), ...checkValues(app)],
  valuesFiles: needsChart('valuesFiles'),
  version: ({ entry: { chart = '', repository } }) =>
    when(
      !repository && !chart.includes('://'),
      '`version` is only for a chart from a repository',
      'Add `chart` and `repository`, or remove it.',
    ),
  loadRestrictor: ({ entry: { manifests = [] } }) =>
    when(arePlain(manifests), '`loadRestrictor` has no effect, because the app has no kustomization', 'Remove it.'),
  ingress: ({ objects }) =>
    when(
      !objects.some(({ kind }) => kind === 'Ingress'),
      '`ingress` has no effect, because the app has no Ingress',
      'Remove it.',
    ),
  broker: ({ entry: { broker }, brokers }) =>
    when(
      brokers.length === 0,
      `\`broker\` has no effect: no Deployment gets both service/${broker} and public from \`replace\`, or the broker has an init container or an HTTP or exec readiness probe`,
      'Correct the name, or remove `broker`.',
    ),
  omit: ({ entry: { omit = [] }, objects, omitted }) =>
    omit.flatMap(pattern => {
      const known = objects.flatMap(namesOf).filter(name => name.includes('/') === pattern.includes('/'))
      return when(
        !omitted.some(object => isOmittedBy(pattern, object)),
        `\`omit\` names ${pattern}, which matches no object`,
        `Correct or remove it; ${didYouMean(pattern, new Set(known), 'the app has')}`,
      )
    }),
  pull: ({ entry: { pull = [] }, images }) =>
    pull.flatMap(key =>
      when(
        !images.some(image => keyFor(image, [key])),
        `\`pull\` names ${key}, which no container has`,
        `Correct or remove it; ${suggestImage(key, images)}`,
      ),
    ),
  replace: app =>
    [...app.unmatchedKeys, ...listIdleKeeps(app)].flatMap(key =>
      when(
        !JSON.stringify(app.omitted).includes(splitKey(key).text),
        `\`replace\` has ${key}, which is in no object, and in no CMD, ENTRYPOINT or ENV that a container uses`,
        'Correct or remove that key. Files that are copied into an image are not searched.',
      ),
    ),
  images: app => [...checkImageKeys(app), ...checkArgs(app)],
  secrets: app => checkData('Secret', app.entry.secrets, app),
  configMaps: app => checkData('ConfigMap', app.entry.configMaps, app),
  namespace: checkNamespace,
  sync: checkSync,
}

/** For the commands that apply or print an app's objects. The others must work with any entry. */
export function findIdleSettings(app: App, inventory: string, apps: readonly App[]): readonly Failure[] {
  // Files that could not be read may have what a setting is for.
  if (app.mistakes.length > 0) return []
  const objects = [...app.documents.map(({ object }) => object), ...app.omitted]
  const facts = {
    ...app,
    apps,
    base: dirname(inventory),
    objects,
    images: objects.flatMap(imageUsesIn).map(({ image }) => image),
  }
  return Object.entries(effectChecks).flatMap(([field, check]) =>
    typeof check === 'string' || !app.entry[field as keyof AppEntry]
      ? []
      : check(facts).map(({ message, next }) => ({
          code: 'app-invalid',
          message,
          place: `${app.place}.${field}`,
          next,
        })),
  )
}

const suggestImage = (key: string, images: readonly string[]): string =>
  didYouMean(key, new Set(key === repositoryOf(key) ? images.map(repositoryOf) : images), 'the manifests have')

/** Pods from kubectl or from a program can run a build that no manifest has. It is a slip if it may mean another image. */
function checkImageKeys({ entry: { images: entries = {}, pull = [] }, builds, images }: Facts): readonly Problem[] {
  const keys = Object.keys(entries)
  const others = images.filter(image => !keyFor(image, [...keys, ...pull]))
  const pullsUnknown = others.some(image => !keyFor(image, Object.keys(builds)) && !isWellKnown(image))
  const lastPart = (image: string) => repositoryOf(image).replace(/.*\//, '')
  const resembles = (key: string) =>
    others.map(lastPart).includes(lastPart(key)) || closest(lastPart(key), others.map(lastPart)) !== undefined
  return keys.flatMap(key =>
    when(
      !images.some(image => keyFor(image, keys) === key) && (pullsUnknown || resembles(key)),
      `\`images\` names ${key}, which no container has`,
      `Correct or remove it; ${suggestImage(key, others)}\nIf only kubectl or a program runs it, list the images that are not built under \`pull\`.`,
    ),
  )
}

const checkArgs: Check = ({ builds }) =>
  Object.entries(builds).flatMap(([key, build]) => {
    if ('archive' in build) return []
    const idle = listIdleArgs(build)
    return when(
      idle.length > 0,
      `\`args\` of ${key} sets ${idle.join(', ')}, for which ${showPath(build.dockerfile)} has no ARG`,
      'Add the ARG, or remove the argument.',
    )
  })

/** The build arguments that the Dockerfile does not declare. With `ONBUILD`, its base image may declare any. */
export function listIdleArgs(build: ImageBuild): readonly string[] {
  const dockerfile = build.args && readDockerfileOf(build)
  if (!dockerfile || dockerfile.bases.some(({ written }) => written.includes('onbuild'))) return []
  const declarations = readDockerfile(dockerfile.text, build.dockerfile).filter(({ name }) => name === 'ARG')
  const declared = declarations.flatMap(readAssignments).map(([name]) => name)
  return Object.keys(build.args ?? {}).filter(name => !declared.includes(name) && !predefinedArg.test(name))
}

/** `keep` also silences the warnings about other apps, and may make an exception from a key with the same address. */
function listIdleKeeps({ entry: { replace = {} }, apps }: Facts): readonly string[] {
  const keys = Object.keys(replace)
  const kept = keys.filter(key => replace[key] === 'keep')
  if (kept.length === 0 || apps.some(({ mistakes }) => mistakes.length > 0)) return []
  const texts = apps.flatMap(({ documents, builds }) => [
    ...documents.flatMap(({ object }) => listStrings(object)),
    ...Object.values(builds).flatMap(build => readDockerfileOf(build)?.text ?? []),
  ])
  return kept.filter(key => {
    const { text } = splitKey(key)
    // A key such as `$(curl URL)` may span several arguments.
    const [word = text] = text.split(' ')
    return (
      !keys.some(other => other !== key && splitKey(other).text === text) && !texts.some(each => each.includes(word))
    )
  })
}

/** With the decoded data of a Secret. */
function listStrings(object: AnyObject): readonly string[] {
  const strings: string[] = []
  mapStrings(object, value => {
    strings.push(value)
    return value
  })
  return strings
}

/** An absolute path may be one of the image, and a path in a build context may be that of a file which git ignores. */
function checkPublicFiles({ entry: { publicFiles = [] }, apps, base }: Facts): readonly Problem[] {
  const contexts = apps.flatMap(listContexts)
  return publicFiles.flatMap(written => {
    const path = resolve(base, expandHome(written))
    const mayApply =
      isAbsolute(written) || basename(path) === '.git' || existsSync(path) || contexts.some(overlaps(path))
    return when(
      !mayApply,
      `\`publicFiles\` names ${written}, which does not exist, and is in the context of no build`,
      relativePathAdvice,
    )
  })
}

const checkData = (kind: string, sources: AppEntry['secrets'] = {}, app: Facts): readonly Problem[] => [
  ...checkDataNames(kind, Object.keys(sources), app),
  ...Object.entries(sources).flatMap(([name, { namespace }]) =>
    namespace ? checkDataNamespace(kind, name, namespace, app) : [],
  ),
]

/** Pods from kubectl or a system may read it. It is a slip if no app has objects there, and the app lacks it elsewhere. */
function checkDataNamespace(kind: string, name: string, namespace: string, app: Facts): readonly Problem[] {
  const isSource = (object: AnyObject) => object.kind === kind && object.metadata.name === name
  const listNamespaces = ({ documents, entry }: App, isMeant: (object: AnyObject) => boolean) =>
    documents
      .filter(({ object }) => isMeant(object))
      .map(({ object }) => object.metadata.namespace || entry.namespace || 'default')
  const isUsed = app.apps.some(each => listNamespaces(each, object => !isSource(object)).includes(namespace))
  const supplied = app.apps.flatMap(each => listNamespaces(each, isSource))
  const refers = (object: AnyObject) => listReferences(object).some(({ ref }) => ref.kind === kind && ref.name === name)
  const [lacking] = listNamespaces(app, refers).filter(each => !supplied.includes(each))
  return when(
    !isUsed && lacking !== undefined,
    `The ${kind} ${name} goes into the namespace ${namespace}, but the app needs it in ${lacking}`,
    'Remove its `namespace`: it then goes to the objects that refer to it.',
  )
}

/** A program may read an object that no manifest refers to. It is a slip if they refer to one of nearly that name. */
function checkDataNames(kind: string, names: readonly string[], { objects }: Facts): readonly Problem[] {
  const used = objects.flatMap(listReferences).flatMap(({ ref }) => (ref.kind === kind ? ref.name : []))
  const unsupplied = used.filter(name => !names.includes(name))
  return names.flatMap(name => {
    const meant = used.includes(name) ? undefined : closest(name, unsupplied, 2)
    return when(meant !== undefined, `No object refers to the ${kind} ${name}`, `Rename it; did you mean ${meant}?`)
  })
}

/** A slip is a key that no file of the chart has, beside a similar default. A nested mapping may be copied as a whole. */
function checkValues({ entry: { chart = '', values = {} } }: Facts): readonly Problem[] {
  const [defaults] = isAbsolute(chart) ? readDocuments(join(chart, 'values.yaml')) : []
  const isMentioned = (key: string) =>
    listProjectFiles(chart).some(file =>
      peekText(file)
        .split(/[^\w-]+/)
        .includes(key),
    )
  return Object.keys(values).flatMap(key => {
    const meant = closest(key, Object.keys(defaults ?? {}), 2)
    return when(
      meant !== undefined && !isMentioned(key),
      `\`values\` sets ${key}, which the chart never reads`,
      `Correct or remove it; did you mean ${meant}?`,
    )
  })
}

/** A chart may write the namespace anywhere, and the scope of a custom resource is not known here. */
function checkNamespace({ entry: { chart, namespace }, objects }: Facts): readonly Problem[] {
  const namespaced = objects.filter(object => builtInKind(object)?.namespaced !== false)
  const used = new Set(namespaced.map(({ metadata }) => metadata.namespace || namespace))
  return when(
    !chart && used.size > 0 && !used.has(namespace),
    `\`namespace\` has no effect, because every object names its own: ${[...used].join(', ')}`,
    'Remove it, or remove the namespace from the manifests.',
  )
}

const relativePathAdvice = 'Correct or remove it. Paths are relative to the inventory.'
const overlaps = (path: string) => (other: string) => isInside(path, other) || isInside(other, path)
const listContexts = ({ builds }: App): readonly string[] =>
  Object.values(builds).flatMap(build => ('archive' in build ? [] : build.folder))

/** A pattern may be for files that are yet to be written, so only its folder must exist. */
function checkSync(app: Facts): readonly Problem[] {
  const {
    entry: { sync = [] },
    prebuild,
    base,
  } = app
  const contexts = listContexts(app)
  return sync.flatMap(written => {
    const path = resolve(base, expandHome(withoutPattern(written.replace(/\{.*/, '*'))))
    const exists = existsSync(path) || prebuild.flatMap(({ creates }) => creates).some(overlaps(path))
    return when(
      !exists || !contexts.some(overlaps(path)),
      `\`sync\` names ${written}, which ${exists ? 'is in the context of no build' : 'does not exist'}`,
      relativePathAdvice,
    )
  })
}
