/**
 * Twenty mistakes from public reports end in `Failed`, and twenty apps that work never do. Each set is deployed by one
 * `up`. One app builds the image, so the others have no Dockerfile that a plan could read.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect } from 'vitest'
import type { Failure } from '../../engine/report/events.ts'
import { styleOf } from '../../engine/report/layout.ts'
import { failureBlock } from '../../engine/report/run-summary.ts'
import { write } from '../../engine/testing/files.ts'
import { textOf } from '../../kube/manifest/testing/objects.ts'
import { smallHosts } from '../support/lab.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { changedIds, failures, type PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { mistakes } from '../support/trials/mistakes.ts'
import { image, type TrialApp } from '../support/trials/parts.ts'
import { database, plain, working } from '../support/trials/working.ts'

const lab = useNewLab({ name: 'trials', inventory: { hosts: { ...smallHosts, worker2: smallHosts.worker1 } } })

type Apps = Readonly<Record<string, TrialApp>>

/** Has the reference of the built image, also while a kept lab is stopped. */
const referenceFile = join(lab.folder, 'image')

/** The app `plain` builds the image, and stays beside all others. */
async function writeApps(apps: Apps, readySeconds = 600): Promise<void> {
  const reference = existsSync(referenceFile) ? readFileSync(referenceFile, 'utf8') : image
  const entries = Object.entries({ plain, ...apps }).map(([name, { objects, images, test }]) => {
    const manifests = join(lab.folder, 'apps', name, 'all.yaml')
    write(manifests, images ? textOf(objects) : textOf(objects).replaceAll(`"${image}"`, `"${reference}"`))
    return [name, { manifests, namespace: name, images, test }]
  })
  await lab.extend({ apps: Object.fromEntries(entries), vars: { manifests: { readySeconds } } })
}

const read = async (namespace: string, objects: string, path: string): Promise<string> =>
  (await lab.kubectl(`-n ${namespace} get ${objects} -o 'jsonpath=${path}'`)).trim()

const countRestarts = async (app: string, pods: string) => Number(await read(app, pods, '{..restartCount}'))

async function run(command: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await lab.run(command, ...args)
  say(`${[command, ...args].join(' ')}: exit ${result.exit} after ${Math.round(result.seconds)} s`)
  return result
}

/** The apps whose last verdict in this run is `state`. */
function listApps({ events }: PlaybookResult, state: 'works' | 'fails'): readonly string[] {
  const verdicts = events.flatMap(event => (event.type === 'notice' && event.data?.verdict) || [])
  const states = new Map((verdicts as { app: string; state: string }[]).map(({ app, state }) => [app, state]))
  return [...states.keys()].filter(app => states.get(app) === state)
}

const oneLine = (lines: readonly string[]): string => lines.join(' ').replace(/\s+/g, ' ')
const lastLines = ({ stderr }: PlaybookResult): string => oneLine(stderr.trimEnd().split('\n').slice(-15))

/** The lines of an app's failures that would be among the last 15 of a run without other apps. Three more follow them. */
function endingOf({ events }: PlaybookResult, app: string): readonly string[] {
  const isOwn = ({ place, message }: Failure) => place?.includes(`apps/${app}/`) || message.includes(`app ${app} `)
  const display = { style: styleOf(process.stderr, false), columns: () => 120 }
  return events
    .flatMap(event => ('failure' in event && event.failure) || [])
    .filter(isOwn)
    .flatMap(failure => failureBlock({ where: '', failure }, display))
    .slice(-12)
}

step(
  'a lab builds the image',
  async () => {
    await writeApps({})
    await lab.succeed('up', '--yes')
    write(referenceFile, await read('plain', 'deployment/web', '{..containers[0].image}'))
  },
  firstUp,
)

describe('mistakes', () => {
  const names = Object.keys(mistakes)

  step('with a test, each fails with its cause', async () => {
    await writeApps(mistakes, 240)
    const up = await run('up', '--yes')
    const failed = names.filter(app => listApps(up, 'fails').includes(app))
    const explained = Object.entries(mistakes).filter(([app, { source, cause, named }]) => {
      const ending = endingOf(up, app)
      const isNamed = named.test(oneLine(ending))
      say([`${app} (${source}), ${isNamed ? 'named' : 'NOT NAMED'}: ${cause}`, ...ending].join('\n'))
      return isNamed
    })
    say(`awaited until the limit: ${failures(up).filter(code => code === 'wait-timeout').length}`)
    expect([up.exit, listApps(up, 'works')]).toEqual([70, ['plain']])
    figure('mistakes that end in Failed', failed.length, { atLeast: names.length }, '')
    figure('endings that name the cause', explained.length, { atLeast: 17 }, '')
  })
})

describe('mistakes without a test', () => {
  step('each fails, or ends with what was not tried', async () => {
    const untested = Object.entries(mistakes).map(([app, { objects }]) => [app, { objects }] as const)
    await writeApps(Object.fromEntries(untested), 40)
    const failed = listApps(await run('up', '--yes'), 'fails')
    const honest = [...failed]
    for (const app of Object.keys(mistakes).filter(app => !failed.includes(app)))
      if (/not tried whether/.test(lastLines(await run('up', '--yes', '--app', app)))) honest.push(app)
    say(`without a test, these fail: ${failed.join(', ')}`)
    figure('mistakes that fail, or end with what was not tried', honest.length, { atLeast: untested.length }, '')
  })
})

describe('working apps', () => {
  const names = Object.keys(working)
  const archive = join(lab.folder, 'backup.age')

  const writeWorking = () => writeApps(working, 300)
  beforeEach(writeWorking)

  async function expectAllToWork(title: string, command: string, ...args: readonly string[]): Promise<PlaybookResult> {
    const result = await run(command, ...args)
    const waits = result.events.filter(event => event.type === 'wait')
    const exhausted = waits.filter(({ seconds, limitSeconds }) => limitSeconds > 60 && seconds > 0.9 * limitSeconds)
    figure(`${title}: apps that work`, listApps(result, 'works').length, { atLeast: names.length }, '')
    expect.soft([result.exit, exhausted], title).toEqual([0, []])
    return result
  }

  step('up, while the database is under load', async () => {
    await writeApps({ database })
    await lab.succeed('up', '--yes')
    await writeWorking()
    await expectAllToWork('up', 'up', '--yes')

    const node = await read('database', 'pod/db-0', '{.spec.nodeName}')
    const metrics = await lab.kubectl(`get --raw /api/v1/nodes/${node}/proxy/metrics/probes`)
    const buckets = metrics.matchAll(
      /^prober_probe_duration_seconds_bucket.*"db-0".*"Liveness".*le="(1|5|\+Inf)"} (\d+)/gm,
    )
    say(
      `passed liveness probes of the database, by seconds: ${[...buckets].map(([, le, count]) => `${count} within ${le}`).join(', ')}`,
    )
    expect(await lab.kubectl('-n database logs job/load')).toMatch(/^tps = /m)
    expect(await countRestarts('database', 'pod/db-0')).toBe(0)
  })

  step('a program that hangs is restarted, and a second up and drift see no change', async () => {
    const address = await read('hangs', 'service/web', '{.spec.clusterIP}')
    const request = `exec 3<>/dev/tcp/${address}/8080; printf "POST /hang HTTP/1.0\\r\\nHost: web\\r\\n\\r\\n" >&3; cat <&3`
    const before = await countRestarts('hangs', 'pods')
    expect(await lab.on('worker1', `bash -c '${request}'`)).toContain('the last answer')
    await lab.succeed('backup', '--out', archive)
    await expect.poll(() => countRestarts('hangs', 'pods'), { timeout: 120_000, interval: 3000 }).toBe(before + 1)
    expect(changedIds(await expectAllToWork('a second up', 'up'))).toEqual([])
    expect((await run('drift')).exit, 'drift').toBe(0)
  })

  step('stop and up', async () => {
    expect((await run('stop', '--yes')).exit, 'stop').toBe(0)
    await expectAllToWork('up after stop', 'up', '--yes')
  })

  step('restore', () => expectAllToWork('restore', 'restore', archive, '--yes'))
})
