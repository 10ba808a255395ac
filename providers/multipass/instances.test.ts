import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import lists from './fixtures/lists.json' with { type: 'json' }
import { readInstances, statusOf } from './instances.ts'

const read = (text: string) =>
  [...readInstances(text).values()].map(({ name, state, addresses }) => [name, state, addresses])

it.each(Object.entries(lists))('reads a list: %s', (_, { text, reads }) => {
  expect(read(text)).toEqual(reads)
})

describe('an unexpected shape', () => {
  it.each([
    ['', /not JSON/],
    ['Name  State  IPv4\ncp1  Running  10.0.0.2\n', /not JSON/],
    ['null', /top level/],
    ['{"instances":[]}', /list/],
    ['{"list":{"cp1":{"state":"Running"}}}', /list/],
    ['{"list":[{"name":"cp1","ipv4":[]}]}', /list\.0\.state/],
    ['{"list":[{"name":"cp1","state":"Running","ipv4":"10.0.0.2"}]}', /list\.0\.ipv4/],
  ])('shows odd output: %s', (text, cause) => {
    const shown = text.trim().split('\n').filter(Boolean)
    const failure = { code: 'tool-answer-odd', cause: expect.stringMatching(cause), stderr: shown }
    expect(() => readInstances(text)).toThrow(expect.objectContaining({ failure: expect.objectContaining(failure) }))
  })

  it('rejects texts with pieces cut out, doubled, or inserted', async () => {
    const texts = Object.values(lists).map(({ text }) => text)
    const cut = fc.tuple(fc.constantFrom(...texts), fc.nat(400), fc.nat(40), fc.string({ maxLength: 8 }))
    await fc.assert(
      fc.property(cut, ([text, from, length, put]) => {
        try {
          for (const instance of readInstances(text.slice(0, from) + put + text.slice(from + length)).values()) {
            const status = statusOf(instance)
            if (status.is === 'running') expect(status.address).toMatch(/^\d+\.\d+\.\d+\.\d+$/)
          }
        } catch (error) {
          expect(error).toBeInstanceOf(AndamioError)
        }
      }),
      { numRuns: 5000 },
    )
  })
})
