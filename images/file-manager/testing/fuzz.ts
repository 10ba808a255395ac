import { once } from 'node:events'
import type { Socket } from 'node:net'
import { controlFrame } from '../protocol/frames.ts'
import { goodFrames, mutate } from './mutate.ts'
import type { Random } from './random.ts'

/** Share of the frames of a connection that are mutated. */
const share = 0.5

/** Milliseconds until this side closes the connection: after a mutated length, the server may wait for more data. */
const closeAfter = 300

const pong = controlFrame('pong', 0)
const isPong = (chunk: Buffer): boolean => chunk.subarray(-pong.length).equals(pong)

/**
 * Sends one session's frames over a connected socket, many of them mutated, and returns the number mutated. Resolves
 * when the server has closed the connection; if it never does, the test times out.
 */
export async function sendMutated(random: Random, socket: Socket, hello: object): Promise<number> {
  let mutated = 0
  const maybeMutate = (frame: Buffer, chance: number): Buffer => {
    if (!random.chance(chance)) return frame
    mutated++
    return mutate(random, frame)
  }
  const frames = [maybeMutate(controlFrame('hello', 0, hello), 0.1)]
  const requests = random.number(12) + 1
  for (let id = 1; id <= requests; id++)
    for (const frame of goodFrames(random, id)) frames.push(maybeMutate(frame, share))
  frames.push(controlFrame('ping', 0))
  const closed = once(socket, 'close')
  // Some clients close at once; others wait until the server has answered everything, or closes after an error.
  if (random.chance(0.7)) socket.on('data', (chunk: Buffer) => isPong(chunk) && socket.end())
  socket.on('error', () => undefined)
  socket.resume()
  const all = Buffer.concat(frames)
  const cut = random.number(all.length)
  socket.write(all.subarray(0, cut))
  if (socket.listenerCount('data') > 0) socket.write(all.subarray(cut))
  else socket.end(all.subarray(cut))
  setTimeout(() => socket.end(), closeAfter).unref()
  await closed
  return mutated
}
