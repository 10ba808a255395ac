import { createHash } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { FileManagerError } from '../protocol/errors.ts'
import { type Answer, useConnections } from '../testing/pair.ts'
import { openSource } from './source.ts'
import { InterruptedUploads, uploadFile } from './upload.ts'

suiteNeeds('openssl')

const { server, session, scratch } = useConnections()

const content = Buffer.from('small')
const sha256 = createHash('sha256').update(content).digest('hex')

/** Rejects the first `times` uploads, then accepts them; `attempts` has the ids of all attempts. */
function rejecting(times: number): { readonly answer: Answer; readonly attempts: string[] } {
  const attempts: string[] = []
  const answer: Answer = async exchange => {
    if (exchange.type !== 'upload') throw new Error(`unexpected request: ${exchange.type}`)
    attempts.push(exchange.request.attempt)
    while ((await exchange.incoming.read()) !== undefined);
    if (attempts.length <= times) throw new FileManagerError('superseded', 'gone')
    exchange.respond({ size: content.length, sha256 })
  }
  return { answer, attempts }
}

describe('a small upload that the server rejects as superseded', () => {
  const moved: number[] = []
  const moving = { signal: new AbortController().signal, moved: (n: number) => moved.push(n), resumed: () => undefined }
  const send = async (answer: Answer) => {
    const path = join(scratch, 'a')
    writeFileSync(path, content)
    const source = await openSource(path, 'nonce')
    const opened = await session(await server(answer))
    return uploadFile(opened, source, new InterruptedUploads(), moving).finally(() => source.file.close())
  }

  test('is repeated as a new attempt, and its bytes are counted once', async () => {
    const { answer, attempts } = rejecting(1)
    expect(await send(answer)).toEqual({ size: content.length, sha256, resumed: 0 })
    expect(new Set(attempts).size).toBe(2)
    expect(moved.reduce((sum, bytes) => sum + bytes)).toBe(content.length)
  })

  test('is not repeated endlessly', async () => {
    const { answer, attempts } = rejecting(9)
    await expect(send(answer)).rejects.toMatchObject({ errorCode: 'superseded' })
    expect(attempts.length).toBe(2)
  })
})

test('an upload with an unknown result is replaced by the next one, unless that resumes it', async () => {
  const cutOff = new InterruptedUploads()
  const first = { name: 'a', upload: '1', attempt: 'x', offset: 0 }
  const other = { name: 'a', upload: '2', attempt: 'z', offset: 0 }
  const replaces = { replaces: [{ upload: '1', attempt: 'x' }] }
  const lost = cutOff.watch([first], () => Promise.reject(new FileManagerError('lost', 'the connection broke')))
  await expect(lost).rejects.toMatchObject({ errorCode: 'lost' })
  expect(cutOff.replaces(other)).toEqual(replaces)
  const resumed = { ...first, attempt: 'y', offset: 5 }
  expect(cutOff.replaces(resumed)).toEqual({})
  await cutOff.watch([resumed], async () => undefined)
  expect(cutOff.replaces(other)).toEqual(replaces)
  await cutOff.watch([other], async () => undefined)
  expect(cutOff.replaces(other)).toEqual({})
})
