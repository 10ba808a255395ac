// The parts are folders under their real keys. Nothing can be compiled: the user is not root, and lacks RootlessKit.

import { execFileSync } from 'node:child_process'
import fs, { cpSync, existsSync, mkdirSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { hashOfFile } from '../../../engine/archive/hash-of-file.ts'
import type { LabHosts } from '../../../engine/inventory/lab.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { labOf, strictProvider } from '../../../engine/play/testing/lab.ts'
import { performSteps } from '../../../engine/play/testing/runs.ts'
import type { Found } from '../../../engine/provider/provider.ts'
import { cacheFolder, stateFolder } from '../../../engine/state/folders.ts'
import { write, writeProgram } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder, useStateHome } from '../../../engine/testing/scratch.ts'
import { imageContext } from '../../../kube/images/context.ts'
import { releasedBuildOf } from '../../../kube/images/released.ts'
import { currentVersions } from '../../../kube/lab-versions.ts'
import { crdsFileIn } from '../../../kube/manifest/gateway/crds.ts'
import { packageOf } from '../../../kube/source.ts'
import { systemsFact } from '../../../kube/systems/system.ts'
import { writeArchive } from '../../../mirror/archive/export.ts'
import { importedFile, unrecordedSets } from '../../../mirror/earlier-parts.ts'
import { gatewayCrds } from '../../../mirror/gateway-api.ts'
import { flannelProgram } from '../../../mirror/go-modules.ts'
import { listKeptParts } from '../../../mirror/lab-links.ts'
import { partsFile, readLabParts } from '../../../mirror/lab-parts.ts'
import { findStaleParts } from '../../../mirror/prune.ts'
import { existingPart } from '../../../mirror/step.ts'
import { folderOf, pathOfPart } from '../../../mirror/step-key.ts'
import { mirrorSteps, stepsOfAllVersions } from '../../../mirror/steps.ts'
import { buildOptions } from '../../../mirror/testing/fixtures.ts'
import { imageOf } from '../../../roles/images/role.ts'
import { systems } from '../../inventory/lab-systems.ts'
import { readOrInferParts } from '../../migrations/02-parts-record.ts'
import { remindOfDefects } from '../../migrations/06-known-defects.ts'
import { mirror, planMirror } from './mirror.ts'
import { keepVersionOfBackup, recordParts, recordUpgrade, withLabParts } from './parts.ts'
import { requestUpdate } from './update.ts'

suiteNeeds('linux')
useStateHome()
const folder = useEmptyFolder()

const [released] = unrecordedSets
const releasedSteps = mirrorSteps.map(({ name }) => existingPart(name, released.parts[name] ?? ''))
const oldKernel = 'kernel/a3894177224d539e'
const fixedKernel = 'TLB shootdown timed out'

const labWith = ({ cpus = 2, version = '' } = {}): LabHosts => ({
  ...labOf(['cp'], { 'control-plane': ['cp'], registry: ['cp'] }),
  provider: 'local',
  source: 'mirror',
  settings: { hypervisor: 'uml' },
  hosts: [{ name: 'cp', groups: ['all', 'cluster'], size: { cpus }, vars: { kubernetes: { version } } }],
})
const state = () => stateFolder(labWith().name)
const record = () => readLabParts(state())

beforeEach(() => {
  vi.stubEnv('XDG_CACHE_HOME', join(folder, 'cache'))
  writeProgram(folder, 'rootlesskit', 'exit 1')
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
  vi.spyOn(process as Required<NodeJS.Process>, 'getuid').mockReturnValue(1000)
})

function writeReleasedCache(kernel = 'of 0.5.0', cache = cacheFolder()): void {
  for (const { part = '' } of releasedSteps) mkdirSync(pathOfPart(cache, part), { recursive: true })
  write(join(pathOfPart(cache, oldKernel), 'linux'), kernel)
}

function writeReleasedLab(kernel?: string): void {
  writeReleasedCache(kernel)
  for (const file of ['network.json', 'registry.json', 'mirror/registry.json']) write(join(state(), file), '{}')
}

const stepOf = (perform: (run: Run) => unknown): Step =>
  defineStep({ title: 'Test', perform: async run => void (await perform(run)) })
const update = requestUpdate({ values: {} } as Options)
const fail = stepOf(() => Promise.reject(new Error('the disk is full')))
/** Puts what the run would compile into the cache. */
const compile = stepOf(async run => {
  for (const step of (await planMirror(run)).missing)
    write(join(await folderOf(cacheFolder(), step), 'linux'), fixedKernel)
})

interface Scene {
  readonly lab?: LabHosts
  readonly host?: Found
  readonly check?: boolean
  readonly yes?: boolean
  readonly known?: Readonly<Record<string, unknown>>
  readonly before?: readonly Step[]
  readonly after?: readonly Step[]
}

async function up(scene: Scene = {}) {
  const { lab = labWith(), host = { is: 'stopped' }, check = false, yes = true, known = {} } = scene
  const { before = [], after = [] } = scene
  const seen: { kubelet?: unknown; probe?: string } = {}
  const look = stepOf(run => {
    seen.kubelet = packageOf(run.view('cp'), 'kubernetes', 'kubelet').version
    seen.probe = imageOf(run, 'probe').replace(/.*:/, '')
  })
  const { exit, events } = await performSteps(
    withLabParts([...before, mirror(), look, ...after, remindOfDefects()], !check),
    {
      lab,
      provider: async () => ({ ...strictProvider({ cp: host }), stop: () => new Map() }),
      options: { check, yes },
      known,
    },
  )
  const changes = events.flatMap(event => (event.type === 'resource.end' ? event.changes : []))
  const text = events.flatMap(event => (event.type === 'notice' ? event.text : [])).join('\n')
  const failure = events.flatMap(event => (event.type === 'run.end' && event.failure) || [])[0]
  return { exit, text, failure, changed: changes.map(({ attribute }) => attribute), ...seen }
}
const isNew = { host: { is: 'absent' } } as const
const noAdvice = expect.not.stringContaining('--update')
const currentProbe = imageContext('probe', 'linux/amd64').tag

describe('a lab of a release that recorded no parts', () => {
  test('builds nothing, keeps its versions, and names its defects, also after the cache was deleted', async () => {
    writeReleasedLab()
    const text = expect.stringMatching(/kernel of cp can lose writes.*Flannel 0.28.4.*up\S* --update/s)
    const expected = { exit: 0, kubelet: '1.36.3-*', probe: '85177da6b7b08ca1', text }
    expect(await up({ check: true })).toMatchObject(expected)
    expect(record()).toBeUndefined()
    expect(await up()).toMatchObject({ ...expected, changed: [] })
    rmSync(cacheFolder(), { recursive: true })
    expect(await up()).toMatchObject(expected)
    expect(existsSync(pathOfPart(cacheFolder(), oldKernel))).toBe(true)
  })

  test('is not warned of the kernel if its hosts have one CPU', async () => {
    writeReleasedLab()
    expect((await up({ lab: labWith({ cpus: 1 }) })).text).not.toContain('kernel')
  })

  test.each([
    ['of 0.5.0', true],
    [fixedKernel, false],
  ])('the kernel "%s" has a defect: %s; an update replaces it, with a restart', async (kernel, isFaulty) => {
    writeReleasedLab(kernel)
    expect((await up()).text.includes('kernel')).toBe(isFaulty)
    const { changed, text } = await up({ before: [update], check: true, host: { is: 'running' } as Found })
    expect([changed.includes('kernel'), text.includes('restarts cp')]).toEqual([true, true])
    expect(changed).not.toContain('go-kubernetes')
  })

  test('stays on its parts until an update has succeeded, and then keeps only its Kubernetes', async () => {
    writeReleasedLab()
    for (const scene of [{ before: [update] }, { before: [update, compile], after: [fail] }]) {
      expect((await up(scene)).exit).not.toBe(0)
      expect(await up()).toMatchObject({ exit: 0, changed: [], probe: '85177da6b7b08ca1' })
      expect([record()?.parts.kernel, listKeptParts(state()).includes(oldKernel)]).toEqual([oldKernel, true])
    }
    expect((await up({ before: [update] })).exit).toBe(0)
    expect(await up()).toMatchObject({ changed: [], text: noAdvice, probe: currentProbe })
    expect(record()?.versions).toEqual({ ...currentVersions, kubernetes: '1.36.3' })
    expect(listKeptParts(state())).not.toContain(oldKernel)
  })

  test('starts on its parts after a killed update, even without the cache', async () => {
    writeReleasedLab()
    // A kill leaves the state folder as it is at that moment, and runs no cleanup.
    const atKill = join(folder, 'at-kill')
    await up({ before: [update, compile], after: [stepOf(() => cpSync(state(), atKill, { recursive: true }))] })
    for (const path of [state(), cacheFolder()]) rmSync(path, { recursive: true })
    cpSync(atKill, state(), { recursive: true })
    write(`${partsFile(state())}.new`, '{ "release": ')
    write(join(state(), 'kept/removed/linux'), 'half deleted')
    expect(await up()).toMatchObject({ exit: 0, kubelet: '1.36.3-*', probe: '85177da6b7b08ca1' })
    expect([record()?.parts.kernel, existsSync(pathOfPart(cacheFolder(), oldKernel))]).toEqual([oldKernel, true])
    expect(await up({ before: [update, compile] })).toMatchObject({ exit: 0, probe: currentProbe })
  })

  test('starts on its parts while the disk that stopped its update is still full', async () => {
    writeReleasedLab()
    await up()
    const { renameSync } = fs
    vi.spyOn(fs, 'renameSync').mockImplementation((from, to) =>
      to === partsFile(state()) ? fs.writeFileSync('/dev/full', 'x') : renameSync(from, to),
    )
    expect(await up({ before: [update, compile] })).toMatchObject({
      failure: { code: 'disk-full' },
      text: expect.stringContaining('not complete'),
    })
    expect(await up()).toMatchObject({ exit: 0, changed: [], probe: '85177da6b7b08ca1' })
    expect([record()?.parts.kernel, listKeptParts(state()).includes(oldKernel)]).toEqual([oldKernel, true])
  })

  describe('with the file manager', () => {
    /** Writes a lab with an earlier image of the server, and returns its update. */
    async function prepareUpdate(variant: string, protect = false): Promise<Scene> {
      const groups = { 'control-plane': ['cp'], registry: ['cp'], storage: ['cp'], workers: ['cp'], cluster: ['cp'] }
      const vars = { 'file-manager': { variant } }
      const base = { ...labWith(), groups: labOf(['cp'], groups).groups, vars, protect }
      const lab = { ...base, hosts: base.hosts.map(host => ({ ...host, vars })) }
      const scene = { lab, known: { [systemsFact]: systems } }
      writeReleasedLab()
      await up({ ...scene, before: [compile] })
      const images = { 'file-manager-server linux/amd64': { tag: 'earlier' } }
      write(partsFile(state()), JSON.stringify({ ...record(), images }))
      return { ...scene, before: [update, compile] }
    }

    test('its earlier images need no base image of this release, until an update', async () => {
      const scene = { ...(await prepareUpdate('advanced2')), before: [] }
      const images = Object.fromEntries(
        ['broker', 'server'].map(name => [`file-manager-${name} linux/amd64`, { tag: 'earlier' }]),
      )
      write(partsFile(state()), JSON.stringify({ ...record(), images }))
      expect(await up({ ...scene, check: true })).toMatchObject({ changed: [] })
      expect((await up({ ...scene, before: [update], check: true })).changed).toContain('base-node-26-slim')
    })

    const files = /the volume "files" of Deployment \S+\/server-deployment/

    test.each([
      ['cannot-ask', { yes: false }, false],
      ['lab-protected', { yes: true }, true],
    ])('an update that deletes its files stops before the first change: %s', async (code, options, protect) => {
      const scene = await prepareUpdate('basic', protect)
      const earlier = record()
      expect(await up({ ...scene, ...options })).toMatchObject({
        failure: { code, cause: expect.stringMatching(files) },
        changed: [],
        text: expect.not.stringContaining('not complete'),
      })
      expect(record()).toEqual(earlier)
    })

    test.each([
      ['basic', true],
      ['advanced2', false],
    ])('check mode lists a loss for %s: %s', async (variant, isLost) => {
      const { text } = await up({ ...(await prepareUpdate(variant)), check: true })
      expect([text.includes('file-manager-server'), files.test(text)]).toEqual([true, isLost])
    })
  })

  test('gets its first policy agent only with a kernel that can label connections', async () => {
    const vars = { policies: { installed: true } }
    const lab = { ...labWith(), vars, hosts: labWith().hosts.map(host => ({ ...host, vars })) }
    const scene = { lab, known: { [systemsFact]: systems }, check: true }
    writeReleasedLab()
    await up()
    const config = join(pathOfPart(cacheFolder(), oldKernel), 'config')
    write(config, '# CONFIG_NF_CONNTRACK_LABELS is not set\n')
    expect((await up(scene)).failure).toMatchObject({ next: expect.stringContaining('--update') })
    expect((await up({ ...scene, before: [update] })).failure).toBeUndefined()
    const images = { 'policies linux/amd64': { tag: '801b683ea1c26b13' } }
    write(partsFile(state()), JSON.stringify({ ...record(), images }))
    expect(await up(scene)).toMatchObject({ failure: undefined, text: expect.stringContaining('policy agent drops') })
  })

  test.each([
    ['an earlier', 'earlier'],
    ['the current', releasedBuildOf(imageContext('ingress', 'linux/amd64'))?.tag],
  ])('with %s Traefik (%s), keeps its CRDs of Gateway API', async (_, tag) => {
    const vars = { ingress: { gatewayApi: 'always' } }
    const lab = { ...labWith(), vars, hosts: labWith().hosts.map(host => ({ ...host, vars })) }
    writeReleasedLab()
    await up()
    const crds = `${gatewayCrds.name}/0123456789abcdef`
    write(crdsFileIn(pathOfPart(cacheFolder(), crds)), '[]')
    const parts = { ...record()?.parts, [gatewayCrds.name]: crds }
    write(partsFile(state()), JSON.stringify({ ...record(), parts, images: { 'ingress linux/amd64': { tag } } }))
    const { failure, changed } = await up({ lab, known: { [systemsFact]: systems }, check: true })
    expect([failure, changed.includes(gatewayCrds.name)]).toEqual([undefined, false])
  })

  test('keeps a kernel that its hosts have booted, and lends it to a restored lab', async () => {
    writeReleasedLab()
    const boot = stepOf(run => recordParts(run, { hasBooted: true }))
    expect((await up({ before: [update, compile], after: [boot, fail] })).text).toContain('not complete')
    const onlyFlannel = /defects:\n- Flannel/
    expect((await up()).text).toMatch(onlyFlannel)
    rmSync(await folderOf(cacheFolder(), flannelProgram), { recursive: true })
    expect((await up({ ...isNew, before: [stepOf(run => keepVersionOfBackup(run, '1.36.3'))] })).text).toMatch(
      onlyFlannel,
    )
  })

  test('is affected neither by a new lab nor by pruning', async () => {
    writeReleasedLab()
    const other = await up({ ...isNew, lab: { ...labWith(), name: 'other' }, before: [compile] })
    expect(other).toMatchObject({ kubelet: `${currentVersions.kubernetes}-*`, probe: currentProbe, text: noAdvice })
    const listUnused = async (...labs: string[]) =>
      (
        await findStaleParts(cacheFolder(), stepsOfAllVersions, labs, lab => readOrInferParts(cacheFolder(), lab))
      ).flatMap(({ name, usedBy }) => (usedBy ? [] : name))
    expect(await listUnused(stateFolder('other'))).toContain(oldKernel)
    expect(await listUnused(state())).toEqual([])
    await up()
    expect([record()?.parts.kernel, await listUnused(state())]).toEqual([oldKernel, []])
  })
})

test('an edit of an image is built, but the changed sources of a new release wait for an update', async () => {
  writeReleasedLab()
  await up()
  const images = { 'probe linux/amd64': { tag: 'earlier', sources: 'before the change' } }
  write(partsFile(state()), JSON.stringify({ ...record(), images }))
  expect((await up()).probe).toBe(currentProbe)
  write(partsFile(state()), JSON.stringify({ ...record(), images, release: '0.0.1' }))
  expect(await up()).toMatchObject({ probe: 'earlier', text: expect.stringContaining('current sources: probe') })
})

test('a pinned version stays without its pin only if the upgrade has succeeded, and brings no new kernel', async () => {
  writeReleasedLab()
  const upgrade = { lab: labWith({ version: '1.37.3' }), before: [compile] }
  await up({ ...upgrade, after: [fail] })
  expect((await up()).kubelet).toBe('1.36.3-*')
  await up(upgrade)
  expect(await up()).toMatchObject({ kubelet: '1.37.3-*', changed: [] })
  expect(record()?.parts.kernel).toBe(oldKernel)
})

test('a version that all nodes have stays, even if an app fails afterwards', async () => {
  writeReleasedLab()
  const upgrade = { lab: labWith({ version: '1.37.3' }), before: [compile], after: [recordUpgrade(), fail] }
  await up({ ...upgrade, check: true })
  expect(record()).toBeUndefined()
  expect((await up(upgrade)).exit).not.toBe(0)
  expect(await up()).toMatchObject({ exit: 0, kubelet: '1.37.3-*', changed: [], probe: '85177da6b7b08ca1' })
  expect(record()?.parts.kernel).toBe(oldKernel)
})

describe('a lab of upstream', () => {
  const lab: LabHosts = { ...labWith(), provider: 'ec2', source: 'upstream' }
  const versions = { kubernetes: '1.36.6', containerd: '2.3.7', cniPlugins: '1.9.1', flannel: '0.28.10' }

  test('keeps its minor of Kubernetes without a pin, and its Flannel until an update', async () => {
    const software = { versions, createdWith: versions, images: {}, officialImages: {} }
    write(partsFile(state()), JSON.stringify({ ...software, release: '0.10.0', source: 'upstream', parts: {} }))
    expect((await up({ lab })).kubelet).toMatchObject({ what: 'newest 1.36 that is offered' })
    expect(record()?.versions).toEqual(versions)
    expect((await up({ lab, before: [update] })).text).toContain('the pods of flannel')
    expect(record()?.versions).toEqual({ ...currentVersions, kubernetes: '1.36.6' })
  })

  test('is not taken for a new one if it has a kubeconfig and no record', async () => {
    write(join(state(), 'kubeconfig'), '')
    expect((await up({ lab })).kubelet).toMatchObject({ what: 'newest 1.36 that is offered' })
  })
})

test('a damaged record is reported, and does not stop a command that builds nothing', async () => {
  write(partsFile(state()), '{')
  const perform = (buildsLab: boolean) => performSteps(withLabParts([]), { options: { traits: { buildsLab } } })
  expect((await perform(true)).events.at(-1)).toMatchObject({ failure: { code: 'parts-damaged' } })
  expect((await perform(false)).exit).toBe(0)
})

describe('a new lab', () => {
  test("gets its backup's version", async () => {
    await up({ ...isNew, before: [stepOf(run => keepVersionOfBackup(run, '1.37.3')), compile] })
    expect(await up()).toMatchObject({ kubelet: '1.37.3-*', changed: [] })
  })

  test("has its backup's version on record before its hosts exist, also if it needs no part", async () => {
    const lab: LabHosts = { ...labWith(), provider: 'ec2', source: 'upstream' }
    await up({ ...isNew, lab, before: [stepOf(run => keepVersionOfBackup(run, '1.37.3'))], after: [fail] })
    expect(record()?.versions.kubernetes).toBe('1.37.3')
  })

  test('reports a failed build, whatever an earlier release has left in the cache', async () => {
    writeReleasedCache()
    expect((await up(isNew)).failure).toBeDefined()
    expect(record()?.parts.kernel).not.toBe(oldKernel)
  })

  test('takes an image from an imported archive, unless it has a better source', async () => {
    await up({ ...isNew, lab: { ...labWith(), name: 'other' }, before: [compile] })
    const addImage = (tag: string) => write(join(cacheFolder(), `images/mirror/probe-${tag}.json`), '{}')
    const images = [{ name: 'probe', tag: 'earlier' }]
    writeReleasedCache()
    const steps = Object.fromEntries(Object.entries(released.parts).map(([name, part]) => [name, basename(part)]))
    write(importedFile(cacheFolder()), JSON.stringify({ release: '0.9.0', versions: released.versions, steps, images }))
    addImage('earlier')
    const scene = { ...isNew, check: true }
    expect(await up(scene)).toMatchObject({ probe: 'earlier', kubelet: `${currentVersions.kubernetes}-*`, changed: [] })
    expect((await up({ ...scene, before: [update] })).probe).toBe(currentProbe)
    const lab = { ...labWith(), mirror: { archive: join(folder, 'newer.tar'), sha256: 'a'.repeat(64) } }
    expect((await up({ ...scene, lab })).changed, "the inventory's archive is imported").toEqual(['images'])
    addImage('beforeAnEdit')
    expect((await up(scene)).probe).toBe(currentProbe)
  })

  test('with an archive that the code of 3b60f18 has written, which names no versions', async () => {
    const archive = fileURLToPath(new URL('../../migrations/fixtures/mirror-3b60f18.tar', import.meta.url))
    const lab = { ...labWith(), mirror: { archive, sha256: await hashOfFile(archive, 'sha256', 'hex') } }
    expect(await up({ ...isNew, lab })).toMatchObject({ exit: 0, kubelet: '1.36.3-*' })
  })

  test.each([
    ['', []],
    [', for a backup of that release', [stepOf(run => keepVersionOfBackup(run, '1.36.8'))]],
  ])('with an archive of 0.10.0, builds nothing and gets its versions%s', async (_, before) => {
    const [teacher, archive] = [join(folder, 'teacher'), join(folder, 'class.tar')]
    const versions = { kubernetes: '1.36.8', containerd: '2.3.7', cniPlugins: '1.9.1', flannel: '0.28.10' }
    const steps = releasedSteps.filter(({ name }) => name in released.parts)
    writeReleasedCache(fixedKernel, teacher)
    await writeArchive(archive, { steps, versions, addImages: async () => [] }, buildOptions(teacher))
    const relabel = `sed -i 's/"release": "[^"]*"/"release": "0.10.0"/' mirror.json`
    execFileSync('sh', ['-ec', `tar -xf class.tar; ${relabel}; tar -cf class.tar mirror.json *.gz`], { cwd: folder })
    const lab = { ...labWith(), mirror: { archive, sha256: await hashOfFile(archive, 'sha256', 'hex') } }
    expect(await up({ ...isNew, lab, before })).toMatchObject({ exit: 0, kubelet: '1.36.8-*' })
    expect(record()?.versions).toEqual(versions)
    expect(Object.values(released.parts)).toEqual(expect.arrayContaining(Object.values(record()?.parts ?? {})))
  })

  test.each([
    ['no versions, as up to 0.6.0', undefined, '0.6.0', '1.36.3-*'],
    ['the versions of an earlier release', { ...currentVersions, kubernetes: '1.36.1' }, '0.0.1', '1.36.1-*'],
    ['those of a later release', currentVersions, '99.0.0', undefined],
  ])('with an archive that has %s', async (_, versions, release, kubelet) => {
    const [teacher, archive] = [join(folder, 'teacher'), join(folder, 'class.tar')]
    writeReleasedCache('of 0.5.0', teacher)
    await writeArchive(archive, { steps: releasedSteps, versions, addImages: async () => [] }, buildOptions(teacher))
    const relabel = `sed -i 's/"release": "[^"]*"/"release": "${release}"/' mirror.json`
    execFileSync('sh', ['-ec', `tar -xf class.tar; ${relabel}; tar -cf class.tar mirror.json *.gz`], { cwd: folder })
    const lab = { ...labWith(), mirror: { archive, sha256: await hashOfFile(archive, 'sha256', 'hex') } }
    const result = await up({ ...isNew, lab })
    expect([result.kubelet, result.text.includes('not built')]).toEqual([kubelet, false])
  })
})

test('an update is refused for a part of the lab', () => {
  expect(() => requestUpdate({ limit: 'workers', values: {} } as Options)).toThrow('with --limit')
})
