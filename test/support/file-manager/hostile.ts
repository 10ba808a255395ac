import assert from 'node:assert'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect as connectPlain, type Socket } from 'node:net'
import { join } from 'node:path'
import { expect } from 'vitest'
import { dial } from '../../../images/file-manager/protocol/dial.ts'
import { FileManagerError } from '../../../images/file-manager/protocol/errors.ts'
import { controlFrame } from '../../../images/file-manager/protocol/frames.ts'
import { whyNotName } from '../../../images/file-manager/protocol/messages.ts'
import { sendMutated } from '../../../images/file-manager/testing/fuzz.ts'
import { attacks, oddName } from '../../../images/file-manager/testing/odd-names.ts'
import type { Random } from '../../../images/file-manager/testing/random.ts'
import { collectResponses, sessionBytes } from '../../../images/file-manager/testing/split.ts'
import { get, put } from '../../../images/file-manager/testing/transfer.ts'
import { figure, say } from '../log.ts'
import { step } from '../step.ts'
import { type Bed, mostMemory, podMemoryLimit } from './bed.ts'

/**
 * Traffic of hostile clients: invalid frames, sessions split at every byte, names of paths outside, silent connections.
 */
const host = '127.0.0.1'

export function frameSteps(bed: Bed, random: Random, frames: number): void {
  const hello = { versions: [1, 2], role: 'client', token: bed.made.clientToken }
  step(`${frames} mutated frames cause only protocol errors`, async () => {
    const data = bed.data('frames')
    const { program, port } = await bed.server(data, '--plain-text')
    let mutated = 0
    let connections = 0
    const lane = async (): Promise<void> => {
      while (mutated < frames) {
        const sent = await sendMutated(random, connectPlain({ host, port }), hello)
        mutated += sent
        if (++connections % 2000 === 0) say(`${mutated} mutated frames over ${connections} connections`)
      }
    }
    await Promise.all(Array.from({ length: 16 }, lane))
    say(`${mutated} mutated frames over ${connections} connections`)
    figure('memory after mutated frames', mostMemory(program), { atMost: podMemoryLimit }, 'MiB')
    assert(!/internal:/.test(program.output), 'no unexpected errors are logged')
    const names = readdirSync(data).filter(name => !name.startsWith('.andamio-partial-'))
    expect(
      names.filter(name => whyNotName(name) !== undefined),
      'files with bad names',
    ).toEqual([])
    expect(await program.ended('SIGTERM'), 'exit status of the server').toBe(0)
  })
  step('a session gets the same answers wherever its bytes are split', async () => {
    const { program, port } = await bed.server(bed.data('splits'))
    const bytes = sessionBytes(hello)
    const answers = async (parts: readonly Buffer[]) =>
      collectResponses(await dial({ host, port }, bed.made.authority), parts)
    const whole = await answers([bytes])
    for (let at = 1; at < bytes.length; at++)
      expect(await answers([bytes.subarray(0, at), bytes.subarray(at)]), `answers when split at ${at}`).toEqual(whole)
    expect(await answers(Array.from(bytes, byte => Buffer.of(byte))), 'answers to single bytes').toEqual(whole)
    say(`${bytes.length - 1} splits, and each byte alone`)
    await program.ended('SIGTERM')
  })
}

export function nameSteps(bed: Bed, random: Random, count: number): void {
  step(`${count} odd names and ${attacks.length} attacks cannot leave their folder`, async () => {
    const top = bed.data('names')
    const data = bed.data('names/data')
    writeFileSync(join(top, 'outside'), 'kept')
    const { program, port } = await bed.server(data)
    const session = await bed.session(port)
    const kept = new Set<string>()
    const refused = new Set<string>()
    const tried = async (name: string): Promise<void> => {
      try {
        await put(session, name, Buffer.from('x'))
        kept.add(name)
        expect((await get(session, name)).toString(), `content of ${JSON.stringify(name)}`).toBe('x')
      } catch (error) {
        assert(
          error instanceof FileManagerError && error.errorCode === 'name',
          `the name ${JSON.stringify(name)} is refused`,
        )
        refused.add(name)
        const read = await get(session, name).catch(why => (why as FileManagerError).errorCode)
        expect(read, `reading ${JSON.stringify(name)}`).toBe('name')
      }
    }
    const names = [...attacks]
    while (names.length < count + attacks.length) names.push(oddName(random))
    for (let at = 0; at < names.length; at += 200) await Promise.all(names.slice(at, at + 200).map(tried))
    say(`${kept.size} names were accepted, ${refused.size} refused`)
    assert(kept.size > count / 100 && refused.size > count / 100, 'enough names were accepted and refused')
    expect(
      [...kept].filter(name => whyNotName(name) !== undefined),
      'accepted names that are invalid',
    ).toEqual([])
    expect(readdirSync(data).sort(), 'files in the folder').toEqual([...kept].sort())
    expect([readdirSync(top).sort(), readFileSync(join(top, 'outside'), 'utf8')], 'around it').toEqual([
      ['data', 'outside'],
      'kept',
    ])
    await session.close()
    await program.ended('SIGTERM')
  })
}

/**
 * Measures an honest client: one connection, a list, an upload. Returns the durations of all rounds in milliseconds,
 * sorted.
 */
async function honest(bed: Bed, port: number, rounds: number): Promise<number[]> {
  const taken: number[] = []
  for (let round = 0; round < rounds; round++) {
    const began = performance.now()
    const session = await bed.session(port)
    await session.request({ type: 'list' })
    await put(session, `honest-${round}`, Buffer.from('x'))
    await session.close()
    taken.push(performance.now() - began)
  }
  return taken.sort((a, b) => a - b)
}

export function lorisSteps(bed: Bed, sockets: number, rounds: number): void {
  step(`${sockets} slow connections do not affect an honest client`, async () => {
    const { program, port } = await bed.server(bed.data('loris'))
    const alone = await honest(bed, port, rounds)
    let stopped = false
    const open = new Set<Socket>()
    const dawdle = async (way: number): Promise<void> => {
      while (!stopped) {
        const hello = controlFrame('hello', 0, { versions: [1], role: 'client', token: 'x'.repeat(64) })
        const socket =
          way === 0
            ? connectPlain({ host, port })
            : await dial({ host, port }, bed.made.authority).catch(() => undefined)
        if (socket === undefined) continue
        open.add(socket.on('error', () => undefined).resume())
        let at = 0
        const drip = setInterval(() => way === 2 && socket.write(hello.subarray(at, ++at)), 500)
        await new Promise(resolve => socket.once('close', resolve))
        clearInterval(drip)
        open.delete(socket)
        await new Promise(resolve => setTimeout(resolve, 50)) // the slow client's pace, not a wait for something
      }
    }
    const all = Promise.all(Array.from({ length: sockets }, (_, i) => dawdle(i % 3)))
    try {
      while (open.size < sockets / 3) await new Promise(resolve => setTimeout(resolve, 20))
      const among = await honest(bed, port, rounds)
      const middle = (sorted: number[]): number => sorted[Math.floor(sorted.length / 2)] ?? 0
      say(
        `rounds of the honest client, alone: median ${middle(alone).toFixed(0)} ms, slowest ${alone.at(-1)?.toFixed(0)} ms`,
      )
      say(
        `rounds of the honest client, among ${sockets}: median ${middle(among).toFixed(0)} ms, slowest ${among.at(-1)?.toFixed(0)} ms`,
      )
      figure('failures of the honest client', rounds - among.length, { atMost: 0 }, 'rounds')
      figure('slowest round of the honest client among slow connections', among.at(-1) ?? 0, { atMost: 5000 }, 'ms')
      figure('memory with slow connections', mostMemory(program), { atMost: podMemoryLimit }, 'MiB')
    } finally {
      stopped = true
      await program.ended('SIGKILL')
      for (const socket of open) socket.destroy()
    }
    await all
  })
}
