import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import { parseInventory } from '../../../engine/inventory/parse.ts'
import { catchProblems } from '../../../engine/inventory/testing/problems.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import { writeProgram } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder, useStateHome } from '../../../engine/testing/scratch.ts'
import { stubUser } from '../../../engine/testing/user.ts'
import { writeArchive } from '../../../mirror/archive/export.ts'
import { hostImages } from '../../../mirror/host-image.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { buildOptions } from '../../../mirror/testing/fixtures.ts'
import { describeBuildTime, mirror, mirrorStepsOf } from './mirror.ts'

/** Returns a local lab with these fields of its hosts. */
const labWith = (sizes: Readonly<Record<string, object>>, differing: Partial<LabHosts> = {}): LabHosts => ({
  ...labOf([]),
  provider: 'local',
  source: 'mirror',
  hosts: Object.entries(sizes).map(([name, size]) => ({ name, groups: ['all'], size: { ...size }, vars: {} })),
  ...differing,
})

const imagesOf = (lab: LabHosts) => {
  const images = Object.values(hostImages).flatMap(flavours => Object.values(flavours))
  return mirrorStepsOf(lab).filter(step => images.includes(step))
}

test('builds only the images that the inventory uses', () => {
  expect(imagesOf(labWith({ cp: {}, nfs: {} }))).toEqual([hostImages.bookworm.base])
  expect(imagesOf(labWith({ cp: {}, nfs: {} }, { settings: { release: 'trixie' } }))).toEqual([hostImages.trixie.base])
  expect(imagesOf(labWith({ cp: { release: 'trixie' }, nfs: { image: 'cloud' } }))).toEqual([
    hostImages.trixie.base,
    hostImages.bookworm.cloud,
  ])
})

test('gives hosts of the cluster and its storage an image with packages, unless these come from elsewhere', () => {
  const hosts = ['cluster', 'storage', 'all'].map(group => ({
    name: group,
    groups: ['all', group],
    size: {},
    vars: {},
  }))
  const { base, lab, cloud } = hostImages.bookworm
  expect(imagesOf(labWith({}, { hosts }))).toEqual([lab, base])
  expect(imagesOf(labWith({}, { hosts, source: 'upstream' }))).toEqual([base])
  const chosen = hosts.map(host => ({ ...host, size: { image: 'cloud' } }))
  expect(imagesOf(labWith({}, { hosts: chosen }))).toEqual([cloud])
})

test('estimates the time to build, and suggests something faster', () => {
  const lab = labWith({ cp: {} })
  const all = mirrorStepsOf(lab)
  const message = describeBuildTime(lab, all, 2)
  expect(message).toMatch(/^17 parts of the mirror must be built first\. This takes 1\d to [34]\d min with 2 CPUs, /)
  expect(message).toMatch(
    /Quicker: .*up.* --source upstream builds only kernel and host-image \(\d to \d\d min\) and takes/,
  )
  const minutes = (processors: number) => Number(/takes (\d+) to/.exec(describeBuildTime(lab, all, processors))?.[1])
  expect(Math.abs(minutes(1) - minutes(4) * 4)).toBeLessThanOrEqual(2)
  expect(message).toContain('Ctrl-C keeps the finished parts')

  const programs = all.filter(({ name }) => name === 'go-kubernetes')
  expect(describeBuildTime(lab, programs, 2)).toMatch(/Quicker: .* builds nothing and takes/)
  expect(describeBuildTime(lab, programs, 2, false)).not.toContain('Quicker')
  const packages = all.filter(({ name }) => name === 'apt')
  expect(describeBuildTime(lab, packages, 2)).not.toContain('Quicker')
  const upstream = labWith({ cp: {} }, { source: 'upstream' })
  expect(describeBuildTime(upstream, mirrorStepsOf(upstream), 2)).not.toContain('Quicker')
})

describe('a dry run with an empty cache', () => {
  suiteNeeds('linux')
  useStateHome()
  const folder = useEmptyFolder()

  test('ends with the cost of the build', async () => {
    vi.stubEnv('XDG_CACHE_HOME', folder)
    const provider = async () => strictProvider({ cp: { is: 'absent' } })
    const options = { check: true, traits: { buildsLab: true } }
    const { events } = await performSteps([mirror()], { lab: labWith({ cp: {} }), provider, options })
    expect(events.filter(event => event.type === 'notice' && event.text.includes('must be built'))).toEqual([
      expect.objectContaining({ closing: true, text: expect.stringMatching(/This takes .*To compile: /) }),
    ])
  })
})

describe('an inventory that names a mirror archive', () => {
  suiteNeeds('linux')
  useStateHome()
  const folder = useEmptyFolder()
  const parse = (archive: string, sha256: string) =>
    parseInventory(
      join(folder, 'lab.yaml'),
      `lab: demo\nprovider: local\nsource: upstream\nmirror: { archive: '${archive}', sha256: ${sha256} }\nhosts: { a: { memory: 1G, cpus: 1 } }`,
      { roleVars: {} },
    )

  /** The archive has the first `count` parts of the lab, as empty folders. */
  async function publish(count: number): Promise<LabHosts> {
    const [teacher, file] = [join(folder, 'teacher'), join(folder, 'class.tar')]
    const steps = mirrorStepsOf(parse(file, 'a'.repeat(64))).slice(0, count)
    for (const step of steps) await mkdir(await folderOf(teacher, step), { recursive: true })
    await writeArchive(file, { steps, addImages: async () => [] }, buildOptions(teacher))
    vi.stubEnv('XDG_CACHE_HOME', join(folder, 'student'))
    // Without root and RootlessKit, a build is refused before it starts.
    writeProgram(folder, 'rootlesskit', 'exit 1')
    vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
    stubUser('ordinary')
    return parse('class.tar', (await hashOfFile(file, 'sha256', 'hex')).toUpperCase())
  }

  async function up(lab: LabHosts, check = false): Promise<readonly string[]> {
    const provider = async () => strictProvider({ a: { is: 'absent' } })
    const { events } = await performSteps([mirror()], { lab, provider, options: { check } })
    return events.flatMap(event => (event.type === 'resource.end' ? (event.failure?.code ?? event.outcome) : []))
  }

  test('imports it in place of a build, and then no longer needs it', async () => {
    const lab = await publish(2)
    expect(await up(lab, true)).toEqual(['would-change'])
    expect(await up(lab)).toEqual(['changed'])
    await rm(join(folder, 'class.tar'))
    expect(await up(lab)).toEqual(['ok'])
  })

  test('goes on to build what it lacks', async () => {
    expect(await up(await publish(1))).toEqual(['mirror-needs-root'])
  })

  test('stops if it cannot be read and parts are missing', async () => {
    const lab = await publish(2)
    await rm(join(folder, 'class.tar'))
    expect(await up(lab)).toEqual(['mirror-archive-unreadable'])
  })

  test('only warns if it cannot be read and only images are missing', async () => {
    vi.stubEnv('XDG_CACHE_HOME', folder)
    const gone = { archive: join(folder, 'gone.tar'), sha256: 'a'.repeat(64) }
    const lab: LabHosts = { ...labOf(['a'], { registry: ['a'] }), provider: 'local', source: 'mirror', mirror: gone }
    for (const step of mirrorStepsOf(lab))
      await mkdir(await folderOf(join(folder, 'andamio'), step), { recursive: true })
    const provider = async () => strictProvider({ a: { is: 'absent' } })
    const { exit, events } = await performSteps([mirror()], { lab, provider })
    expect(exit).toBe(0)
    expect(events).toContainEqual(
      expect.objectContaining({ level: 'warning', text: expect.stringContaining('images are built here instead') }),
    )
  })

  test.each([
    ['ftp://example.org/class.tar', 'a'.repeat(64), 'http or https URL'],
    ['https://[/class.tar', 'a'.repeat(64), 'http or https URL'],
    ['class.tar', 'abc', '64 hex digits'],
  ])('%s with %s is refused', (archive, sha256, expected) => {
    expect(JSON.stringify(catchProblems(() => parse(archive, sha256)))).toContain(expected)
  })
})
