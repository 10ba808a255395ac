/**
 * Compares andamio with `kubectl apply --server-side` on 500 objects (first and converged run), then times andamio on
 * 5,000. Writes the results to bench/results, and with their method to docs/performance.md. Needs root and the mirror's
 * programs.
 * node bench/manifests.ts [ROUNDS]
 */

import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { readManifests } from '../kube/manifest/read/sources.ts'
import { namespace } from '../kube/manifest/testing/objects.ts'
import { isolate } from '../test/support/isolate.ts'
import { figure, say } from '../test/support/log.ts'
import { appOf, Cluster } from '../test/support/manifests/cluster.ts'
import { processCpuSeconds, systemCpuSeconds } from './cpu-time.ts'
import { writeApp } from './manifests/app.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, type Sample, type ScenarioResult, saveResults } from './results.ts'

await isolate()
const rounds = Number(process.argv[2] ?? 3)
const cluster = await Cluster.start({ controllers: false })
const { folder, kubeconfig, program } = cluster.controlPlane

/** CPU time of this process and all others in its PID namespace. */
function ownCpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6 + processCpuSeconds(new Set(readdirSync('/proc').map(Number).filter(Boolean)))
}

async function sample(work: () => Promise<unknown>): Promise<Sample> {
  const [began, own, all] = [performance.now(), ownCpuSeconds(), systemCpuSeconds()]
  await work()
  const seconds = (performance.now() - began) / 1000
  const cpuSeconds = ownCpuSeconds() - own
  return { seconds, cpuSeconds, othersCpuSeconds: Math.max(0, systemCpuSeconds() - all - cpuSeconds) }
}

const tools = {
  async andamio(path: string, name: string, changes: number) {
    const { objects } = await readManifests([path])
    expect((await cluster.up({ systems: [appOf('shop', objects, { namespace: name })] })).length, 'changes').toEqual(
      changes,
    )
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

const folders = { 500: writeApp(folder, 500), 5000: writeApp(folder, 5000) }
let runs = 0

type Runs = Readonly<Record<'first' | 'converged', Sample>>

async function measure(tool: keyof typeof tools, size: keyof typeof folders): Promise<Runs> {
  const name = `run${runs++}`
  await cluster.up({})
  await cluster.api.create(namespace(name))
  const first = await sample(() => tools[tool](folders[size], name, size))
  const converged = await sample(() => tools[tool](folders[size], name, 0))
  const show = ({ seconds, cpuSeconds = 0 }: Sample) => `${seconds.toFixed(2)} s (CPU ${cpuSeconds.toFixed(2)} s)`
  say(`${tool}, ${size} objects: first ${show(first)}, converged ${show(converged)}`)
  return { first, converged }
}

async function compare(): Promise<void> {
  const all: Record<'kubectl' | 'andamio' | 'andamio-5000', Runs[]> = { kubectl: [], andamio: [], 'andamio-5000': [] }
  for (let round = 0; round < rounds; round++) {
    all.kubectl.push(await measure('kubectl', 500))
    all.andamio.push(await measure('andamio', 500))
  }
  all['andamio-5000'].push(await measure('andamio', 5000))
  const cells = (['first', 'converged'] as const).map((run): ScenarioResult => {
    const samples = Object.fromEntries(Object.entries(all).map(([name, runs]) => [name, runs.map(each => each[run])]))
    const ratio = (one: keyof typeof all, other: keyof typeof all) =>
      medianSeconds(samples[one]) / medianSeconds(samples[other])
    figure(`500 objects, ${run} run`, ratio('andamio', 'kubectl'), { atMost: 1 }, "times kubectl's")
    figure(`5,000 objects, ${run} run`, ratio('andamio-5000', 'andamio'), { atMost: 12 }, 'times that of 500')
    return { cell: `manifests-${run}`, title: `Manifests, ${run} run`, commit: currentCommit(), samples }
  })
  await saveResults({ cells })
  await writePerformancePage()
}

await compare().finally(() => cluster.stop())
