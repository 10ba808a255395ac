import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { AndamioError } from '../errors.ts'
import { convergeList } from './converge.ts'
import { type AnyResource, absent, onOperator, present } from './resource.ts'

/** Converges resources whose batch is the first letter of their name, and returns what happened. */
async function run(...names: readonly string[]): Promise<string> {
  const log: string[] = []
  const made = new Set<string>()
  const interrupt = new AbortController()
  let current = ''
  const list = names.map(
    (id): AnyResource => ({
      kind: 'thing',
      id,
      batch: id.charAt(0),
      probe: onOperator(async () => absent),
      diff: current => (current.is === 'absent' ? [{ attribute: 'made', before: false, after: true }] : []),
      refuse: () => (id.endsWith('refused') ? { code: 'usage', message: id } : undefined),
      async apply() {
        log.push(`apply ${id}`)
        await nextTurn()
        if (id.endsWith('broken')) throw new AndamioError({ code: 'manifest-refused', message: id })
        if (id.endsWith('interrupts')) interrupt.abort(new Error('interrupt'))
        made.add(id)
      },
    }),
  )
  async function ask(some: readonly AnyResource[]) {
    if (some.length > 0) log.push('probe')
    return new Map(some.map(resource => [resource, made.has(resource.id) ? present(true) : absent]))
  }
  await convergeList(
    list,
    { check: false, ask, writerFor: async () => undefined, changed: new Set(), signal: interrupt.signal },
    {
      onStart({ id }) {
        current = id
      },
      onEnd: ({ id }, { outcome }) => log.push(`${outcome} ${id}`),
    },
  ).catch(error => log.push(error instanceof AndamioError ? `failed ${current}` : error.message))
  return log.join(', ')
}

test('a batch is applied together and probed once, before the next begins', async () => {
  expect(await run('a1', 'a2', 'b1')).toBe(
    'probe, apply a1, apply a2, probe, changed a1, changed a2, probe, apply b1, probe, changed b1, probe',
  )
})

test('nothing is applied after a refused member', async () => {
  expect(await run('a1', 'a-refused', 'a3')).toBe('probe, apply a1, probe, changed a1, probe, failed a-refused')
})

test('a failing member does not block the others', async () => {
  expect(await run('a1', 'a-broken', 'b1')).toBe('probe, apply a1, apply a-broken, probe, changed a1, failed a-broken')
})

test('members after a failed one are reported, and the error stays with the first', async () => {
  expect(await run('a-broken', 'a2', 'a3-broken', 'b1')).toMatch(
    /probe, changed a2, failed a3-broken, failed a-broken$/,
  )
})

test('an interrupt leaves no applied member unreported', async () => {
  expect(await run('a-interrupts', 'a2', 'b1')).toMatch(/probe, changed a-interrupts, changed a2, interrupt$/)
})
