import { type RequestListener, createServer as serveHttp } from 'node:http'
import { createServer } from 'node:https'
import { setTimeout } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { listen, serve } from '../../engine/connection/testing/http.ts'
import { openCa } from '../../engine/pki/authority.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { directPorts } from '../../engine/play/testing/ports.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { describeLoad, expectNoLostWrites, expectServed, underLoad } from './load.ts'

suiteNeeds('ssh-keygen')

const run = { signal: new AbortController().signal, ports: directPorts() } as Run

/** Resolves when the server has got this many requests; they are answered by `answer`. */
function counting(answer: RequestListener) {
  let count = 0
  let wake = () => {}
  const listener: RequestListener = (question, response) => {
    count++
    answer(question, response)
    wake()
  }
  const got = async (wanted: number) => {
    while (count < wanted) await new Promise<void>(resolve => (wake = resolve))
  }
  return { listener, got }
}

it('reaches a host by its name without name resolution, and trusts the given authority only', async () => {
  const folder = writeFolder()
  const authority = await openCa(folder, 'demo')
  const { key, certificate } = await authority.server('web', ['*.lab.test'])
  const { listener, got } = counting(({ headers }, answer) => answer.end(headers.host))
  const port = await listen(createServer({ key: key.reveal(), cert: certificate }, listener))
  const heard: string[] = []
  const request = { url: `https://shop.lab.test:${port}/`, address: '127.0.0.1', rate: 50 }
  const answered = (text: string) => heard.push(text)
  const load = await underLoad(run, { ...request, ca: authority.certificate, answered }, () => got(3))
  expect(load).toMatchObject({ requests: heard.length, failed: 0 })
  expect(new Set(heard)).toEqual(new Set([`shop.lab.test:${port}`]))
  const distrusted = await underLoad(run, request, () => setTimeout(100))
  expect(distrusted.failed).toBe(distrusted.requests)
  expect(distrusted.requests).toBeGreaterThan(0)
})

it('keeps to its concurrency when the server is slower than the rate', async () => {
  let [open, most] = [0, 0]
  const { listener, got } = counting(async (_, answer) => {
    most = Math.max(most, ++open)
    await setTimeout(100)
    open--
    answer.end()
  })
  const url = `${await serve(listener)}/`
  const load = await underLoad(run, { url, rate: 200, concurrency: 2 }, () => got(7))
  expect(load.failed).toBe(0)
  expect(most).toBe(2)
})

it('multiplies its rate by the factor', async () => {
  const { listener, got } = counting((_, answer) => answer.end())
  const url = `${await serve(listener)}/`
  // Without the factor, the first request would come after 17 minutes.
  const load = await underLoad(run, { url, rate: 0.001, rateFactor: () => 100_000 }, () => got(3))
  expect(load.requests).toBeGreaterThanOrEqual(3)
})

it('counts failures by kind and measures the longest time without a good answer', async () => {
  let broken = false
  const { listener } = counting((_, answer) => answer.writeHead(broken ? 503 : 200).end('version 1'))
  const port = await listen(serveHttp(listener))
  const load = await underLoad(run, { url: `http://127.0.0.1:${port}/`, rate: 50 }, async () => {
    await setTimeout(200)
    broken = true
    await setTimeout(300)
    broken = false
    await setTimeout(200)
  })
  expect([...load.failures.keys()]).toEqual(['status 503'])
  expect(load.pauseSeconds).toBeGreaterThan(0.25)
  expect(describeLoad(load)).toMatch(/^\d+ requests, (\d+) failed \(\1 x status 503\), longest pause 0\.\d s$/)
})

it('ends with the error of the action, and takes an answer for a failure if its reader throws', async () => {
  const { listener, got } = counting((_, answer) => answer.end('old'))
  const port = await listen(serveHttp(listener))
  const request = { url: `http://127.0.0.1:${port}/`, rate: 50 }
  const answered = (text: string) => {
    throw new Error(`still ${text}`)
  }
  const { requests, failures } = await underLoad(run, { ...request, answered }, () => got(2))
  expect(failures).toEqual(new Map([['still old', requests]]))
  await expect(underLoad(run, request, () => Promise.reject(new Error('no rollout')))).rejects.toThrow('no rollout')
})

it('counts a write as lost if it is missing, or if a later one got its number', () => {
  const writes = (...acknowledged: string[]) => ({
    requests: 3,
    failed: 0,
    failures: new Map(),
    pauseSeconds: 0,
    acknowledged,
  })
  expect(expectNoLostWrites(writes('1', '2'), ['1', '2', '3'])).toContain('2 acknowledged, 0 lost')
  expect(() => expectNoLostWrites(writes('1', '2'), ['1'])).toThrow('1 lost')
  expect(() => expectNoLostWrites(writes('1', '2', '2'), ['1', '2'])).toThrow('1 lost')
})

it('a load was not served if every request failed, or if the pause was too long', () => {
  const load = { requests: 10, failed: 2, failures: new Map(), pauseSeconds: 5 }
  expect(expectServed(load, 5)).toBe(describeLoad(load))
  expect(() => expectServed({ ...load, failed: 10 }, 5)).toThrow('10 failed')
  expect(() => expectServed(load, 4)).toThrow('the limit is 4 s')
})
