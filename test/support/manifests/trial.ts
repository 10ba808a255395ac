import assert from 'node:assert'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect } from 'vitest'
import { AndamioError } from '../../../engine/errors.ts'
import type { Failure, Json } from '../../../engine/report/events.ts'
import { type AnyObject, refOf } from '../../../kube/api/objects.ts'
import { podsOfWorkload } from '../../../kube/manifest/diagnosis.ts'
import { valuesAt } from '../../../kube/manifest/references.ts'
import { documentsOf, textOf } from '../../../kube/manifest/testing/objects.ts'
import { appOf, type Cluster, type Lab } from './cluster.ts'

/** Cases by their titles. Each begins with an empty cluster. */
export type Cases = Readonly<Record<string, (cluster: Cluster) => Promise<void>>>

/** A lab with one app, shop. */
export const shop = (...objects: readonly AnyObject[]): Lab => ({ systems: [appOf('shop', documentsOf(objects))] })

export const manifestsRootOf = ({ controlPlane }: Cluster): string => join(controlPlane.folder, 'manifests')

/** A lab with a user's system, whose folder `own` has exactly these files. */
export function writeSystem(
  cluster: Cluster,
  files: Readonly<Record<string, string | readonly AnyObject[]>>,
  requires: readonly string[] = [],
): Lab {
  const path = join(manifestsRootOf(cluster), 'own')
  rmSync(path, { recursive: true, force: true })
  mkdirSync(path, { recursive: true })
  for (const [name, content] of Object.entries(files))
    writeFileSync(join(path, name), typeof content === 'string' ? content : textOf(content))
  const folder = pathToFileURL(`${cluster.controlPlane.folder}/`)
  return { systems: [{ name: 'own', summary: '', vars: {}, requires, folder, use: () => ({ manifests: ['own'] }) }] }
}

/** A field of the live object: `spec.replicas`. */
export const liveField = async ({ api }: Cluster, object: AnyObject, path: string): Promise<Json | undefined> =>
  valuesAt(await api.find(refOf(object)), path)[0]

export const uidOf = (cluster: Cluster, object: AnyObject) => liveField(cluster, object, 'metadata.uid')

/** The uids of a workload's pods. */
export async function podsOf({ api }: Cluster, workload: AnyObject): Promise<string> {
  const pods = await podsOfWorkload(api, (await api.get(refOf(workload))) as AnyObject)
  return pods.flatMap(({ metadata }) => (metadata.deletionTimestamp ? [] : [metadata.uid])).join(' ')
}

/** Expects a failure with this code, whose texts match all patterns. */
export async function expectFailure(
  run: Promise<unknown>,
  code: string,
  ...patterns: readonly RegExp[]
): Promise<Failure> {
  const error = await run.then(
    () => new Error('the run succeeded'),
    (error: unknown) => error,
  )
  if (!(error instanceof AndamioError)) throw error
  const text = Object.values(error.failure).flat().join('\n')
  expect(error.failure.code, text).toEqual(code)
  for (const pattern of patterns) assert(pattern.test(text), `${pattern} is in: ${text}`)
  return error.failure
}
