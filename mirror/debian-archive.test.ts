import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { AndamioError } from '../engine/errors.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { openSuite } from './debian-archive.ts'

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
