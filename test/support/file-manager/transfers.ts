import assert from 'node:assert'
import { createHash, randomBytes } from 'node:crypto'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, readSync, rmSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { sendRange } from '../../../images/file-manager/protocol/outgoing.ts'
import type { Session } from '../../../images/file-manager/protocol/session.ts'
import type { Random } from '../../../images/file-manager/testing/random.ts'
import { get, packOf, put, sha256, uploadRequest } from '../../../images/file-manager/testing/transfer.ts'
import { figure, say } from '../log.ts'
import { step } from '../step.ts'
import { type Bed, mostMemory, podMemoryLimit } from './bed.ts'

/** Transfers of honest clients: files of every size, and servers that are killed meanwhile. */
const MiB = 2 ** 20

function makeFile(path: string, size: number): string {
  const hash = createHash('sha256')
  const block = randomBytes(Math.min(size, MiB))
  const fd = openSync(path, 'w')
  for (let at = 0; at < size; at += block.length) {
    const piece = block.subarray(0, Math.min(block.length, size - at))
    if (piece.length >= 8) piece.writeDoubleBE(at)
    writeSync(fd, piece)
    hash.update(piece)
  }
  closeSync(fd)
  return hash.digest('hex')
}

async function upload(session: Session, path: string, size: number, sum: string): Promise<void> {
  const fd = openSync(path, 'r')
  const request = { ...uploadRequest('sized', Buffer.alloc(0)), size, upload: sum }
  const stream = await session.openUpload(request)
  const read = async (into: Buffer, at: number): Promise<void> => void readSync(fd, into, 0, into.length, at)
  await sendRange(stream, read, 0, size, () => undefined)
  closeSync(fd)
  expect(await stream.finish(sum), 'checksum of the stored file').toEqual({ size, sha256: sum })
}

async function download(session: Session): Promise<string> {
  const hash = createHash('sha256')
  const stream = await session.openDownload({ type: 'download', name: 'sized' })
  for (let pieces = await stream.read(); pieces !== undefined; pieces = await stream.read())
    for (const piece of pieces) hash.update(piece)
  expect(stream.sha256, 'checksum from the server').toEqual(hash.copy().digest('hex'))
  return hash.digest('hex')
}

export function sizeSteps(bed: Bed): void {
  step('files of every size arrive complete in both directions, with little memory', async () => {
    const { program, port } = await bed.server(bed.data('sizes'))
    const path = join(bed.folder, 'local')
    const session = await bed.session(port)
    for (const size of [0, 1, 65_535, 65_536, 65_537, MiB, 100 * MiB, 1024 * MiB]) {
      const sum = makeFile(path, size)
      await upload(session, path, size, sum)
      expect(await download(session), `checksum of ${size} bytes`).toEqual(sum)
      say(`${size} bytes sent and received; peak memory of the server: ${mostMemory(program).toFixed(0)} MB`)
    }
    figure('memory of the server', mostMemory(program), { atMost: podMemoryLimit }, 'MiB')
    await session.close()
    expect(await program.ended('SIGTERM'), 'exit status of the server').toBe(0)
    rmSync(path)
    rmSync(join(bed.data('sizes'), 'sized'))
  })
}

export function killSteps(bed: Bed, random: Random, kills: number): void {
  step(`${kills} kills during uploads never make a partial file visible`, async () => {
    const data = bed.data('kills')
    const acknowledged = new Map<string, string>()
    let cut = 0
    let resumed = 0
    for (let kill = 0; kill < kills; kill++) {
      const { program, port } = await bed.server(data)
      const session = await bed.session(port)
      const contents = [0, 1, 2].map(() => randomBytes(random.number(8 * MiB) + 100_000))
      const small = Array.from({ length: 20 }, (_, i) => [`small-${i}`, randomBytes(500)] as const)
      const uploads = [...contents.map((content, i) => [`large-${i}`, content] as const), ...small]
      const packed = Array.from({ length: 100 }, (_, i) => [`packed-${i}`, randomBytes(800)] as const)
      const begun = uploads.map(async ([name, content]) => {
        await put(session, name, content)
        acknowledged.set(name, sha256(content))
      })
      const packs = [0, 1].map(async half => {
        const files = packed.slice(half * 50, half * 50 + 50)
        const { failed } = await session.pack(...packOf(files))
        expect(failed, 'failures in a pack').toEqual([])
        for (const [name, content] of files) acknowledged.set(name, sha256(content))
      })
      const settled = Promise.allSettled([...begun, ...packs])
      const when = random.number(120)
      await new Promise(resolve => setTimeout(resolve, when)) // kills at random times
      await program.ended('SIGKILL')
      const failed = (await settled).filter(({ status }) => status === 'rejected').length
      if (failed > 0) cut++
      for (const [name, content] of packed) {
        const now = existsSync(join(data, name)) ? sha256(readFileSync(join(data, name))) : undefined
        isWhole(name, now, acknowledged, content)
        if (now !== undefined) acknowledged.set(name, now)
      }
      resumed += await checkAfter(bed, data, acknowledged, uploads)
    }
    say(`${cut} of ${kills} kills interrupted uploads; ${resumed} of these were resumed`)
    assert(cut > kills / 2 && resumed > 0, 'most kills interrupted uploads, and some of these could be resumed')
  })
}

/**
 * Whether a file is complete. An upload that was interrupted at its last moment may be stored, although its client got
 * no answer.
 */
function isWhole(
  name: string,
  now: string | undefined,
  acknowledged: ReadonlyMap<string, string>,
  content: Buffer,
): void {
  assert(
    now === acknowledged.get(name) || now === sha256(content),
    `${name} has the acknowledged content, or that of the interrupted upload`,
  )
}

/** Checks with another server on the same folder that acknowledged files exist, and that no file is partial. */
async function checkAfter(
  bed: Bed,
  data: string,
  acknowledged: Map<string, string>,
  uploads: readonly (readonly [string, Buffer])[],
): Promise<number> {
  const { program, port } = await bed.server(data)
  const session = await bed.session(port)
  const visible = readdirSync(data).filter(name => !name.startsWith('.andamio-partial-'))
  expect(
    (await session.request({ type: 'list' })).files.map(({ name }) => name),
    'listed files',
  ).toEqual(visible.sort())
  let resumed = 0
  for (const [name, content] of uploads) {
    const sum = sha256(content)
    const now = visible.includes(name) ? sha256(await get(session, name)) : undefined
    isWhole(name, now, acknowledged, content)
    const { offset } = await session.request({ type: 'partial', name, size: content.length, upload: sum })
    const prefix = { offset, prefix: sha256(content.subarray(0, offset)) }
    await put(session, name, content, offset > 0 ? prefix : {})
    if (offset > 0) resumed++
    acknowledged.set(name, sum)
    expect(sha256(await get(session, name)), `sum of ${name}`).toEqual(sum)
  }
  await session.close()
  await program.ended('SIGTERM')
  return resumed
}
