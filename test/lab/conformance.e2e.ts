/**
 * Upstream's conformance suite, on a local lab with no route out of the machine. Needs root and the mirror; takes over
 * an hour, in parts whose results add up. test/support/conformance/README.md explains the options.
 * npm run e2e -- conformance [--results FOLDER] [--minutes N] [--inventory NAME] [--only REGEX] [--retry] [--procs N]
 */

import assert from 'node:assert'
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { afterAll, expect } from 'vitest'
import { parse } from 'yaml'
import type { Emit } from '../../engine/report/events.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { kubernetesPrograms } from '../../mirror/go-modules.ts'
import { registryProgram } from '../../mirror/image-programs.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { conformanceSteps, images } from '../support/conformance/images.ts'
import { assertIsolated, isolate } from '../support/conformance/isolation.ts'
import { type Lab, readLab, serveImages } from '../support/conformance/lab.ts'
import { cleanupSeconds, type PartOptions, runPart, sampleOf } from '../support/conformance/parts.ts'
import { type Results, readAttempts, summarize } from '../support/conformance/results.ts'
import { readTestNames, suite } from '../support/conformance/suite.ts'
import { smallHosts, TestLab } from '../support/lab.ts'
import { figure, say } from '../support/log.ts'
import { runPlaybook } from '../support/run-playbook.ts'
import { scratchState } from '../support/scratch-lab.ts'
import { step } from '../support/step.ts'

const { values } = parseArgs({
  options: {
    results: { type: 'string' },
    minutes: { type: 'string', default: 'Infinity' },
    inventory: { type: 'string' },
    only: { type: 'string', default: '' },
    retry: { type: 'boolean', default: false },
    procs: { type: 'string', default: '4' },
  },
})
const [minutes, procs, only] = [Number(values.minutes), Number(values.procs), new RegExp(values.only)]
assert(minutes === 0 || minutes >= 2, '--minutes is 0, or at least 2')
assert(Number.isInteger(procs) && procs > 0, '--procs is a positive integer')

const partSeconds = 30 * 60
/** A shorter part would spend most of its time starting and cleaning up. */
const leastPartSeconds = cleanupSeconds + 30

const resultsFolder = resolve(values.results ?? (await mkdtemp(join(tmpdir(), 'andamio-conformance-results-'))))
await mkdir(resultsFolder, { recursive: true })
const scratch = await mkdtemp(join(tmpdir(), 'andamio-conformance-'))
const kubeconfig = join(scratch, 'kubeconfig')
let ownLab: TestLab | undefined
let stopRegistry = async () => {}

async function build(): Promise<void> {
  const emit: Emit = event => {
    if (event.type === 'progress') say(`${event.task}: ${event.detail ?? event.ended ?? ''}`)
    if (event.type === 'notice') say(event.text)
  }
  const options = { cacheFolder: cacheFolder(), emit, signal: new AbortController().signal }
  await buildMirror(options, [kubernetesPrograms, ...conformanceSteps])
}

/** The lab of `--inventory`, which must be up; otherwise a new one with the two workers that the suite requires. */
async function openLab(): Promise<Lab> {
  if (values.inventory !== undefined) {
    const { exit } = await runPlaybook('kubeconfig', ['--inventory', values.inventory, '--out', kubeconfig])
    expect(exit, 'exit status of kubeconfig').toBe(0)
    const name = parse(await readFile(kubeconfig, 'utf8'))['current-context']
    return readLab(name, scratchState(name))
  }
  const hosts = { ...smallHosts, worker2: smallHosts.worker1 }
  // The garbage collector's tests fill half of the nodes' capacity, which is 100 pods by default.
  const vars = { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, kubelet: { config: { maxPods: 40 } } }
  ownLab = new TestLab({ name: 'conformance', inventory: { hosts, vars } })
  expect((await ownLab.up()).exit, 'exit status of up').toBe(0)
  expect((await ownLab.start('kubeconfig', '--out', kubeconfig).done).exit, 'exit status of kubeconfig').toBe(0)
  return readLab(ownLab.name, ownLab.stateFolder)
}

/** Runs the sample first, then all others, until each has a verdict or the time is over. */
async function runParts(names: readonly string[], sample: readonly string[], options: PartOptions): Promise<void> {
  const end = Date.now() + minutes * 60_000
  let left = names
  for (let number = 1; left.length > 0; number++) {
    const seconds = Math.min(partSeconds, Math.floor((end - Date.now()) / 1000))
    if (seconds < leastPartSeconds || options.signal.aborted) return
    const sampled = number === 1 ? left.filter(name => sample.includes(name)) : []
    const part = sampled.length > 0 ? sampled : left
    say(`part ${number}: ${part.length} tests, for at most ${seconds} s`)
    await assertIsolated(options.lab, options.lab.hosts)
    const attempts = await runPart(part, seconds, options)
    const setup = attempts.find(({ name }) => !part.includes(name))
    assert(setup === undefined, `the suite's setup works, but ${setup?.name} failed: ${setup?.message}`)
    const { passed, failed, notRun } = summarize(part, attempts)
    say(`${passed.length} passed, ${failed.length} failed, ${notRun.length} left`)
    for (const { name } of failed) say(`  failed: ${name}`)
    const isShort = seconds < partSeconds || options.signal.aborted
    assert(isShort ? attempts.length > 0 : notRun.length < part.length, 'the part made progress')
    left = left.filter(name => !part.includes(name) || notRun.includes(name))
  }
}

function printResults(total: number, { passed, passedOnRetry, failed, cutOff }: Results): void {
  for (const { name, message } of failed)
    say(`failed: ${name}\n${message.trim().replace(/^/gm, '    ').slice(0, 1000)}`)
  for (const name of passedOnRetry) say(`passed only on a retry: ${name}`)
  for (const name of cutOff) say(`cut off by the end of a part: ${name}`)
  say(`To continue: npm run e2e -- conformance --results ${resultsFolder}`)
  figure(`tests that ran, of ${total}`, passed.length + failed.length, { atLeast: total }, '')
  figure('tests that passed', passed.length, { atLeast: total }, '')
}

async function runSuite(names: readonly string[], suiteFolder: string): Promise<void> {
  const sample = sampleOf(names)
  const { notRun, failed } = summarize(names, await readAttempts(resultsFolder))
  const wanted = [...notRun, ...(values.retry ? failed.map(({ name }) => name) : [])].filter(name => only.test(name))
  if (wanted.length === 0 || minutes === 0) return
  const lab = await openLab()
  await isolate(lab)
  // A search domain of this machine now gives SERVFAIL, at which the DNS tests' dig would give up.
  await Promise.all([...lab.hosts.values()].map(shell => shell("sudo -n sed -i '/^search /d' /etc/resolv.conf")))
  await assertIsolated(lab, lab.hosts)
  const program = join(await folderOf(cacheFolder(), registryProgram), 'docker-registry')
  stopRegistry = await serveImages(lab, { program, store: await folderOf(cacheFolder(), images), scratch })
  const kubectlFolder = await folderOf(cacheFolder(), kubernetesPrograms)
  const interruption = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => interruption.abort())
  const folders = { suiteFolder, kubectlFolder, resultsFolder, scratch }
  await runParts(wanted, sample, { ...folders, lab, kubeconfig, procs, signal: interruption.signal })
}

say(`results: ${resultsFolder}`)
step('the suite and its images are built', build, Infinity)

// Each part has its own time limit.
step(
  'every test of the suite passes',
  async () => {
    const suiteFolder = await folderOf(cacheFolder(), suite)
    const names = await readTestNames(suiteFolder)
    assert(
      names.some(name => only.test(name)),
      `a test matches ${only}`,
    )
    try {
      await runSuite(names, suiteFolder)
    } finally {
      printResults(names.length, summarize(names, await readAttempts(resultsFolder)))
    }
  },
  Infinity,
)

afterAll(async () => {
  try {
    await stopRegistry()
  } finally {
    await rm(scratch, { recursive: true, force: true })
    await ownLab?.end()
  }
})
