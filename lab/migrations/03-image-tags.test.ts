import { chmodSync, rmSync, statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { labOf } from '../../engine/play/testing/lab.ts'
import { createRun } from '../../engine/play/testing/runs.ts'
import { present } from '../../engine/resource/resource.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { buildContext, matchesTag } from '../../kube/images/context.ts'
import { withParents } from '../../kube/images/context-files.ts'
import { currentVersions } from '../../kube/lab-versions.ts'
import { readBuildLog, recordBuild, updateBuildLog } from '../../kube/registry/builds.ts'
import { systemsFact } from '../../kube/systems/system.ts'
import type { LabParts } from '../../mirror/lab-parts.ts'
import { allImages, referenceOf } from '../../roles/images/role.ts'
import { removeOldBuilds } from '../commands/up/old-builds.ts'
import { partsOfRun, withLabParts } from '../steps/sources/parts.ts'
import { confirmUpdate } from '../steps/sources/update.ts'
import { keepUnloggedImages, keepUserImages } from './03-image-tags.ts'

const folder = useEmptyFolder()
const stateFolder = useEmptyFolder()
const page = join(folder, 'html/index.html')
const build = { name: 'web', folder, dockerfile: join(folder, 'Dockerfile') }
const currentTag = (): string => buildContext(build, 'linux/amd64').tag

/** What 0.8.0 computes for the files below. */
const earlierTag = '060c7db5a6f91f32'

/** The log as 0.8.0 writes it. */
function logEarlierBuild(time: number): void {
  const builds = [{ name: 'web', tag: earlierTag, digest: `sha256:${'0'.repeat(64)}`, time: new Date(time) }]
  writeFiles(stateFolder, { 'builds.json': JSON.stringify({ builds, pushesSinceCollection: 1, backups: {} }) })
  chmodSync(join(stateFolder, 'builds.json'), 0o600)
}

let warnings: string[] = []

beforeEach(() => {
  warnings = []
  writeFiles(folder, { Dockerfile: 'FROM scratch\nCOPY html /html\n', 'html/index.html': 'hola\n' })
  chmodSync(page, 0o600)
  logEarlierBuild(Date.now() + 60_000)
})

const start = (check: boolean) =>
  createRun({
    lab: { ...labOf(['a']), groups: new Map([['registry', ['a']]]) },
    stateFolder,
    options: { check },
    emit: event => void (event.type === 'notice' && event.level === 'warning' && warnings.push(event.text)),
    known: { [systemsFact]: [{ name: 'shop', vars: {}, use: () => ({ builds: { web: build } }) }] },
  })

/** Performs the steps of `up` that concern the log, and returns the tag that is pushed and deployed. */
async function up({ check = false, update = false, inRegistry = '' } = {}): Promise<string | undefined> {
  const run = start(check)
  for (const step of [keepUserImages({ isUpdate: update }), ...withLabParts([])])
    if (step.offline) await step.perform(run)
  vi.spyOn(partsOfRun(run), 'stored', 'get').mockReturnValue({} as LabParts)
  vi.spyOn(run.hosts, 'takesPart').mockReturnValue(true)
  const reach = { ...run.reach(), readOn: async () => present(inRegistry) }
  vi.spyOn(run, 'reach').mockReturnValue(reach)
  await keepUnloggedImages(run)
  const view = run.view('a')
  const tag = allImages(view).find(({ name }) => name === 'web')?.tag
  await removeOldBuilds().perform(run)
  expect(referenceOf(view, buildContext(build, 'linux/amd64'))).toBe(`registry.lab.internal/web:${tag}`)
  return tag
}

test('an app of 0.8.0 keeps its image, and a plan records nothing', async () => {
  const log = await readBuildLog(stateFolder)
  expect(await up({ check: true })).toBe(earlierTag)
  expect(await readBuildLog(stateFolder)).toEqual(log)
  expect([await up(), await up()]).toEqual([earlierTag, earlierTag])
  expect(warnings).toEqual([])
})

test.each([
  ["a file's mode", () => chmodSync(page, 0o644)],
  ["a folder's mode", () => chmodSync(join(folder, 'html'), 0o777)],
  ['a file', () => writeFiles(folder, { 'html/index.html': 'adiós\n' })],
])('it gets a new image once %s changes', async (_, change) => {
  await up()
  change()
  expect(await up()).toBe(currentTag())
})

test('the earlier image does not return with the earlier modes, because it may have had others', async () => {
  await up()
  chmodSync(page, 0o644)
  await up()
  chmodSync(page, 0o600)
  expect(await up()).toBe(currentTag())
})

test.each([
  ['a new checkout', () => undefined],
  ['cp -a or chown', () => utimesSync(page, 1, 1)],
  ['chmod', () => chmodSync(page, 0o644)],
])('after %s before the first run, the modes are unknown: the image stays, with one warning', async (_, change) => {
  logEarlierBuild(Date.now() - 60_000)
  change()
  expect([await up(), await up()]).toEqual([earlierTag, earlierTag])
  expect(warnings).toEqual([expect.stringMatching(/has built web.*modes.*up\S* --update$/)])
})

test('a lab that 0.8.0 has restored keeps the image in its registry, which garbage collection does not know', async () => {
  await updateBuildLog(stateFolder, () => ({ builds: [] }))
  expect(await up({ check: true })).toBe(currentTag())
  expect([await up({ inRegistry: earlierTag }), await up()]).toEqual([earlierTag, earlierTag])
  expect([warnings.length, (await readBuildLog(stateFolder)).builds]).toEqual([1, []])
  chmodSync(page, 0o644)
  expect(await up({ inRegistry: earlierTag })).toBe(currentTag())
})

test('an update gives it a new image for good', async () => {
  await up()
  expect([await up({ update: true }), await up()]).toEqual([currentTag(), currentTag()])
})

test('an update names the image as long as the lab has the earlier one', async () => {
  async function planUpdate(): Promise<readonly string[]> {
    const run = start(true)
    const parts = {
      source: 'upstream',
      versions: currentVersions,
      parts: {},
      images: {},
      officialImages: {},
    } as LabParts
    vi.spyOn(partsOfRun(run), 'stored', 'get').mockReturnValue(parts)
    partsOfRun(run).isUpdate = true
    await confirmUpdate(run, parts)
    return run.ending.reminders
  }
  expect(await planUpdate()).toEqual([expect.stringContaining('replaces the pods of web')])
  await up({ update: true })
  expect(await planUpdate()).toEqual([expect.stringContaining('replaces no pod')])
})

test('an image that 0.9.0 has built with the umask 002 stays for a user with 022, until a file changes', async () => {
  const setModes = (umask: number) => {
    chmodSync(join(folder, 'html'), 0o777 & ~umask)
    for (const file of [page, build.dockerfile]) chmodSync(file, 0o666 & ~umask)
  }
  /** What 0.9.0 computes. */
  const tag = '493afe236a852896'
  setModes(0o002)
  await updateBuildLog(stateFolder, () => ({ current: { web: { tag, sources: tag } } }))
  expect(await up()).toBe(tag)
  setModes(0o022)
  expect(await up()).toBe(tag)
  writeFiles(folder, { 'html/index.html': 'adiós\n' })
  expect(await up()).toBe(currentTag())
})

describe('an image of 0.9.0, whose tag covers the installation in its build context', () => {
  /** What 0.9.0 computes for the files below. */
  const tag = '8d5cbcc87087cec6'
  const files = {
    Dockerfile: 'FROM scratch\nCOPY . /\n',
    'html/index.html': 'hola\n',
    'andamio.yaml': 'apps: { shop: . }\n',
    'node_modules/andamio/package.json': '{ "version": "0.9.0" }\n',
  }

  /** Writes a file whose ctime is after the build. */
  const writeLater = (path: string, content: string) =>
    vi.waitFor(async () => {
      writeFiles(folder, { [path]: content })
      const { builds } = await readBuildLog(stateFolder)
      expect(Math.floor(statSync(join(folder, path)).ctimeMs)).toBeGreaterThan(Date.parse(builds[0]?.time ?? ''))
    })
  const install = () => writeLater('node_modules/andamio/package.json', '{ "version": "0.10.0" }\n')

  beforeEach(async () => {
    writeFiles(folder, files)
    for (const path of withParents(Object.keys(files))) chmodSync(join(folder, path), 0o755)
    const builds = [{ name: 'web', tag, digest: `sha256:${'0'.repeat(64)}`, time: new Date().toISOString() }]
    await updateBuildLog(stateFolder, () => ({ builds, current: { web: { tag, sources: tag } } }))
  })

  test('stays, and then through any change of the inventory', async () => {
    expect(await up()).toBe(tag)
    await writeLater('andamio.yaml', '# edited\n')
    expect(await up()).toBe(tag)
  })

  test('stays after a new release was installed there, until a file is deleted', async () => {
    await install()
    expect(await up()).toBe(tag)
    rmSync(join(folder, 'html'), { recursive: true })
    expect(await up()).toBe(currentTag())
  })

  test('is replaced if a source has changed too', async () => {
    await install()
    await writeLater('html/index.html', 'adiós\n')
    expect(await up()).toBe(currentTag())
  })
})

test('sources that were edited during their build get another tag when the edit is undone, and keep it', async () => {
  writeFiles(folder, { 'html/index.html': 'first\n', 'html/up.log': '' })
  const context = buildContext(build, 'linux/amd64')
  expect(await up()).toBe(context.tag)
  writeFiles(folder, { 'html/up.log': 'PLAY' })
  expect(matchesTag(context)).toBe(true)
  writeFiles(folder, { 'html/index.html': 'second\n' })
  expect(matchesTag(context)).toBe(false)
  const [digest, time] = [`sha256:${'1'.repeat(64)}`, new Date().toISOString()]
  await recordBuild(stateFolder, { name: 'web', tag: context.tag, digest, time, isMixed: true })

  writeFiles(folder, { 'html/index.html': 'first\n', 'html/up.log': '' })
  expect(currentTag()).toBe(context.tag)
  const tag = await up()
  expect(tag).not.toBe(context.tag)
  expect([await up(), await up({ update: true })]).toEqual([tag, tag])
})

test('a log that is older than the run is a source', () => {
  writeFiles(folder, { 'html/access.log': 'first' })
  utimesSync(join(folder, 'html/access.log'), 1, 1)
  const context = buildContext(build, 'linux/amd64')
  writeFiles(folder, { 'html/access.log': 'second' })
  expect(matchesTag(context)).toBe(false)
})
