import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { BuildQueue } from './build-queue.ts'
import { buildContext } from './context.ts'

/** Queues a build for each Dockerfile. One runs until the test ends it. */
function start(queue: BuildQueue, dockerfiles: Readonly<Record<string, string>>) {
  const running = new Map<string, PromiseWithResolvers<void>>()
  const results = Object.entries(dockerfiles).map(([name, Dockerfile]) => {
    const folder = writeFolder({ Dockerfile })
    const context = buildContext({ name, folder, dockerfile: join(folder, 'Dockerfile') }, 'linux/amd64')
    const build = () => running.getOrInsertComputed(name, () => Promise.withResolvers()).promise
    return queue.run(context, () => build().finally(() => running.delete(name))).catch((error: Error) => error.message)
  })
  return {
    results: Promise.all(results),
    listRunning: () => nextTurn().then(() => [...running.keys()]),
    end: (name: string, error?: Error) => (error ? running.get(name)?.reject(error) : running.get(name)?.resolve()),
  }
}

const onThreeBases = { api: 'FROM python:3.13', web: 'FROM node:26', tool: 'FROM debian:13' }

test('builds run side by side as far as the slots allow, which are counted again after each', async () => {
  let slots = 2
  const queue = new BuildQueue(() => slots)
  const { listRunning, end } = start(queue, onThreeBases)
  expect(await listRunning()).toEqual(['api', 'web'])
  slots = 1
  end('api')
  expect(await listRunning()).toEqual(['web'])
  end('web')
  expect(await listRunning()).toEqual(['tool'])
})

test('with little memory, one build runs', async () => {
  vi.spyOn(process, 'availableMemory').mockReturnValue(2 ** 30)
  expect(await start(new BuildQueue(), onThreeBases).listRunning()).toEqual(['api'])
})

test('a build that waits for the store of its base image takes no slot, and a failure does not stop it', async () => {
  const dockerfiles = { api: 'FROM python:3.13', worker: 'FROM python:3.13\nUSER 1', web: 'FROM node:26' }
  const { listRunning, end } = start(new BuildQueue(() => 2), dockerfiles)
  expect(await listRunning()).toEqual(['api', 'web'])
  end('api', new Error('broken'))
  expect(await listRunning()).toEqual(['web', 'worker'])
})

test('equal builds fail once', async () => {
  const { listRunning, end, results } = start(new BuildQueue(() => 2), { a: 'FROM node:26', b: 'FROM node:26' })
  expect(await listRunning()).toEqual(['a'])
  end('a', new Error('broken'))
  expect(await listRunning()).toEqual([])
  expect(await results).toEqual(['broken', 'broken'])
})
