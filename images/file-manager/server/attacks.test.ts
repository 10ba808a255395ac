import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect as connectPlain } from 'node:net'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { credentialsOf } from '../protocol/credentials.ts'
import { dial } from '../protocol/dial.ts'
import { whyNotName } from '../protocol/messages.ts'
import { sendMutated } from '../testing/fuzz.ts'
import { attacks, oddName } from '../testing/odd-names.ts'
import { Random } from '../testing/random.ts'
import { everythingIn, useServers } from '../testing/serving.ts'
import { collectResponses, sessionBytes } from '../testing/split.ts'
import { get, put } from '../testing/transfer.ts'

suiteNeeds('openssl')

const { made, folder, server, session, lines } = useServers()

// A short version of `npm run e2e:file-manager`. A failure prints its seed.
const random = new Random()
const hello = { versions: [1, 2], role: 'client', token: made.clientToken }

test(`thousands of mutated frames cause no internal error and no invalid file (seed ${random.seed})`, async () => {
  const data = folder()
  const { port, guests } = await server(data, { credentials: credentialsOf(made.folder, true) })
  let mutated = 0
  while (mutated < 2000)
    for (const each of await Promise.all(
      Array.from({ length: 20 }, () => sendMutated(random, connectPlain({ host: '127.0.0.1', port }), hello)),
    ))
      mutated += each
  await expect.poll(() => guests.size).toBe(0)
  expect(lines.filter(line => line.includes('internal'))).toEqual([])
  const kept = everythingIn(data).filter(name => !name.startsWith('.andamio-partial-'))
  expect(kept.filter(name => !/^fuzz-\d+$/.test(name) && whyNotName(name) !== undefined)).toEqual([])
})

test('a session gets the same answers wherever its bytes are split', async () => {
  const { port } = await server(folder())
  const bytes = sessionBytes(hello)
  const split = async (...at: number[]): Promise<string[]> => {
    const cuts = [0, ...at, bytes.length]
    const parts = cuts.slice(1).map((cut, i) => bytes.subarray(cuts[i], cut))
    return collectResponses(await dial({ host: '127.0.0.1', port }, made.authority), parts)
  }
  const whole = await split()
  expect(whole).toEqual([
    '0 pong',
    '0 welcome',
    '1 response',
    '2 response',
    '3 response',
    '5 response',
    '6 data',
    '6 response',
    '7 error',
  ])
  for (let at = 1 + random.number(9); at < bytes.length; at += 9) expect(await split(at)).toEqual(whole)
})

test(`a hostile name is refused or becomes one file in the folder (seed ${random.seed})`, async () => {
  const top = folder()
  const data = join(top, 'data')
  mkdirSync(data)
  writeFileSync(join(top, 'outside'), 'kept')
  const opened = await session(await server(data))
  const kept = new Set<string>()
  const names = [...attacks, ...Array.from({ length: 700 }, () => oddName(random))]
  await Promise.all(
    names.map(async name => {
      try {
        await put(opened, name, Buffer.from('x'))
        kept.add(name)
      } catch (error) {
        expect(error).toMatchObject({ errorCode: expect.stringMatching(/^name$/) })
      }
      if (!kept.has(name)) await expect(get(opened, name)).rejects.toThrow()
    }),
  )
  expect([...kept].filter(name => whyNotName(name) !== undefined)).toEqual([])
  expect(readdirSync(data).sort()).toEqual([...kept].sort())
  expect([readdirSync(top).sort(), readFileSync(join(top, 'outside'), 'utf8')]).toEqual([['data', 'outside'], 'kept'])
  expect(kept.size).toBeGreaterThan(100)
  expect(existsSync('/tmp/outside')).toBe(false)
})
