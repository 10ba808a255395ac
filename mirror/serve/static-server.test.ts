import { type ChildProcess, spawn } from 'node:child_process'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { httpStatus } from '../../engine/process/daemon.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'

const program = fileURLToPath(new URL('./static-server.mjs', import.meta.url))
// An address of loopback that no other test uses.
const address = `127.${(process.pid >> 16) & 255}.${(process.pid >> 8) & 255}.${(process.pid & 127) + 2}`
const port = 8140
let server: ChildProcess
const folder = useSharedFolder()

beforeAll(async () => {
  const root = join(folder, 'root')
  await mkdir(join(root, 'core:', 'deb'), { recursive: true })
  await writeFile(join(root, 'core:', 'deb', 'a~b_1+2.deb'), '0123456789')
  await writeFile(join(folder, 'secret'), 'secret')
  await symlink('../secret', join(root, 'link'))
  server = spawn(process.execPath, [program, root, address, String(port)], { stdio: 'inherit' })
  await vi.waitUntil(async () => (await httpStatus(`http://${address}:${port}/`)) !== 0, 10_000)
})
afterAll(() => {
  server.kill()
})

/** Sends the path unchanged; `fetch` would normalize it. */
const ask = (path: string, options: { method?: string; range?: string } = {}) =>
  new Promise<{ status: number; body: string; length: string | undefined }>((resolve, reject) => {
    const { method = 'GET', range } = options
    request({ host: address, port, path, method, headers: range ? { range } : {} }, answer => {
      let body = ''
      answer.on('data', chunk => {
        body += chunk
      })
      answer.on('end', () =>
        resolve({ status: answer.statusCode ?? 0, body, length: answer.headers['content-length'] }),
      )
    })
      .on('error', reject)
      .end()
  })

test('serves a file, a range of it, and its size', async () => {
  const path = '/core:/deb/a%7eb_1+2.deb'
  expect(await ask(path)).toMatchObject({ status: 200, body: '0123456789', length: '10' })
  expect(await ask(path, { range: 'bytes=7-' })).toMatchObject({ status: 206, body: '789' })
  expect(await ask(path, { range: 'bytes=10-' })).toMatchObject({ status: 416 })
  expect(await ask(path, { method: 'HEAD' })).toMatchObject({ status: 200, body: '', length: '10' })
})

test.each([
  '/../secret',
  '/core:/../../secret',
  '/..%2fsecret',
  '/%2e%2e/secret',
  '/link',
  '//secret',
  '/core:',
  '/',
  '/nothing',
  '/%00',
  '/%zz',
])('%s is not found', async path => {
  expect(await ask(path)).toMatchObject({ status: 404, body: '' })
})

test.each(['POST', 'PUT', 'DELETE'])('%s is refused', async method => {
  expect(await ask('/core:/deb/a~b_1+2.deb', { method })).toMatchObject({ status: 405 })
})
