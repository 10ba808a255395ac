import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { withMachineLock } from './shared-sysctl.ts'

const folder = useEmptyFolder()

it('lets one lab at a time change shared settings', async () => {
  const order: string[] = []
  const one = (name: string) =>
    withMachineLock(
      async () => {
        order.push(`${name} begins`)
        await new Promise(resolve => setImmediate(resolve))
        order.push(`${name} ends`)
      },
      { folder },
    )
  await Promise.all([one('a'), one('b')])
  const [first, second] = order[0]?.startsWith('a') ? ['a', 'b'] : ['b', 'a']
  expect(order).toEqual([`${first} begins`, `${first} ends`, `${second} begins`, `${second} ends`])
})

it('lets other users read the shared folder, but not take the lock', async () => {
  await withMachineLock(async () => undefined, { folder })
  const modes = [folder, join(folder, 'lock')].map(async path => ((await stat(path)).mode & 0o777).toString(8))
  expect(await Promise.all(modes)).toEqual(['755', '600'])
})

it('fails if the other lab does not release the lock', async () => {
  await withMachineLock(
    async () => {
      const late = withMachineLock(async () => 'in', { folder, limitSeconds: 0 })
      await expect(late).rejects.toMatchObject({ exit: 75, failure: { code: 'machine-locked' } })
    },
    { folder },
  )
  expect(await withMachineLock(async () => 'in', { folder })).toBe('in')
})

it('reacts to an interrupt while it waits, and leaves no process behind', async () => {
  const interrupt = new AbortController()
  const waits: unknown[] = []
  await withMachineLock(
    async () => {
      const waiting = (...what: unknown[]) => {
        waits.push(what)
        interrupt.abort(new Error('interrupted'))
      }
      const late = withMachineLock(async () => 'in', { folder, signal: interrupt.signal, waiting })
      await expect(late).rejects.toThrow('interrupted')
    },
    { folder },
  )
  expect(waits).toEqual([['another lab to change the network of this machine', 300]])
  expect(await withMachineLock(async () => 'in', { folder, limitSeconds: 0 })).toBe('in')
})

it('keeps the lock until the current work is finished when the run is interrupted', async () => {
  const interrupt = new AbortController()
  const done = await withMachineLock(
    async () => {
      interrupt.abort(new Error('interrupted'))
      const other = withMachineLock(async () => 'in', { folder, limitSeconds: 0 })
      await expect(other).rejects.toMatchObject({ exit: 75 })
      return 'done'
    },
    { folder, signal: interrupt.signal },
  )
  expect(done).toBe('done')
})
