/**
 * Times the way from saving a file to the new response, under `up --watch` and under Tilt. The tools take turns on one
 * lab, with the same apps, buildah and registry. Needs root, Go, Tilt on the PATH (conda-forge has it), and an idle machine.
 *
 *   node bench/edit.ts             builds a lab, and removes it
 *   node bench/edit.ts FOLDER      adds a node and the apps to the small lab that a test has kept there, and leaves it
 */
import assert from 'node:assert'
import { readFileSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { writeFiles } from '../engine/testing/files.ts'
import { runTool } from '../kube/images/tool.ts'
import { labRegistry } from '../kube/registry/identity.ts'
import {
  addressOf,
  ask,
  fileServer,
  manifestsOf,
  pythonDockerfile,
  type Watcher,
  watchApp,
} from '../test/support/apps/watch.ts'
import { smallHosts, TestLab } from '../test/support/lab.ts'
import { figure, say } from '../test/support/log.ts'
import { until } from '../test/support/until.ts'
import { processCpuSeconds } from './cpu-time.ts'
import { startTilt } from './edit/tilt.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, medianSeconds, minRounds, type Sample, saveResults } from './results.ts'

const tools = ['andamio', 'tilt'] as const
type Tool = (typeof tools)[number]

const [kept] = process.argv.slice(2)
const lab = new TestLab({ name: 'bench', folder: kept && resolve(kept) })
const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-'))
const commit = currentCommit()
const limit = { timeoutSeconds: 300 }

const firstMessage = 'MESSAGE-00000000'
const goSource = fileURLToPath(new URL('./edit/server.go', import.meta.url))
await runTool('go', ['build', '-o', join(folder, 'server'), goSource], { ...limit, env: { CGO_ENABLED: '0' } })
const binary = readFileSync(join(folder, 'server'), 'latin1')

const python = { Dockerfile: pythonDockerfile, 'server.py': fileServer(firstMessage), 'public/page': firstMessage }
const compiled = {
  Dockerfile: 'FROM scratch\nCOPY --chmod=755 server /\nCMD ["/server"]\n',
  server: Buffer.from(binary, 'latin1'),
  'public/page': '',
}
const apps = {
  one: { files: python, nodes: ['worker1'], port: 30150 },
  three: { files: python, nodes: ['cp', 'worker1', 'worker2'], port: 30152 },
  compiled: { files: compiled, nodes: ['worker2'], port: 30154 },
}
type App = keyof typeof apps

const staticFile = { file: 'public/page', path: '/page', rounds: 20, contentOf: (message: string) => message }
const rebuild = { path: '/', rounds: minRounds }
const scenarios = [
  { ...staticFile, cell: 'static', app: 'one', title: 'A file of `sync`' },
  { ...staticFile, cell: 'replicas', app: 'three', title: 'The same, three replicas on three nodes' },
  {
    ...rebuild,
    cell: 'python',
    app: 'one',
    title: 'A Python program, rebuilt',
    file: 'server.py',
    contentOf: fileServer,
  },
  {
    ...rebuild,
    cell: 'compiled',
    app: 'compiled',
    title: 'A Go program, rebuilt, without the compiler',
    file: 'server',
    contentOf: (message: string) => Buffer.from(binary.replace(firstMessage, message), 'latin1'),
  },
] as const
type Scenario = (typeof scenarios)[number]

const names = Object.keys(apps) as App[]
const portOf = (app: App, tool: Tool): number => apps[app].port + tools.indexOf(tool)
const folderOf = (app: App, tool: Tool): string => join(folder, tool, `${tool}-${app}`)

/** Returns when all replicas send this response. */
async function awaitResponse(app: App, tool: Tool, path: string, message: string, everyMs: number): Promise<void> {
  const signal = AbortSignal.timeout(90_000)
  const replicas = apps[app].nodes.map(async node => {
    while ((await ask(addresses.get(node) ?? '', portOf(app, tool), path)) !== message) {
      assert(!signal.aborted, `${tool} serves ${message} on ${node}`)
      await sleep(everyMs)
    }
  })
  await Promise.all(replicas)
}

const addresses = new Map<string, string>()
const watchers = new Map<Tool, Watcher>()
let edits = 0

/** The rest of a rebuild is the time that Kubernetes and the program take. */
async function reportApply(tool: Tool, began: number): Promise<void> {
  const output = () => watchers.get(tool)?.output() ?? ''
  const start = output().length
  await until(`${tool} applies`, 60, () => /updated Deployment|Objects applied/.test(output().slice(start)))
  say(`${tool} has applied the Deployment after ${((performance.now() - began) / 1000).toFixed(2)} s`)
}

/** Afterwards it waits until the tool has done all that an edit causes, so that the next one has an idle lab. */
async function timeEdit({ app, file, path, contentOf }: Scenario, tool: Tool): Promise<Sample> {
  const isSynced = file === staticFile.file
  const message = `MESSAGE-${String(++edits).padStart(8, '0')}`
  const content = contentOf(message)
  const began = performance.now()
  writeFileSync(join(folderOf(app, tool), file), content)
  await Promise.all([awaitResponse(app, tool, path, message, isSynced ? 10 : 50), isSynced || reportApply(tool, began)])
  const seconds = (performance.now() - began) / 1000
  if (tool === 'andamio') await watchers.get(tool)?.prints(isSynced ? /Synced[^$]*works\./ : /Watching for changes/)
  await sleep(isSynced ? 300 : 3000)
  return { seconds }
}

async function deploy(): Promise<void> {
  for (const app of names)
    for (const tool of tools) {
      const name = `${tool}-${app}`
      const manifests = manifestsOf(
        name,
        tool === 'tilt' ? `${labRegistry.name}/${name}` : name,
        portOf(app, tool),
        apps[app].nodes,
      )
      writeFiles(folderOf(app, tool), { ...apps[app].files, 'k8s/app.yaml': manifests })
    }
  const entryOf = (path: string) => ({ folder: path, sync: join(path, 'public') })
  await lab.extend({
    hosts: { worker2: smallHosts.worker1 },
    apps: Object.fromEntries(names.map(app => [app, entryOf(folderOf(app, 'andamio'))])),
  })
  await lab.succeed('up', '--yes')
  for (const node of apps.three.nodes) addresses.set(node, await addressOf(lab, node))
  const base = (await lab.kubectl('get deployment/andamio-one -o jsonpath={..image}')).trim()
  watchers.set(
    'tilt',
    await startTilt(lab, { folder: join(folder, 'tilt'), apps: names.map(app => `tilt-${app}`), base }),
  )
  for (const app of names) await awaitResponse(app, 'tilt', '/', firstMessage, 500)
}

async function measure(scenario: Scenario): Promise<void> {
  const { cell, app, title, rounds } = scenario
  const watcher = watchApp(lab, app)
  watchers.set('andamio', watcher)
  await watcher.prints(/Watching for changes/)
  const samples: Record<Tool, Sample[]> = { andamio: [], tilt: [] }
  for (let round = 0; round < rounds; round++)
    for (const tool of tools) samples[tool].push(await timeEdit(scenario, tool))
  for (const tool of tools) say(`${tool}: ${samples[tool].map(({ seconds }) => seconds.toFixed(2)).join(' ')}`)
  figure(title, medianSeconds(samples.andamio) / medianSeconds(samples.tilt), { atMost: 0.5 }, "times Tilt's time")
  await saveResults({ cells: [{ cell: `edit-${cell}`, title, commit, samples }] })
  if (cell === 'replicas') await measureIdle(watcher)
  // An interrupt would build the image, which the next watch of this app does anyway.
  await watcher.stop('SIGKILL')
}

async function measureIdle({ pid }: Watcher): Promise<void> {
  const [seconds, before] = [60, processCpuSeconds(new Set([pid]))]
  await sleep(seconds * 1000)
  figure(
    'following idle pods',
    (100 * (processCpuSeconds(new Set([pid])) - before)) / seconds,
    { atMost: 0.5 },
    '% of a CPU',
  )
}

try {
  const version = (await runTool('tilt', ['version'], limit)).replace(/^v|,[\s\S]*/g, '')
  await saveResults({ versions: { tilt: version } })
  await deploy()
  for (const scenario of scenarios) await measure(scenario)
  await writePerformancePage()
} catch (error) {
  for (const watcher of watchers.values()) say(watcher.output().slice(-5000))
  throw error
} finally {
  for (const watcher of watchers.values()) await watcher.stop('SIGKILL')
  await lab.end()
  await rm(folder, { recursive: true })
}
