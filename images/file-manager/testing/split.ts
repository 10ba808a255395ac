import type { Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { controlFrame, FrameReader } from '../protocol/frames.ts'
import { dataFrame } from './mutate.ts'
import { packOf, sha256, uploadRequest } from './transfer.ts'

/** Returns the bytes of a session with one request of each kind. */
export function sessionBytes(hello: object): Buffer {
  const content = Buffer.from('Este es el archivo de prueba 1')
  const upload = { ...uploadRequest('split', content), attempt: 'a'.repeat(32) }
  const { name, size, upload: uploadId } = upload
  const [packRequest, packed] = packOf([
    ['packed', content],
    ['empty', Buffer.alloc(0)],
    ['../out', content],
  ])
  const pack = { ...packRequest, attempt: 'b'.repeat(32) }
  return Buffer.concat([
    controlFrame('hello', 0, { versions: [1, 2], ...hello }),
    controlFrame('request', 1, { type: 'list' }),
    controlFrame('request', 2, upload),
    dataFrame(2, content),
    controlFrame('end', 2, { sha256: sha256(content) }),
    controlFrame('request', 3, { type: 'partial', name, size, upload: uploadId }),
    controlFrame('request', 5, pack),
    dataFrame(5, packed),
    controlFrame('request', 6, { type: 'fetch', names: ['missing'] }),
    controlFrame('ping', 0),
    controlFrame('request', 7, { type: 'download', name: '../split' }),
  ])
}

/** Number of frames that answer this session. */
const expectedFrames = 9

/** Sends a session in parts and returns the answers, sorted. Throws the errors of the frame reader. */
export async function collectResponses(socket: Socket, parts: readonly Buffer[]): Promise<string[]> {
  const received: string[] = []
  const reader = new FrameReader({
    control: (kind, id) => received.push(`${id} ${kind}`),
    data: id => received.includes(`${id} data`) || received.push(`${id} data`),
  })
  reader.greeted = true
  const complete = new Promise<void>((resolve, reject) => {
    socket.on('data', (chunk: Buffer) => {
      reader.push(chunk)
      if (received.length >= expectedFrames) resolve()
    })
    socket.on('close', () => reject(new Error(`the connection was closed after ${received.join(', ')}`)))
  })
  for (const part of parts) {
    if (part.length > 0) await new Promise(resolve => socket.write(part, resolve))
    await turn() // so that the parts arrive separately
  }
  await complete
  socket.destroy()
  return received.sort()
}
