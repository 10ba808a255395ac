import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { beforeEach, expect, test } from 'vitest'
import { AndamioError } from '../engine/errors.ts'
import { writeFiles } from '../engine/testing/files.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { versions } from '../kube/versions.ts'
import { runCommand } from './command.ts'
import { kernel } from './kernel.ts'
import { chooseSource, type Debian, sourceInputs, unpackSource } from './kernel-source.ts'
import type { SourceContext } from './step.ts'
import { keyOf } from './step-key.ts'

suiteNeeds('dpkg-deb')

const cache = useEmptyFolder()
const tested = versions.linux.version
let reported: string[]
let fetched: string[]
let work: SourceContext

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
    notify: (text, level = 'info') => void reported.push(`${level}: ${text}`),
  }
})

/** Files to which the patches apply: the lines that each patch expects. */
async function sourceFiles(): Promise<Record<string, string>> {
  const files: Record<string, string> = { 'arch/um/os-Linux/start_up.c': '"seccomp=<on/auto/off>\\n"\n' }
  for (const patch of (await sourceInputs(cache)).patches)
    for (const part of patch.split(/^--- a\//m).slice(1)) {
      const [path = '', , ...lines] = part.split('\n')
      const old = lines.filter(line => /^[ -]/.test(line))
      files[path] = `${files[path] ?? ''}${old.map(line => line.slice(1)).join('\n')}\n`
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

const gone = new AndamioError({ code: 'mirror-step-failed', message: 'Cannot download it', cause: '404' })

/** Without the pinned package. Suites have these versions, some with a rewritten file; any other cannot be read. */
const debian = (offers: Record<string, readonly string[]>, rewritten: Record<string, string> = {}): Debian => ({
  fetchPinned: () => Promise.reject(gone),
  async openSuite(_, name) {
    const versions = offers[name]
    if (!versions) throw new Error(`the suite ${name} cannot be read`)
    return {
      name,
      search: async () => versions.map(version => `linux-source-${version}`),
      async fetch([wanted = '']) {
        fetched.push(`${name} ${wanted}`)
        const files = await sourceFiles()
        const path = rewritten[wanted.replace('linux-source-', '')]
        return [await sourcePackage(wanted, { ...files, ...(path && { [path]: 'rewritten\n' }) })]
      },
    }
  },
})

const needed = 'arch/um/kernel/irq.c'
const building = (version: string) =>
  `info: Building the kernel of local hosts from Debian's source of Linux ${version}.5-1`
const substituted = 'warning: Cannot download it: 404. Using another source that Debian has signed.'
const unpack = () => unpackSource({ ...work, out: '', outputOf: () => '' })

test('takes the pinned package, which has the tested version, and reads no suite', async () => {
  const before = await keyOf(kernel, cache)
  const fetchPinned: Debian['fetchPinned'] = async (_, { path }) =>
    sourcePackage(basename(path).split('_')[0] ?? '', await sourceFiles())
  await chooseSource(work, { ...debian({}), fetchPinned })
  expect(reported).toEqual([building(tested)])
  expect(await keyOf(kernel, cache)).toBe(before)
  expect(basename(await unpack())).toBe(`linux-source-${tested}`)
})

test('without it, takes the tested version from the first suite that has it, and no key changes', async () => {
  const before = await keyOf(kernel, cache)
  await chooseSource(work, debian({ testing: ['99.1', tested], 'stable-backports': ['99.2', tested] }))
  expect(fetched).toEqual([`testing linux-source-${tested}`])
  expect(reported).toEqual([substituted, building(tested)])
  expect(await keyOf(kernel, cache)).toBe(before)
})

test('without the tested version, takes the closest later one to which the patches apply', async () => {
  const before = await keyOf(kernel, cache)
  const offers = { sid: ['99.11', '99.10'], testing: ['99.9'], 'stable-backports': ['6.12', '99.9'] }
  await chooseSource(work, debian(offers, { '99.9': needed }))
  expect(fetched).toEqual(['testing linux-source-99.9', 'sid linux-source-99.10'])
  expect(reported).toEqual([substituted, building('99.10')])
  expect((await sourceInputs(cache)).version).toBe('99.10')
  expect(await keyOf(kernel, cache)).not.toBe(before)

  // The build uses the patched source; a second build does not contact Debian.
  await chooseSource(work, debian({}))
  const tree = await unpack()
  expect(basename(tree)).toBe('linux-source-99.10')
  expect(await readFile(join(tree, needed), 'utf8')).toContain('static bool running;')
})

test('leaves out all of a patch that only adds speed if a part of it does not apply, and warns', async () => {
  await chooseSource(work, debian({ sid: ['99.9'] }, { '99.9': 'arch/um/kernel/skas/mmu.c' }))
  expect(reported.at(-1)).toBe(
    'warning: Local hosts will be slower: these patches do not apply to Linux 99.9.5-1: 04-read-the-clock-without-a-system-call.patch',
  )
  const tree = await unpack()
  expect(await readFile(join(tree, 'arch/um/include/shared/as-layout.h'), 'utf8')).not.toContain('HOST_VDSO')
  expect(await readFile(join(tree, needed), 'utf8')).toContain('static bool running;')
})

test('tries the next suite if the source is listed but missing in the pool', async () => {
  const both = debian({ sid: [tested], testing: [tested] })
  const openSuite: Debian['openSuite'] = async (on, name) => {
    const suite = await both.openSuite(on, name)
    return name === 'sid' ? { ...suite, fetch: () => Promise.reject(new Error('404  Not Found')) } : suite
  }
  await chooseSource(work, { ...both, openSuite })
  expect(fetched).toEqual([`testing linux-source-${tested}`])
})

test('chooses again if the downloaded source was deleted', async () => {
  await chooseSource(work, debian({ sid: ['99.9'] }))
  await rm(join(cache, 'made'), { recursive: true })
  await chooseSource(work, debian({ sid: [tested] }))
  expect((await sourceInputs(cache)).version).toBe(tested)
})

test('lists the versions that it tried, or why Debian cannot be read', async () => {
  const offers = { sid: ['99.9'], testing: ['99.8'], 'stable-backports': [] }
  await expect(chooseSource(work, debian(offers, { '99.9': needed, '99.8': needed }))).rejects.toMatchObject({
    failure: { cause: expect.stringContaining('the patches apply to none of Linux 99.8, 99.9.') },
  })
  await expect(chooseSource(work, debian({}))).rejects.toThrow('stable-backports cannot be read')
})
