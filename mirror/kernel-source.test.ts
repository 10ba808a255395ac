import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { writeFiles } from '../engine/testing/files.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { versions } from '../kube/versions.ts'
import { runCommand } from './command.ts'
import type { openSuite } from './debian-archive.ts'
import { kernel } from './kernel.ts'
import { chooseSource, sourceInputs, unpackedSource } from './kernel-source.ts'
import type { ChoiceWork } from './step.ts'
import { keyOf } from './step-key.ts'

suiteNeeds('dpkg-deb')

const cache = useEmptyFolder()
const tested = versions.linux.version
let reported: string[]
let fetched: string[]
let work: ChoiceWork

beforeEach(async () => {
  reported = []
  fetched = []
  const scratch = join(cache, 'mirror/kernel/choice.scratch')
  const signal = new AbortController().signal
  const place = { step: 'kernel', logFile: join(cache, 'log'), signal }
  await mkdir(scratch, { recursive: true })
  work = {
    scratch,
    cacheFolder: cache,
    signal,
    run: (program, args, options) => runCommand(program, args, place, options),
    progress: () => undefined,
    say: text => void reported.push(text),
  }
})

/** Files to which the patches apply: the lines that each patch expects. */
async function sourceFiles(): Promise<Record<string, string>> {
  const files: Record<string, string> = { 'arch/um/os-Linux/start_up.c': '"seccomp=<on/auto/off>\\n"\n' }
  for (const patch of (await sourceInputs(cache)).patches)
    for (const part of patch.split(/^--- a\//m).slice(1)) {
      const lines = part.split('\n')
      const old = lines.slice(2).filter(line => /^[ -]/.test(line))
      files[lines[0] ?? ''] = `${old.map(line => line.slice(1)).join('\n')}\n`
    }
  return files
}

/**
 * A package with the layout of Debian's (linux-source-7.2 7.2.13-1: usr/src/linux-source-7.2.tar.xz), and few files.
 */
async function sourcePackage(name: string, files: Record<string, string>): Promise<string> {
  const folder = join(cache, 'made', name)
  writeFiles(join(folder, name), files)
  const root = join(folder, 'root')
  await mkdir(join(root, 'usr/src'), { recursive: true })
  await mkdir(join(root, 'DEBIAN'))
  const version = `${name.replace('linux-source-', '')}.5-1`
  const control = `Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: none <none@example.org>\nDescription: sample\n`
  await writeFile(join(root, 'DEBIAN/control'), control)
  await work.run('tar', ['-C', folder, '-cJf', join(root, `usr/src/${name}.tar.xz`), name])
  const file = join(cache, 'made', `${name}_${version}_all.deb`)
  await work.run('dpkg-deb', ['--root-owner-group', '--build', root, file])
  return file
}

/** Suites with these versions; any other suite cannot be read. */
const debian =
  (offers: Record<string, readonly string[]>, broken: readonly string[] = []): typeof openSuite =>
  async (_, name) => {
    const versions = offers[name]
    if (!versions) throw new Error(`the suite ${name} cannot be read`)
    return {
      name,
      search: async () => versions.map(version => `linux-source-${version}`),
      async fetch([wanted = '']) {
        fetched.push(`${name} ${wanted}`)
        const files = await sourceFiles()
        if (broken.includes(wanted)) files['arch/um/kernel/irq.c'] = 'rewritten\n'
        return [await sourcePackage(wanted, files)]
      },
    }
  }

test('takes the tested version from the first suite that has it, and no key changes', async () => {
  const before = await keyOf(kernel, cache)
  await chooseSource(work, debian({ testing: [tested, '99.1'], 'stable-backports': ['99.2'] }))
  expect(fetched).toEqual([`testing linux-source-${tested}`])
  expect(reported).toEqual([`Building the kernel of local hosts from Debian's source of Linux ${tested}.5-1 (testing)`])
  expect(await keyOf(kernel, cache)).toBe(before)
})

test('without the tested version, takes the newest to which the patches apply, and reports it', async () => {
  const before = await keyOf(kernel, cache)
  const offers = { sid: ['99.10'], testing: ['99.9'], 'stable-backports': ['6.12', '99.9'] }
  await chooseSource(work, debian(offers, ['linux-source-99.10']))
  expect(fetched).toEqual(['sid linux-source-99.10', 'testing linux-source-99.9'])
  expect(reported).toEqual([
    `Building the kernel of local hosts from Debian's source of Linux 99.9.5-1 (testing). Debian no longer offers ${tested}, which this project is tested with`,
  ])
  expect((await sourceInputs(cache)).version).toBe('99.9')
  expect(await keyOf(kernel, cache)).not.toBe(before)

  // The build uses the patched source; a second build does not contact Debian.
  await chooseSource(work, debian({}))
  const tree = await unpackedSource({ ...work, out: '', of: () => '' })
  expect(basename(tree)).toBe('linux-source-99.9')
  expect(await readFile(join(tree, 'arch/um/kernel/irq.c'), 'utf8')).toContain('static bool running;')
})

test('tries the next suite if the source is listed but missing in the pool', async () => {
  const open: typeof openSuite = async (on, name) => {
    const suite = await debian({ sid: [tested], testing: [tested] })(on, name)
    return name === 'sid' ? { ...suite, fetch: () => Promise.reject(new Error('404  Not Found')) } : suite
  }
  await chooseSource(work, open)
  expect(reported).toEqual([expect.stringContaining('(testing)')])
})

test('chooses again if the downloaded source was deleted', async () => {
  await chooseSource(work, debian({ sid: ['99.9'] }))
  await rm(join(cache, 'made'), { recursive: true })
  await chooseSource(work, debian({ sid: [tested] }))
  expect((await sourceInputs(cache)).version).toBe(tested)
})

test('lists the versions that it tried, or why Debian cannot be read', async () => {
  const offers = { sid: ['99.9'], testing: ['99.8'], 'stable-backports': [] }
  const unfit = debian(offers, ['linux-source-99.9', 'linux-source-99.8'])
  await expect(chooseSource(work, unfit)).rejects.toMatchObject({
    failure: { cause: 'The patches apply to none of Linux 99.9, 99.8.' },
  })
  await expect(chooseSource(work, debian({}))).rejects.toThrow('stable-backports cannot be read')
})
