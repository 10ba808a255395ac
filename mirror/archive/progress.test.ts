import { expect, test } from 'vitest'
import { forEachWithProgress } from './progress.ts'

function start(work: () => Promise<unknown>) {
  const events: object[] = []
  const task = { task: 'Building images', unit: 'images', concurrency: 1 }
  const images = [{ name: 'web' }, { name: 'api' }]
  return { events, done: forEachWithProgress(task, images, { emit: event => void events.push(event) }, work) }
}

test('each item is named before its work', async () => {
  const { events, done } = start(async () => undefined)
  await done
  expect(events).toMatchObject([
    { detail: 'web', done: 0, total: 2, unit: 'images' },
    { detail: 'api', done: 1 },
    { ended: 'ok' },
  ])
})

test('a failure ends the progress line, and no further item starts', async () => {
  const { events, done } = start(() => Promise.reject(new Error('no room')))
  await expect(done).rejects.toThrow('no room')
  expect(events).toMatchObject([{ detail: 'web' }, { ended: 'failed' }])
})
