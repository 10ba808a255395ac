import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { AndamioError } from '../../../engine/errors.ts'
import { noOtherTargets } from '../../../engine/play/testing/reach.ts'
import { convergeList } from '../../../engine/resource/converge.ts'
import { Late } from '../../../engine/resource/late.ts'
import type { Reach } from '../../../engine/resource/probe.ts'
import { probeResources } from '../../../engine/resource/probe-runner.ts'
import { type AnyResource, present } from '../../../engine/resource/resource.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import type { ObjectRef } from '../../../kube/api/objects.ts'
import { Catalog } from '../../../kube/manifest/catalog.ts'
import { readFolder } from '../../../kube/manifest/folders.ts'
import { manifestResources } from '../../../kube/manifest/pipeline.ts'
import { manifestsPruned } from '../../../kube/manifest/prune.ts'
import { kubernetesPrograms } from '../../../mirror/go-modules.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { type ControlPlane, startControlPlane } from '../real-control-plane.ts'

export const root = mkdtempSync(join(tmpdir(), 'andamio-manifests-'))
export const waits: string[] = []
export let controlPlane: ControlPlane
export let session: Awaited<ReturnType<typeof open>>
let address: string | undefined

/** Runs a program with the Kubernetes programs in its PATH, as on a control plane. */
export async function runKubernetes(program: string, args: readonly string[]): Promise<string> {
  const path = `${await folderOf(cacheFolder(), kubernetesPrograms)}:${process.env.PATH}`
  return (await promisify(execFile)(program, args, { env: { ...process.env, PATH: path } })).stdout
}

const reach = (adminConf: () => string): Reach => ({
  lab: 'lab',
  stateFolder: root,
  hostsOf: () => ['cp'],
  addressOf: () => '127.0.0.1',
  readOn: async (_, script) =>
    present(script.includes('admin.conf') ? adminConf() : await runKubernetes('sh', ['-c', script])),
  ...noOtherTargets,
  consent: async () => undefined,
  waiting: (_, what, __, detail) => waits.push(`${what}: ${detail}`),
})

export async function open(adminConf: () => string) {
  const answer = await cluster.open(reach(adminConf))
  assert(answer.is === 'present', 'the cluster is present')
  return { ...answer.state, writer: answer.state.writerFor(cluster.name) }
}

export function write(name: string, ...objects: readonly object[]): void {
  mkdirSync(join(root, 'app'), { recursive: true })
  writeFileSync(join(root, 'app', name), objects.map(object => JSON.stringify(object, null, 2)).join('\n---\n'))
}

const data = { address: new Late('address of nfs', () => address) }
export const list = (keepData = true): readonly AnyResource[] => {
  const catalog = new Catalog('lab', [readFolder('app', data, join(root, 'app'))])
  return [
    ...manifestResources(catalog, { readySeconds: 4 }),
    manifestsPruned(catalog, { includes: () => true, data: !keepData }),
  ]
}

/** Converges as a play does, and returns `kind id: attribute` of every change. */
export async function play(resources: readonly AnyResource[], check = false): Promise<readonly string[]> {
  const seen: string[] = []
  await convergeList(
    resources,
    {
      check,
      ask: some => probeResources(some, { session: async () => present(session) }),
      writerFor: async () => session.writer,
      changed: new Set(),
    },
    {
      onStart: () => undefined,
      onEnd: ({ kind, id }, { changes }) => seen.push(...changes.map(change => `${kind} ${id}: ${change.attribute}`)),
    },
  )
  return seen
}

export async function refusal(of: Promise<unknown>): Promise<AndamioError> {
  try {
    await of
  } catch (error) {
    if (error instanceof AndamioError) return error
    throw error
  }
  throw new Error('the change was not refused')
}

/** Sets a status, in place of the missing controllers. */
export async function setStatus(ref: ObjectRef, status: object): Promise<void> {
  const { generation } = (await session.reader.get(ref))?.metadata ?? {}
  await session.writer.patch(ref, { status: { observedGeneration: generation ?? 1, ...status } }, 'status')
}

/** Sets the address that a later step of `up` would provide. */
export function setAddress(known: string): void {
  address = known
}

export const namespaceRef: ObjectRef = { apiVersion: 'v1', kind: 'Namespace', name: 'app' }

/** Starts an empty cluster, in place of any earlier one. */
export async function begin(apiFlags: readonly string[] = []): Promise<void> {
  await stop()
  controlPlane = await startControlPlane('lab', ['--disable-admission-plugins=ServiceAccount', ...apiFlags])
  session = await open(() => controlPlane.adminConf)
  await session.writer.until('the API', 300, async () => (await session.reader.readiness()).ready || 'it is starting')
}

async function stop(): Promise<void> {
  await session?.close()
  await controlPlane?.stop()
}

export const end = (): Promise<void> => stop().then(() => rmSync(root, { recursive: true }))
