import assert from 'node:assert'
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect } from 'vitest'
import { openCa } from '../../engine/pki/authority.ts'
import type { DebianRelease } from '../../engine/provider/apt-sources.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { images, versions } from '../../kube/versions.ts'
import { buildMirror, stepsToBuild } from '../../mirror/build-mirror.ts'
import { parseImageReference } from '../../mirror/images/image.ts'
import { mirrorSource, mirrorState, type ServeOptions, startMirror, stopMirror } from '../../mirror/serve.ts'
import { isBuilt } from '../../mirror/step-key.ts'
import { firstLabSteps, mirrorSteps } from '../../mirror/steps.ts'
import { firstUp } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

// Builds missing parts of the mirror, serves it, and reads it with the tools that hosts use: the real apt, and a client
// that checks every digest. Then kills its builds and starts them again.   npm run e2e -- mirror   (root)
const run = promisify(execFile)
const signal = new AbortController().signal
const address = '127.0.0.40'
/** Steps that are built within seconds, for the kills; each uses other tools (apt, gcc, gpg). */
const quickSteps = ['pause', 'apt-keys', 'registry-program', 'image-programs']
const kills = 8
const folder = useSharedFolder()
let options: ServeOptions

beforeAll(async () => {
  options = {
    address,
    stateFolder: folder,
    cacheFolder: cacheFolder(),
    authority: await openCa(folder, 'proof'),
  }
})

step(
  'missing parts are built, and a second call does nothing',
  async () => {
    await buildMirror(
      { cacheFolder: cacheFolder(), signal, emit: event => event.type === 'notice' && say(event.text) },
      firstLabSteps,
    )
    expect(await stepsToBuild(cacheFolder(), firstLabSteps), 'steps that are still missing').toEqual([])
    const begun = performance.now()
    await run('npx', ['andamio', 'mirror'], { cwd: project })
    figure('second call', (performance.now() - begun) / 1000, { atMost: 3 }, 's')
    const looks = await Promise.all(mirrorSteps.map(look))
    figure('the longest check whether a step is built', Math.max(...looks), { atMost: 50 }, 'ms')
  },
  firstUp,
)

step('both servers start once, and keep running', async () => {
  expect(await mirrorState(options), 'before').toEqual({ apt: 'stopped', registry: 'stopped' })
  await startMirror(options, signal)
  expect(await mirrorState(options), 'after').toEqual({ apt: 'running', registry: 'running' })
  await startMirror(options, signal)
})

step('the real apt accepts every package, with the pinned keys', async () => {
  const apt = await aptOf('bookworm')
  await apt('update')
  await apt('download', ...['kubeadm', 'kubelet', 'kubectl'].map(name => `${name}=${versions.kubernetes.version}-1.1`))
  await apt('download', 'kubernetes-cni', 'containerd.io')
  const newer = await aptOf('trixie')
  await newer('update')
  await newer('download', 'containerd.io')
})

step('every image has its upstream name, and blobs with the right digests', async () => {
  for (const reference of Object.values(images)) await pull(reference)
  const push = await curl(
    ['--request', 'POST', '--output', '/dev/null', '--write-out', '%{http_code}'],
    '/v2/x/blobs/uploads/',
  )
  expect(push.toString(), 'status of a push').toBe('405')
})

step('both servers stop, and leave nothing', async () => {
  await stopMirror(folder)
  expect(await mirrorState(options), 'after').toEqual({ apt: 'stopped', registry: 'stopped' })
  assert(!(await run('ss', ['-ltn'])).stdout.includes(address), 'nothing listens on the port')
})

step(`a build that was killed ${kills} times is complete in the end`, async () => {
  const cache = join(folder, 'cache')
  for (let kill = 1; kill <= kills; kill++) {
    const build = buildQuickSteps(cache)
    const milliseconds = Math.round(Math.random() * 4000)
    const ended = await Promise.race([once(build, 'close'), pause(milliseconds, undefined)])
    say(ended ? `kill ${kill} was too late: everything was built` : `killed after ${milliseconds} ms`)
    if (!ended) build.kill('SIGKILL')
    await (ended ?? once(build, 'close'))
  }
  const [status] = (await once(buildQuickSteps(cache), 'close')) as [number | null]
  expect(status, 'exit status of the run after the kills').toBe(0)
  for (const step of mirrorSteps.filter(({ name }) => quickSteps.includes(name)))
    assert(await isBuilt(cache, step), `${step.name} is built`)
})

async function look(step: (typeof mirrorSteps)[number]): Promise<number> {
  const begun = performance.now()
  await isBuilt(cacheFolder(), step)
  return performance.now() - begun
}

/** Runs apt with its own lists and keys, and the mirror as its only source. */
async function aptOf(release: DebianRelease): Promise<(...args: string[]) => Promise<unknown>> {
  const home = join(folder, `apt-${release}`)
  for (const name of ['lists/partial', 'archives/partial']) await mkdir(join(home, name), { recursive: true })
  const source = await mirrorSource(options)
  const minor = versions.kubernetes.version.split('.').slice(0, 2).join('.')
  const repositories = [
    { ...source.kubernetes, name: 'kubernetes', tail: `/core:/stable:/v${minor}/deb/ /` },
    { ...source.docker, name: 'docker', tail: `/linux/debian ${release} stable` },
  ]
  const lines = repositories.map(({ name, url, tail }) => `deb [signed-by=${join(home, name)}.asc] ${url}${tail}\n`)
  await writeFile(join(home, 'sources.list'), lines.join(''))
  for (const { name, key, fingerprint } of repositories) {
    const file = join(home, `${name}.asc`)
    await writeFile(file, key)
    assert(
      (await run('gpg', ['--show-keys', '--with-colons', file])).stdout.includes(fingerprint),
      `${name} has the pinned key`,
    )
  }
  const settings = {
    'Dir::Etc::SourceList': join(home, 'sources.list'),
    'Dir::Etc::SourceParts': '/dev/null',
    'Dir::State::Lists': join(home, 'lists'),
    'Dir::Cache': home,
    'APT::Sandbox::User': 'root',
    'APT::Update::Error-Mode': 'any',
  }
  const given = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  return (...args) => run('apt-get', [...given, ...args], { cwd: home })
}

async function pull(reference: string): Promise<void> {
  const { name, tag } = parseImageReference(reference)
  const accept = ['--header', 'Accept: application/vnd.oci.image.manifest.v1+json']
  const manifest = JSON.parse((await curl(accept, `/v2/${name}/manifests/${tag}`)).toString()) as Manifest
  for (const { digest, size } of [manifest.config, ...manifest.layers]) {
    const blob = await curl([], `/v2/${name}/blobs/${digest}`)
    expect([sha256(blob), blob.length], `digest of a blob of ${reference}`).toEqual([digest, size])
  }
}

interface Manifest {
  readonly config: { readonly digest: string; readonly size: number }
  readonly layers: readonly { readonly digest: string; readonly size: number }[]
}

/** Connects to the URL that hosts use, and trusts only the lab's CA. */
async function curl(args: readonly string[], path: string): Promise<Buffer> {
  const registry = Object.values((await mirrorSource(options)).mirrors)[0]
  const all = [
    '--silent',
    '--show-error',
    '--cacert',
    join(folder, 'pki', 'ca.crt'),
    ...args,
    `${registry?.url}${path}`,
  ]
  return (await run('curl', all, { encoding: 'buffer', maxBuffer: 1 << 28 })).stdout
}

/** Builds in a process of its own, which can be killed. */
function buildQuickSteps(cache: string): ReturnType<typeof spawn> {
  const at = (path: string) => JSON.stringify(join(project, path))
  const program = `
    const { buildSteps } = await import(${at('mirror/build-mirror.ts')})
    const { mirrorSteps } = await import(${at('mirror/steps.ts')})
    const steps = mirrorSteps.filter(step => ${JSON.stringify(quickSteps)}.includes(step.name))
    await buildSteps(steps, { cacheFolder: ${JSON.stringify(cache)}, emit() {}, signal: new AbortController().signal })`
  return spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: 'inherit',
    cwd: project,
  })
}

afterAll(() => stopMirror(folder))
