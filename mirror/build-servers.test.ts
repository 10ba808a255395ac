import { expect, test, vi } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { machineArchives } from '../engine/provider/apt-sources.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { findUnreachableServer } from './build-servers.ts'

vi.mock('../engine/provider/apt-sources.ts', { spy: true })
suiteNeeds('/usr/lib/apt/apt-helper')

test.each([
  ['both answer', '/debian', '/go', undefined],
  ["Debian's archive is missing", '/other', '/go', expect.stringContaining('404')],
  ['the Go proxy drops the connection', '/debian', '/drop', expect.stringContaining('socket hang up')],
])('probes the servers of a build: %s', async (_, debian, go, problem) => {
  const server = await serve(({ url, socket }, response) => {
    if (url === '/drop') socket.destroy()
    else response.writeHead(url === '/debian/dists/bookworm/InRelease' ? 200 : 404, { 'content-length': 1 }).end('x')
  })
  vi.mocked(machineArchives).mockResolvedValue([{ uri: server + debian, suites: ['bookworm'] }])
  vi.stubEnv('GOPROXY', `${server}${go},direct`)
  vi.stubEnv('no_proxy', '127.0.0.1')
  expect(await findUnreachableServer([{ fromDebian: true, usesGo: true }], new AbortController().signal)).toEqual(
    problem,
  )
})
