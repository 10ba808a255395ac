/**
 * Apps on a real lab: unchanged projects answer in a browser, the edit loop is timed beside the same work by hand, and
 * an app brings in the systems for its claims and its Ingress, which go with it again.
 * Needs root and kubectl; with `--projects`, chromium too.
 *
 * --projects FILE   YAML with `apps:` as in an inventory, and `pages: { NAMESPACE/SERVICE:PORT: expected text }`.
 *                   Screenshots are saved beside it.
 * --inventory FILE  a lab to use and keep, in place of a new one; with --state FOLDER, its state folder
 * --enter PROGRAM   runs `andamio` as another user, such as the laptop of ec2-laptop
 */

import assert from 'node:assert'
import { execFile, spawn } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { basename, dirname, join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { parseArgs, promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { median } from '../../bench/results.ts'
import type { Event } from '../../engine/report/events.ts'
import { registryAccess } from '../../kube/registry/identity.ts'
import { ByHand, filesOfSample, type Mark, sourceOf } from '../support/apps/by-hand.ts'
import { askShop, filesOfShop } from '../support/apps/shop.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { changedIds, type PlaybookResult, project, startCommand } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { until } from '../support/until.ts'

const option = { type: 'string' } as const
const { values: options } = parseArgs({
  options: { projects: option, inventory: option, state: option, enter: option },
})
const own = options.inventory ? undefined : useNewLab({ name: 'apps' })
const original = resolve(own?.inventory ?? options.inventory ?? '')
const stateFolder = own?.stateFolder ?? options.state ?? ''
const folder = dirname(original)
const inventory = join(folder, 'with-apps.yaml')
const projects: { apps?: object; pages?: Record<string, string> } = options.projects
  ? parse(await readFile(options.projects, 'utf8'))
  : {}

const env = Object.entries(own?.env ?? { XDG_STATE_HOME: resolve(stateFolder, '../..') }).map(pair => pair.join('='))
const andamio = options.enter
  ? [options.enter, 'andamio']
  : ['env', ...env, process.execPath, join(project, 'playbooks/lib/cli.mjs')]
const commandOf = (name: string, ...args: readonly string[]) => [...andamio, name, '--inventory', inventory, ...args]
const exec = async ([program = '', ...args]: readonly string[]) => (await promisify(execFile)(program, args)).stdout
const stops = new Set<() => unknown>()

function start(name: string, ...args: readonly string[]) {
  const running = startCommand(name, commandOf(name, '--json', ...args))
  const stop = () => {
    running.kill('SIGINT')
    return running.done
  }
  stops.add(stop)
  void running.done.then(() => stops.delete(stop))
  return { ...running, stop }
}

async function up(exit: number, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await start('up', '--yes', ...args).done
  expect(result.exit, `exit status of up ${args.join(' ')}`).toEqual(exit)
  return result
}

async function forward(...ports: readonly string[]): Promise<void> {
  const ready = await start('forward', ...ports).until(event => event.type === 'notice' && !!event.data?.forwards)
  assert(ready !== undefined, 'forward listens')
}

/** With a new connection each time, which the Service may give to a new pod. */
const ask = (port: number): Promise<string> =>
  new Promise<string>((answer, fail) => {
    const request = { host: '127.0.0.1', port, agent: false, signal: AbortSignal.timeout(2000) }
    get(request, response => answer(text(response))).on('error', fail)
  }).catch(() => '')

const ports = { loop: 31701, manual: 31702 }
const apiPort = 31700
const httpsPort = 31703

/** Writes the files of these apps, and an inventory with them and the projects. */
async function writeApps(apps: Readonly<Record<string, Readonly<Record<string, string>>>>): Promise<void> {
  for (const [name, files] of Object.entries(apps)) {
    await mkdir(join(folder, name), { recursive: true })
    for (const [file, content] of Object.entries(files)) await writeFile(join(folder, name, file), content)
  }
  const lab = parse(await readFile(original, 'utf8'))
  const entries = Object.fromEntries(Object.keys(apps).map(name => [name, `./${name}`]))
  await writeFile(inventory, stringify({ ...lab, apps: { ...entries, ...projects.apps } }))
}

/** `up`, which must change what `--check` predicts, and leave nothing for a second run. */
async function converge(...args: readonly string[]): Promise<PlaybookResult> {
  const plan = await start('up', '--check', ...args).done
  const result = await up(0, ...args)
  expect(changedIds(result), 'changes').toEqual(changedIds(plan))
  expect(changedIds(await up(0, ...args)), 'changes of a second up').toEqual([])
  return result
}

async function browse(pages: Readonly<Record<string, string>>, into: string): Promise<void> {
  const list = Object.entries(pages).map(([service, expected], index) => ({ service, expected, port: 31710 + index }))
  await forward(...list.map(({ port, service }) => `${port}:${service}`))
  for (const { service, expected, port } of list) {
    await until(`${service} answers`, 300, async () => (await ask(port)) !== '')
    const flags = [
      '--headless',
      '--no-sandbox',
      '--no-proxy-server',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ]
    const screenshot = `--screenshot=${join(into, `${service.replace(/\W/g, '-')}.png`)}`
    const page = await exec(['chromium', ...flags, screenshot, '--dump-dom', `http://127.0.0.1:${port}/`])
    assert(page.includes(expected), `${service} shows "${expected}": ${page.slice(0, 300)}`)
  }
  figure('projects that answer in a browser', list.length, { atLeast: 3 }, '')
}

const pairs = process.env.STRICT_FIGURES ? 7 : 2

type Deploy = (source: string, mark: Mark) => Promise<unknown>

/** Seconds from saving a changed line until a new pod answers with it. Prints when each step ended. */
async function timeEdit(app: keyof typeof ports, deploy: Deploy): Promise<number> {
  const message = `edit ${Date.now()}`
  const began = performance.now()
  const marks: string[] = []
  function mark(step: string): number {
    const seconds = (performance.now() - began) / 1000
    marks.push(`${step} ${seconds.toFixed(2)} s`)
    return seconds
  }
  await writeFile(join(folder, app, 'server.js'), sourceOf(message))
  const answered = until('the new pod answers', 300, async () => (await ask(ports[app])) === message)
  const [seconds] = await Promise.all([answered.then(() => mark('answers')), deploy(sourceOf(message), mark)])
  say(`  ${app}: ${marks.join(', ')}`)
  return seconds
}

/** The events that end the steps of a round of `--watch`. */
const stepsOfRound: Readonly<Record<string, (event: Event) => boolean>> = {
  read: event => event.type === 'run.start',
  built: event => event.type === 'play.start' && event.play === 'Push images',
  pushed: event => event.type === 'play.end' && event.play === 'Push images',
  applied: event => event.type === 'resource.end' && event.kind === 'manifest' && event.outcome === 'changed',
}

async function findRegistry(): Promise<string> {
  const hosts: Record<string, { groups: string[] }> = parse(await readFile(original, 'utf8')).hosts
  return Object.keys(hosts).find(name => hosts[name]?.groups.includes('registry')) ?? ''
}

describe('loop', () => {
  step('up installs the apps as predicted, and a second up changes nothing', async () => {
    await writeApps({ loop: filesOfSample('loop', ports.loop), manual: filesOfSample('manual', ports.manual) })
    await converge()
    await forward(`${ports.loop}`, `${ports.manual}`, `${apiPort}:6443`)
  })

  const { pages } = projects
  if (pages) step('the projects answer in a browser', () => browse(pages, dirname(options.projects ?? '')))

  let builder: string | undefined
  step('up --app changes only that app, and logs follows it to its new pod', async () => {
    const [program = '', ...args] = commandOf('logs', 'loop')
    const logs = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    stops.add(() => logs.kill('SIGINT'))
    let output = ''
    logs.stdout.on('data', chunk => {
      output += chunk
    })
    await until('the first line is printed', 300, () => output.includes('serving first'))
    await writeFile(join(folder, 'manual/server.js'), sourceOf('not deployed'))
    await timeEdit('loop', async () => {
      const result = await up(0, '--app', 'loop')
      // The name that its image has in the manifests now leads to the new build.
      expect(
        changedIds(result).filter(id => !/loop| built-names /.test(id)),
        'changes of others',
      ).toEqual([])
      ;[builder] = result.events.flatMap(
        event => (event.type === 'progress' && / on (\S+)$/.exec(event.task)?.[1]) || [],
      )
    })
    await until("the new pod's line is printed", 300, () => output.includes('serving edit'))
    logs.kill('SIGINT')
    await until('logs ends', 300, () => logs.exitCode === 130)
    expect(output.match(/^\[loop-\S+\] serving/gm)?.length, `lines of ${output}`).toBe(2)
  })

  let watch: ReturnType<typeof start>
  /** A round that an edit has cut short is followed by another. */
  async function round(exit = 0): Promise<void> {
    const end = await watch.until(event => event.type === 'run.end' && event.exit !== 130)
    expect(end?.type === 'run.end' && end.exit, 'exit status of the round').toEqual(exit)
  }

  step('an edit under --watch, beside build, push and rollout by hand', async () => {
    watch = start('up', '--app', 'loop', '--watch')
    await round()
    await exec(commandOf('kubeconfig'))
    const addresses = await exec(commandOf('ssh', await findRegistry(), '--', 'hostname', '-I'))
    const byHand = await ByHand.open({
      shell: builder ? commandOf('ssh', builder, '--', 'sudo', 'sh') : ['sh'],
      registry: addresses.split(' ')[0] ?? '',
      stateFolder,
      apiPort,
    })
    stops.add(() => byHand.close())
    const ratios: number[] = []
    for (let pair = 0; pair < pairs; pair++) {
      const ours = await timeEdit('loop', (_, mark) => {
        for (const [step, ends] of Object.entries(stepsOfRound)) void watch.until(ends).then(() => mark(step))
        return round()
      })
      ratios.push(ours / (await timeEdit('manual', (source, mark) => byHand.deploy(source, mark))))
    }
    figure(
      `time of an edit, as a ratio to that by hand (median of ${pairs} pairs)`,
      median(ratios),
      { atMost: 1 },
      'times that',
    )
  })

  step('--watch outlives a mistake, and ends at an interrupt', async () => {
    const dockerfile = join(folder, 'loop/Dockerfile')
    const right = await readFile(dockerfile)
    await Promise.all([round(64), writeFile(dockerfile, 'FORM x')])
    await Promise.all([round(), writeFile(dockerfile, right)])
    expect((await watch.stop()).exit, 'exit status').toBe(130)
  })
})

/** Paths of the files that the pod of the shop has written into its volumes. */
async function findWritten(): Promise<readonly string[]> {
  const lists = ['worker1', 'nfs'].map(async host => {
    const paths = await exec(commandOf('ssh', host, '--', 'sudo', 'find', '/srv', '/mnt', '-name', '*.written'))
    return paths.match(/\S+/g) ?? []
  })
  return [...new Set((await Promise.all(lists)).flat())]
}

const namesOf = (paths: readonly string[]) => paths.map(path => basename(path, '.written')).sort()

describe('platform', () => {
  step('claims and an Ingress bring in their systems', async () => {
    await writeApps({ shop: filesOfShop })
    expect((await up(64, '--app', 'shop')).end?.failure?.code, 'error of --app without the systems').toBe(
      'needs-left-out',
    )
    await converge()
    await forward(`${httpsPort}:worker1:443`)
    const { ca = '' } = (await registryAccess(stateFolder)) ?? {}
    await until('the Ingress answers', 300, async () => (await askShop(httpsPort, ca)) === 'shop')
    expect(namesOf(await findWritten()), 'volumes with data').toEqual(['data', 'kept', 'shared'])
  })

  step('--prune-data removes the app, its systems and all data but that of a Retain volume', async () => {
    const onStorage = (...words: readonly string[]) => exec(commandOf('ssh', 'nfs', '--', 'sudo', ...words))
    const readServerStart = () => onStorage('systemctl', 'show', '--property=InvocationID,ActiveState', 'nfs-server')
    // As at a boot, this makes the server require the mounts of its exports.
    await onStorage('systemctl', 'daemon-reload')
    const started = await readServerStart()
    await writeApps({})
    const { events } = await converge('--prune-data')
    expect(await readServerStart(), 'the NFS server has kept running').toBe(started)
    expect(await onStorage('cat', '/proc/mounts', '/var/lib/nfs/etab')).not.toContain('volumes/claims')
    const left = await findWritten()
    expect(namesOf(left), 'volumes with data').toEqual(['kept'])
    const path = dirname(left[0] ?? '')
    assert(
      events.some(event => event.type === 'notice' && event.text.endsWith(`:${path}`)),
      `${path} is printed`,
    )
    const kinds = 'namespaces,persistentvolumes,storageclasses,ingressclasses,clusterroles,pods,pvc,ingresses'
    const list = () => exec(commandOf('kubectl', 'get', kinds, '--all-namespaces', '--output=name'))
    const ours = /\/(shop|data|shared|kept|pvc-|volumes|ingress|traefik|local|nfs)/
    await until('the last pods are collected, and no other object is left', 300, async () => !ours.test(await list()))
  })
})

beforeAll(() => own?.succeed('up', '--yes', '--prune-data'), firstUp)
afterAll(async () => {
  for (const stop of stops) await stop()
})
