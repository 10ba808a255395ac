import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { playRoles } from '../../engine/play/plays/play-roles.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { absent, present } from '../../engine/resource/resource.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { buildEnvironmentFact } from '../../kube/images/build.ts'
import { readBuildLog, recordBuild } from '../../kube/registry/builds.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import { type BuildInLab, builderFact } from './builder.ts'
import { images } from './role.ts'

const failed = (message: string) => new AndamioError({ code: 'image-build-failed', message })

/** Plays the role for an app with the images a, b and c, which `build` builds on a host. Returns what happened. */
async function play(build: (name: string) => void, signal = new AbortController().signal): Promise<readonly string[]> {
  const folder = writeFolder({ Dockerfile: 'FROM scratch' })
  const builds = Object.fromEntries(
    ['a', 'b', 'c'].map(name => [name, { name, folder, dockerfile: join(folder, 'Dockerfile') }]),
  )
  const [log, pushed] = [[] as string[], new Set<string>()]
  const buildInLab: BuildInLab = async ({ name }) => {
    log.push(`start ${name}`)
    await nextTurn()
    log.push(`end ${name}`)
    build(name)
    pushed.add(name)
    return true
  }
  const run = createRun({
    lab: { ...labOf([]), vars: { images: { names: [] } } },
    signal,
    known: {
      [systemsFact]: [{ name: 'shop', summary: '', vars: {}, use: () => ({ builds }) }],
      [builderFact]: buildInLab,
      [buildEnvironmentFact]: { signal },
    },
    emit: event => event.type === 'resource.end' && log.push(event.failure?.message ?? `${event.outcome} ${event.id}`),
  })
  const reader = { digestOf: async (name: string) => (pushed.has(name) ? present('sha256:0') : absent) }
  run.hosts.api = async () => present({ reader, writerFor: () => ({}) } as never)
  await playRoles(run, 'push', 'registry', false, [images])
  return log
}

test("a failed build does not hide another's error, and a host builds one image at a time", async () => {
  const log = await play(name => {
    if (name !== 'b') throw failed(`${name} is broken`)
  })
  expect(log).toEqual([
    ...['start a', 'end a', 'start b', 'end b', 'start c', 'end c'],
    ...['changed registry.lab.internal/b', 'c is broken', 'a is broken'],
  ])
})

test('an interrupt starts no further build, and reports none as failed', async () => {
  const interrupt = new AbortController()
  const log = await play(name => {
    if (name === 'b') interrupt.abort()
    throw failed(`${name} was killed`)
  }, interrupt.signal)
  expect(log).toEqual(['start a', 'end a', 'start b', 'end b'])
})

test('builds that end together are all recorded', async () => {
  const stateFolder = writeFolder()
  const build = { tag: '0'.repeat(16), digest: `sha256:${'0'.repeat(64)}`, time: new Date().toISOString() }
  await Promise.all(['a', 'b'].map(name => recordBuild(stateFolder, { ...build, name })))
  expect((await readBuildLog(stateFolder)).builds.map(({ name }) => name)).toEqual(['a', 'b'])
})
