import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Connection } from '../../../engine/connection/connection.ts'
import { exitCode } from '../../../engine/errors.ts'
import { buildContext } from '../../../kube/images/context.ts'
import { SyncPlan } from '../../apps/deploy/sync-plan.ts'
import { listProjectFiles } from '../../apps/read/project.ts'
import { writeProject } from '../../apps/testing/project.ts'
import { repeatOnChanges } from './watch.ts'

test('an edit ends a waiting run, and watching goes on after a run that cannot read its files', async () => {
  const folder = writeProject({ old: '' })
  const said: string[] = []
  let rounds = 0
  const exit = await repeatOnChanges(
    async ({ filesChanged, watch }) => {
      rounds++
      if (rounds === 2) return exitCode.usage
      if (rounds === 1) {
        watch(() => listProjectFiles(folder))
        writeFileSync(join(folder, 'new'), '')
        await once(filesChanged, 'abort')
        said.push(filesChanged.reason)
      }
      return exitCode.interrupted
    },
    text => {
      said.push(text)
      rmSync(join(folder, 'old'), { force: true })
    },
  )
  expect(said.join('\n')).toMatch(/new has changed.\n+Watching.*\n+.*old has changed.$/)
  expect([exit, rounds]).toEqual([130, 3])
})

test('only a round that succeeds leaves its connection and its pruning to the next', async () => {
  const folder = writeProject({ source: '' })
  const rounds = [
    { objects: 'a', exit: exitCode.done },
    { objects: 'a', exit: exitCode.done },
    { objects: 'a b', exit: exitCode.failed },
    { objects: 'a', exit: exitCode.done },
    { objects: 'a', exit: exitCode.interrupted },
  ]
  const log: string[] = []
  let edits = 0
  async function connect(): Promise<Connection> {
    log.push('login')
    const unexpected = () => Promise.reject(new Error('unexpected'))
    return {
      host: 'cp',
      roundTrips: 0,
      exec: unexpected,
      forward: unexpected,
      close: async () => void log.push('logout'),
    }
  }
  await repeatOnChanges(
    async ({ watch, reuseConnection, isPruned }) => {
      const { objects = '', exit = exitCode.usage } = rounds.shift() ?? {}
      watch(() => [join(folder, `round-${edits}`)])
      const connection = await reuseConnection('cp', connect)
      log.push(isPruned(objects) ? 'skips' : 'prunes')
      await connection.close()
      return exit
    },
    text => text.includes('Watching') && edits++,
  )
  expect(log.join(' ')).toBe('login prunes skips prunes logout login prunes skips logout')
})

test.each([
  ['an edit during a command repeats the round', 1, 'started started deployed'],
  ['a command that writes a watched file in every run starts no loop', 9, 'started started started deployed'],
])('%s', async (_, writes, expected) => {
  const folder = writeProject({ source: '' })
  const log: string[] = []
  await repeatOnChanges(
    async ({ watch, whileWriting, filesChanged }) => {
      watch(() => listProjectFiles(folder))
      await whileWriting(async () => {
        if (log.push('started') <= writes) writeFileSync(join(folder, `file-${log.length}`), '')
      })
      if (!filesChanged.aborted) log.push('deployed')
      return exitCode.interrupted
    },
    () => undefined,
  )
  expect(log.join(' ')).toBe(expected)
})

test('files are watched again after the commands', async () => {
  const folder = writeProject({ source: '' })
  let rounds = 0
  await repeatOnChanges(
    async ({ watch, whileWriting, filesChanged }) => {
      if (++rounds > 1) return exitCode.interrupted
      watch(() => listProjectFiles(folder))
      await whileWriting(async () => undefined)
      rmSync(join(folder, 'source'))
      await once(filesChanged, 'abort')
      return exitCode.interrupted
    },
    () => undefined,
  )
  expect(rounds).toBe(2)
})

test('a file of sync that a later RUN reads is rebuilt each time, and the reason is given once', async () => {
  const folder = writeProject({ Dockerfile: 'FROM debian\nCOPY . /app\nRUN make\n', 'www/page': '' })
  const build = { name: 'web', folder, dockerfile: join(folder, 'Dockerfile') }
  const said: string[] = []
  let rounds = 0
  await repeatOnChanges(
    async ({ watch, onRolledOut, hasOnlyImageFiles }) => {
      expect(hasOnlyImageFiles, 'only the first round looks for synced files').toBe(rounds > 0)
      if (++rounds === 3) return exitCode.interrupted
      watch(() => listProjectFiles(folder))
      onRolledOut(
        new SyncPlan({
          app: { entry: { sync: ['www'] }, listDefiningFiles: () => [] },
          inventory: join(folder, 'andamio.yaml'),
          images: new Map([['web', buildContext(build, 'linux/amd64')]]),
          secretRules: { secretFiles: [], publicFiles: [] },
          referenceOf: ({ tag }) => `registry.lab.internal/web:${tag}`,
        }),
      )
      return exitCode.done
    },
    text => {
      said.push(text)
      if (text.includes('Watching')) writeFileSync(join(folder, 'www/page'), `${rounds}`)
    },
    async ({ filesChanged }) => void (await once(filesChanged, 'abort')),
  )
  expect(said.filter(text => text.includes('has changed'))).toHaveLength(2)
  expect(said.filter(text => text.startsWith('Rebuilding'))).toEqual([
    expect.stringMatching(/www\/page: .*Dockerfile:3 may read it/),
  ])
})
