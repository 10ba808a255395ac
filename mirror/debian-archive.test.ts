import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { serve } from '../engine/connection/testing/http.ts'
import { AndamioError } from '../engine/errors.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { runCommand } from './command.ts'
import { fetchPinned, openSuite, urlsOf } from './debian-archive.ts'

const folder = useEmptyFolder()

/** Simulates apt 2.6.1: this machine's archive has no suite `sid`, and Debian's has one. */
function aptOf(calls: string[]) {
  return async (program: string, args: readonly string[], options: { cwd?: string } = {}): Promise<string> => {
    const words = args.filter((word, index) => word !== '-o' && args[index - 1] !== '-o')
    if (words[0] === 'indextargets') return 'Debian http://mirror.example/debian\n'
    const source = await readFile(join(folder, 'apt-sid/sources.list'), 'utf8')
    const site = /\] (\S+) sid main/.exec(source)?.[1]
    calls.push(`${program} ${words.join(' ')} from ${site}`)
    if (words[0] === 'update' && site === 'http://mirror.example/debian')
      throw new AndamioError({
        code: 'mirror-step-failed',
        message: 'apt-get failed',
        cause: 'exit status 100',
        stderr: ["E: The repository 'http://mirror.example/debian sid Release' does not have a Release file."],
      })
    if (words[0] === 'search') return 'linux-source-7.2 - Linux kernel source for version 7.2 with Debian patches\n'
    if (words[0] === 'download') await writeFile(join(options.cwd ?? '', 'linux-source-7.2_7.2.13-1_all.deb'), '')
    return ''
  }
}

test("uses Debian's own archive for a suite that this machine's does not have", async () => {
  const calls: string[] = []
  const work = {
    scratch: folder,
    run: aptOf(calls),
    progress: () => undefined,
    signal: new AbortController().signal,
  }
  const sid = await openSuite(work, 'sid')
  expect(await sid.search('^linux-source-')).toEqual(['linux-source-7.2'])
  expect(await sid.fetch(['linux-source-7.2'])).toEqual([
    join(folder, 'apt-sid/archives/linux-source-7.2_7.2.13-1_all.deb'),
  ])
  expect(calls).toEqual([
    'apt-get update --error-on=any from http://mirror.example/debian',
    'apt-get update --error-on=any from http://deb.debian.org/debian',
    'apt-cache search --names-only ^linux-source- from http://deb.debian.org/debian',
    'apt-get download linux-source-7.2 from http://deb.debian.org/debian',
  ])
})

describe('a pinned package', () => {
  suiteNeeds('/usr/lib/apt/apt-helper')
  const hash = (kind: string) => createHash(kind).update('the package').digest('hex')
  const pinned = { path: 'pool/main/l/linux/sample_1_all.deb', sha256: hash('sha256'), sha1: hash('sha1') }
  const [inPool, inSnapshot] = [`/debian/${pinned.path}`, `/file/${pinned.sha1}`]

  /** One server stands in for the archive and for the snapshot service, which names files by their SHA-1. */
  async function fetchFrom(files: Record<string, string>): Promise<string> {
    const url = await serve((request, response) => {
      const content = files[request.url ?? '']
      response.writeHead(content ? 200 : 404, { 'content-length': content?.length ?? 0 }).end(content)
    })
    const { signal } = new AbortController()
    const place = { step: 'sample', logFile: join(folder, 'log'), signal, env: { no_proxy: '127.0.0.1' } }
    const run = (program: string, args: readonly string[]) => runCommand(program, args, place)
    const work = { scratch: folder, run, signal, progress: () => undefined }
    return readFile(await fetchPinned(work, pinned, urlsOf(pinned, `${url}/debian`, url)), 'utf8')
  }

  test.each([
    ['comes from the archive', { [inPool]: 'the package' }],
    ['comes from the snapshot once the archive has dropped it', { [inSnapshot]: 'the package' }],
    ["comes from the snapshot if the archive's is altered", { [inPool]: 'a login page', [inSnapshot]: 'the package' }],
  ])('%s', async (_, files) => {
    expect(await fetchFrom(files)).toBe('the package')
  })

  test('is refused with the reason for each place', async () => {
    await expect(fetchFrom({ [inSnapshot]: 'altered' })).rejects.toMatchObject({
      failure: { cause: expect.stringMatching(/: 404 .*; .*: Hash Sum mismatch$/) },
    })
  })
})
