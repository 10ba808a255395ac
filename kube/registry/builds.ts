// The builds that andamio has pushed to the lab's registry. A tag does not tell who pushed it, so they are recorded in the
// state folder. An image without a record is never deleted.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import pLimit from 'p-limit'
import * as z from 'zod'
import { readPrivateJson, writePrivateFile } from '../../engine/pki/authority.ts'
import { defineFact } from '../../engine/play/roles/fact.ts'
import { sh } from '../../engine/shell/sh.ts'
import { isCustom } from '../api/kinds.ts'
import type { ClusterReader } from '../api/reader.ts'
import { labRegistry } from './identity.ts'

/** Name, tag and digest become paths on the registry's host. */
const build = z.object({
  name: z.string().regex(/^\w[\w.-]*(\/\w[\w.-]*)*$/),
  tag: z.string().regex(/^[0-9a-f]{16}$/),
  digest: z.string().regex(/^sha256:[0-9a-f]{64}$/),
  time: z.iso.datetime(),
  /** A source changed during the build, so the image may have other content than its tag stands for. */
  isMixed: z.literal(true).optional(),
})
export type Build = z.infer<typeof build>
export type BuildRef = Pick<Build, 'name' | 'tag'>

export const excludeBuilds = (builds: readonly Build[], others: readonly BuildRef[]): Build[] =>
  builds.filter(({ name, tag }) => !others.some(other => other.name === name && other.tag === tag))

const buildLog = z.object({
  /** Oldest first. */
  builds: z.array(build),
  pushesSinceCollection: z.number(),
  /**
   * The tags that each backup needs, keyed by backup time. Stored with the builds, so that both can only be lost
   * together.
   */
  backups: z.record(z.string(), z.array(z.string())).default({}),
  /** The user's images by name: the tag that the lab has, and the tag that its sources had. See lab/migrations. */
  current: z
    .record(z.string(), z.object({ tag: z.string(), sources: z.string(), withoutOwnFiles: z.boolean().optional() }))
    .optional(),
})
export type BuildLog = z.infer<typeof buildLog>

const fileIn = (stateFolder: string): string => join(stateFolder, 'builds.json')

/** A corrupt log counts as empty, so none of its images is deleted. */
export const readBuildLog = async (stateFolder: string): Promise<BuildLog> =>
  (await readPrivateJson(fileIn(stateFolder), buildLog).catch(() => undefined)) ?? {
    builds: [],
    pushesSinceCollection: 0,
    backups: {},
  }

/** Two updates at once would lose one of them. */
const inTurn = pLimit(1)

export const updateBuildLog = (stateFolder: string, change: (log: BuildLog) => Partial<BuildLog>): Promise<void> =>
  inTurn(async () => {
    const log = await readBuildLog(stateFolder)
    await writePrivateFile(fileIn(stateFolder), `${JSON.stringify({ ...log, ...change(log) }, undefined, 2)}\n`)
  })

export const recordBuild = (stateFolder: string, build: Build): Promise<void> =>
  updateBuildLog(stateFolder, log => ({
    builds: [...excludeBuilds(log.builds, [build]), build],
    pushesSinceCollection: log.pushesSinceCollection + 1,
  }))

export const pinBuilds = (stateFolder: string, time: string, tags: string[]): Promise<void> =>
  updateBuildLog(stateFolder, ({ backups }) => ({ backups: { ...backups, [time]: tags } }))

/** ReplicaSets and ControllerRevisions are the rollout history. A ConfigMap may name the images that an operator starts. */
const kindsWithImages = Object.entries({
  v1: ['Pod', 'PodTemplate', 'ReplicationController', 'ConfigMap'],
  'apps/v1': ['Deployment', 'StatefulSet', 'DaemonSet', 'ReplicaSet', 'ControllerRevision'],
  'batch/v1': ['Job', 'CronJob'],
}).flatMap(([apiVersion, kinds]) => kinds.map(kind => ({ apiVersion, kind })))

/** The builds whose tag or digest is in any field of these objects. */
export function findReferencedBuilds(objects: readonly unknown[], builds: readonly Build[]): readonly Build[] {
  const text = JSON.stringify(objects)
  return builds.filter(({ tag, digest }) => text.includes(tag) || text.includes(digest))
}

/** The builds that workloads, their history or custom resources reference. Throws if any of those cannot be listed. */
export async function findUsedBuilds(reader: ClusterReader, builds: readonly Build[]): Promise<readonly Build[]> {
  const kinds = [...kindsWithImages, ...(await reader.otherKinds()).filter(isCustom)]
  const used = await Promise.all(kinds.map(async kind => findReferencedBuilds(await reader.list(kind), builds)))
  return [...new Set(used.flat())]
}

const scriptFor = (call: string, builds: readonly Build[]): string =>
  [
    readFileSync(new URL('./collect.sh', import.meta.url), 'utf8'),
    `${call} <<'END'`,
    ...builds.map(({ name, tag, digest }) => `${name} ${tag} ${digest}`),
    'END',
  ].join('\n')

export const registryGcScript = (folder: string, builds: readonly Build[]): string =>
  scriptFor(sh`collect_registry ${folder}`, builds)

export const uploadRemovalScript = (folder: string): string => scriptFor(sh`remove_uploads ${folder}`, [])

/** Frees the space that a failed push has taken in the lab's registry. Never rejects. */
export const uploadRemovalFact = defineFact<() => Promise<void>>('upload removal')

export const nodeGcScript = (builds: readonly Build[]): string =>
  scriptFor(sh`collect_node ${labRegistry.name}`, builds)
