/** Gives a claim that starts with a folder of the project a volume of its own, which the role local-storage fills. */
import { existsSync, realpathSync } from 'node:fs'
import { resolve } from 'node:path'
import type { AppEntry } from '../../../engine/inventory/app-entry.ts'
import { kindOf } from '../../../kube/api/kinds.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { isFolder } from '../../../kube/images/context.ts'
import { databaseMountsOf } from '../../../kube/manifest/databases.ts'
import { restartAnnotation, withField } from '../../../kube/manifest/normalize.ts'
import { fieldAt, type ParsedObject, showPath } from '../../../kube/manifest/read/parsed.ts'
import { podSpecOf, podTemplatePath, stringsAt } from '../../../kube/manifest/references.ts'
import type { FilledFolder } from '../../../kube/systems/app-ports.ts'
import { listSource, versionOf } from '../../../roles/local-storage/source-files.ts'
import { localFolder } from '../../../systems/volumes/system.ts'
import { locate } from './field-location.ts'
import { type Findings, isInside, listProjectFiles } from './project.ts'

/** On a PersistentVolumeClaim: a folder or a file within the app's `folder`, and relative to it. */
export const fillAnnotation = 'andamio.dev/fill-from'

/** On a workload: the paths, separated by commas, that Compose keeps on this machine, and that are in the image here. */
export const unsavedAnnotation = 'andamio.dev/unsaved'

/** On a pod template: the versions of the files that its claims are filled from. */
const versionsAnnotation = 'andamio.dev/file-versions'

/** Keeps claims without a class from being bound to such a volume. It needs no StorageClass. */
const filledClass = 'filled'

interface App {
  readonly name: string
  readonly entry: AppEntry
  readonly documents: readonly ParsedObject[]
  readonly findings: Findings
}

/** The volumes are on one node, so that a pod can mount several. The files must be there before any pod is. */
export function planFilledClaims(
  { name: app, entry, documents, findings }: App,
  host: string | undefined,
): { readonly documents: readonly ParsedObject[]; readonly filledFolders: readonly FilledFolder[] } {
  const filledFolders: FilledFolder[] = []
  const versions = new Map<string, string>()
  findings.notes.push(...documents.flatMap(({ object }) => describeUnsaved(object)))
  const withVolumes = documents.flatMap(parsed => {
    const { object: claim } = parsed
    const written = claim.metadata.annotations?.[fillAnnotation]
    if (kindOf(claim) !== 'PersistentVolumeClaim' || typeof written !== 'string' || host === undefined) return parsed
    const from = findSource(written, entry)
    if (from === undefined) {
      findings.mistakes.push({
        code: 'app-invalid',
        message: `${written} is not within the app's \`folder\``,
        place: locate(parsed, ['metadata', 'annotations', fillAnnotation]),
        next: 'Move the files there, or remove the annotation to start with an empty volume.',
      })
      return parsed
    }
    const name = `${app}.${claim.metadata.name}`
    const path = `${localFolder}/${name}`
    const isSynced = !documents.some(({ object }) => holdsDatabase(claim, object))
    filledFolders.push({ host, path, from, isSynced })
    if (isSynced) versions.set(claim.metadata.name, versionOf(listSource(from)))
    const content = existsSync(from) ? `a copy of ${showPath(from)}` : `no files, as there is no ${showPath(from)}`
    const later = isSynced ? ', and gets later edits' : ''
    findings.notes.push(`the claim ${claim.metadata.name} is on ${host}; a new volume starts with ${content}${later}`)
    const bound = withField(withField(claim, ['spec', 'volumeName'], name), ['spec', 'storageClassName'], filledClass)
    return [
      { file: parsed.file, place: parsed.place, object: defineVolume(name, path, host, claim) },
      { ...parsed, object: bound },
    ]
  })
  return {
    documents: withVolumes.map(parsed => ({ ...parsed, object: withVersions(parsed.object, versions) })),
    filledFolders,
  }
}

function describeUnsaved(workload: AnyObject): readonly string[] {
  const mounted = stringsAt(podSpecOf(workload), 'containers.volumeMounts.mountPath')
  return `${workload.metadata.annotations?.[unsavedAnnotation] ?? ''}`
    .split(',')
    .filter(path => path !== '' && !mounted.includes(path))
    .map(
      path =>
        `what ${workload.metadata.name} writes to ${path} is lost with its pod, unlike in Compose; mount a claim on each folder with data`,
    )
}

export const listSyncedFiles = (folders: readonly FilledFolder[]): readonly string[] =>
  folders.filter(({ isSynced }) => isSynced).flatMap(({ from }) => (isFolder(from) ? listProjectFiles(from) : from))

/** A database may also mount its settings and its first scripts from a claim. */
const holdsDatabase = (claim: AnyObject, workload: AnyObject): boolean =>
  databaseMountsOf(workload).some(
    ({ store, path }) => store.name === claim.metadata.name && !/\/etc\/|conf|init|import|script/.test(path),
  )

/** An edit replaces the pods that mount the files, under the same rules as an edit of a ConfigMap. */
function withVersions(workload: AnyObject, versions: ReadonlyMap<string, string>): AnyObject {
  const template = podTemplatePath(workload)
  const mounted = stringsAt(podSpecOf(workload), 'volumes.persistentVolumeClaim.claimName').flatMap(
    name => versions.get(name) ?? [],
  )
  const restarts = !kindOf(workload).endsWith('Job') && workload.metadata.annotations?.[restartAnnotation] !== 'false'
  if (!template?.length || !restarts || mounted.length === 0) return workload
  return withField(workload, [...template, 'metadata', 'annotations', versionsAnnotation], mounted.join(','))
}

/** Undefined if it is outside the app, also through a link. It may be missing, as in a clone that Git gave no data. */
function findSource(written: string, { folder }: AppEntry): string | undefined {
  if (folder === undefined) return undefined
  const path = resolve(folder, written)
  if (!existsSync(path)) return isInside(path, folder) ? path : undefined
  return isInside(realpathSync(path), realpathSync(folder)) ? path : undefined
}

const defineVolume = (name: string, path: string, host: string, claim: AnyObject): AnyObject => ({
  apiVersion: 'v1',
  kind: 'PersistentVolume',
  metadata: { name },
  spec: {
    capacity: { storage: fieldAt(claim, ['spec', 'resources', 'requests', 'storage']) ?? '1Gi' },
    accessModes: fieldAt(claim, ['spec', 'accessModes']) ?? [],
    persistentVolumeReclaimPolicy: 'Retain',
    storageClassName: filledClass,
    local: { path },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [host] }] }],
      },
    },
  },
})
