/**
 * Applies a folder of 500 objects beside `kubectl apply --server-side`, for the first time and converged, and then one
 * of 5,000. Each run reads the files and has a namespace of its own on a real etcd and API server. kubectl's time
 * includes its start; ours includes the dry runs and the search for objects to prune, but not the start of Node.
 * No controller runs, so nothing is waited for. Medians of alternating rounds. Needs root and the mirror's programs.
 * npx tsx bench/manifests.ts [ROUNDS]
 */
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { stringify } from 'yaml'
import { readManifests } from '../kube/manifest/read/sources.ts'
import {
  configMap,
  deployment,
  namespace,
  objectOf,
  secret,
  service,
  withMetadata,
} from '../kube/manifest/testing/objects.ts'
import { appOf, Cluster, isolate } from '../test/e2e/manifests/cluster.ts'
import { equal, figure, proof, prove, say } from '../test/e2e/proof.ts'
import { median } from './results.ts'

await isolate()
const rounds = Number(process.argv[2] ?? 3)
const cluster = await Cluster.start({ controllers: false })
const { folder, kubeconfig, program } = cluster.controlPlane

/** One file for each microservice, with five objects. */
function writeFolder(size: number): string {
  const path = join(folder, `objects-${size}`)
  mkdirSync(path)
  for (let index = 0; index < size / 5; index++) {
    const name = `part${index}`
    const container = { envFrom: [{ configMapRef: { name } }, { secretRef: { name } }], ports: [{ containerPort: 80 }] }
    const web = deployment(name, { container, pod: { serviceAccountName: name } })
    const unawaited = withMetadata(web, { annotations: { 'andamio.dev/wait': 'false' } })
    const objects = [
      objectOf('v1', 'ServiceAccount', name),
      configMap(name),
      secret(name, { password: name }),
      service(name),
      unawaited,
    ]
    writeFileSync(
      join(path, `${name}.yaml`),
      objects.map(object => stringify(object, { aliasDuplicateObjects: false })).join('---\n'),
    )
  }
  return path
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now()
  await work()
  return (performance.now() - began) / 1000
}

const tools = {
  async andamio(path: string, name: string, changes: number) {
    const { objects } = await readManifests([path])
    equal((await cluster.up({ systems: [appOf('shop', objects, { namespace: name })] })).length, changes, 'changes')
  },
  kubectl: (path: string, name: string) =>
    promisify(execFile)(program('kubectl'), [
      `--kubeconfig=${kubeconfig}`,
      `--cache-dir=${folder}/cache`,
      'apply',
      '--server-side',
      '-n',
      name,
      '-f',
      path,
    ]),
}

const folders = { 500: writeFolder(500), 5000: writeFolder(5000) }
let runs = 0

async function measure(tool: keyof typeof tools, size: keyof typeof folders) {
  const name = `run${runs++}`
  await cluster.up({})
  await cluster.api.create(namespace(name))
  const first = await secondsOf(() => tools[tool](folders[size], name, size))
  const converged = await secondsOf(() => tools[tool](folders[size], name, 0))
  say(`${tool}, ${size} objects: first ${first.toFixed(2)} s, converged ${converged.toFixed(2)} s`)
  return { first, converged }
}

await proof(
  'manifests beside kubectl',
  () =>
    prove('all objects are applied once', async () => {
      const pairs = []
      for (let round = 0; round < rounds; round++)
        pairs.push({ theirs: await measure('kubectl', 500), ours: await measure('andamio', 500) })
      const large = await measure('andamio', 5000)
      for (const run of ['first', 'converged'] as const) {
        figure(
          `500 objects, ${run} run`,
          median(pairs.map(({ ours, theirs }) => ours[run] / theirs[run])),
          { atMost: 1 },
          "times kubectl's",
        )
        figure(
          `5,000 objects, ${run} run`,
          large[run] / median(pairs.map(({ ours }) => ours[run])),
          { atMost: 12 },
          'times that of 500',
        )
      }
    }),
  () => cluster.stop(),
)
