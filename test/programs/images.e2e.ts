import assert from 'node:assert'
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, expect } from 'vitest'
import { noOtherTargets } from '../../engine/play/testing/reach.ts'
import type { Emit } from '../../engine/report/events.ts'
import type { HostWriter } from '../../engine/resource/host.ts'
import { present } from '../../engine/resource/resource.ts'
import { template } from '../../engine/resources/template.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { withBuiltImage } from '../../kube/images/build.ts'
import { listNamed, type NamedBuild, namesInRegistry } from '../../kube/images/built-names.ts'
import { imageContext } from '../../kube/images/context.ts'
import { image } from '../../kube/images/image.ts'
import { linksScript, parseLinks } from '../../kube/images/loaded-in-registry.ts'
import { runTool, tryTool } from '../../kube/images/tool.ts'
import { RegistryClient } from '../../kube/registry/client.ts'
import { labRegistry, openRegistryIdentity, pullLogin, type RegistryIdentity } from '../../kube/registry/identity.ts'
import { registry } from '../../kube/registry/target.ts'
import { mirrorArtifacts } from '../../mirror/artifacts.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { registryProgram } from '../../mirror/image-programs.ts'
import { needImageBuilder } from '../support/image-builder.ts'
import { figure, say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

// Builds the probe's image with the tools of this machine, pushes it to a real registry with the role's own
// configuration files, and inspects the result.   npm run e2e -- images   (needs root and Go)
const address = '127.0.0.1'
const context = imageContext('probe', 'linux/amd64')
const wish = image(context)
const reach = {
  lab: 'proof',
  hostsOf: () => ['nfs'],
  addressOf: () => address,
  readOn: async () => present('there\n'),
  ...noOtherTargets,
}
const running: ReturnType<typeof spawn>[] = []
const folder = useSharedFolder()
let identity: RegistryIdentity

step('the probe passes its own tests', async () => {
  await runTool('go', ['test', './...'], { cwd: join(project, 'images/probe'), timeoutSeconds: 300 })
})

step('the registry runs with the role’s configuration files', async () => {
  identity = await openRegistryIdentity(folder, 'proof', address)
  const emit: Emit = event => event.type === 'notice' && say(event.text)
  await buildMirror({ cacheFolder: cacheFolder(), signal: reach.signal, emit }, [registryProgram])
  await needImageBuilder()
  await mkdir(join(folder, 'store'))
  await writeFile(join(folder, 'tls.crt'), identity.certificate)
  await writeFile(join(folder, 'tls.key'), identity.key.reveal(), { mode: 0o600 })
  await writeFile(join(folder, 'htpasswd'), identity.passwordFile.reveal(), { mode: 0o600 })
  await writeFile(join(folder, 'pull.htpasswd'), identity.pullPasswordFile.reveal(), { mode: 0o600 })
  await serve('pull', labRegistry.pullPort)
  await serve('push', labRegistry.pushPort)
})

step('a missing image is absent, and one push adds it', async () => {
  const session = await open()
  expect(await look(session.reader), 'tag before the push').toBe('absent')
  const began = performance.now()
  await wish.apply(session.writerFor('registry'), { is: 'absent' })
  figure('build and push of the probe', (performance.now() - began) / 1000, { atMost: 120 }, 's')
  expect(await look(session.reader), 'tag after the push').toBe('present')
  await session.close()
})

step('a second build gives the same layers', async () => {
  const before = await manifestLayers()
  const session = await open()
  await wish.apply(session.writerFor('registry'), { is: 'absent' })
  await session.close()
  expect(await manifestLayers(), 'the layers').toEqual(before)
})

step('the image has only the static program, and runs as an unprivileged user', async () => {
  const manifest = await get(`manifests/${context.tag}`)
  const config = JSON.parse((await get(`blobs/${JSON.parse(manifest).config.digest}`)).toString())
  expect(config.config.User, 'the user').toBe('10001:10001')
  expect(config.config.Entrypoint, 'entry point').toEqual(['/probe'])
  expect(config.rootfs.diff_ids.length, 'number of layers').toBe(1)
})

step('a second repository gets the blobs of the first without an upload', async () => {
  const session = await open()
  const writer = session.writerFor('registry')
  await withBuiltImage(context, async built => {
    await writer.push('first', context.tag, built)
    const unreadable = built.blobs.map(({ digest, bytes }) => ({ digest, bytes, file: join(folder, 'missing') }))
    await writer.push('twin', context.tag, { ...built, blobs: unreadable })
    expect(await session.reader.digestOf('twin', context.tag)).toEqual(present(built.manifest.digest))
  })
  await session.close()
})

step('a build gets a name with the same layers, and gives it back', async () => {
  const session = await open()
  const [writer, store] = [session.writerFor('registry'), join(folder, 'store')]
  const run = (script: string) => runTool('sh', ['-ec', script], { timeoutSeconds: 20 })
  const readLinks = async () => parseLinks(await run(linksScript(store)))
  async function converge(wanted: readonly NamedBuild[], ...dropped: string[]): Promise<void> {
    const [resource, will] = [namesInRegistry({ folder: store, wanted, dropped }), { change: () => false }]
    await resource.apply({ run, on: async () => writer } as unknown as HostWriter, present(await readLinks()), will)
    expect(resource.diff(present(await readLinks()), will)).toEqual([])
  }
  const name = 'localhost:5000/ana/probe:v1'
  await converge([{ name, build: context }])
  const { digest, content } = await writer.manifestOf('loaded/localhost_5000/ana/probe', 'v1')
  expect(listNamed(await readLinks())).toEqual([{ name, digest }])
  const [named, built] = [content, await get(`manifests/${context.tag}`)].map(text => JSON.parse(String(text)))
  expect(named.layers).toEqual(built.layers)
  expect(named.config.digest).not.toBe(built.config.digest)
  await converge([], name)
  expect(await readLinks()).toEqual({})
  await session.close()
})

step("the nodes' login permits no push, and there is no pull without it", async () => {
  const place = { address, name: labRegistry.name, ca: identity.ca }
  const content = await readFile(join(project, 'package.json'))
  const digest = `sha256:${createHash('sha256').update(content).digest('hex')}`
  const blobs = [{ digest, bytes: content.length, file: join(project, 'package.json') }]
  const untrusting = { manifest: { mediaType: 'x', content, digest }, blobs }
  const statusOf = (port: number) =>
    new RegistryClient({ ...place, port, login: pullLogin(identity.password) }).push('probe', 'x', untrusting).then(
      () => 200,
      error => error.status,
    )
  expect(await statusOf(labRegistry.pullPort), 'a push to the pull port').toBe(405)
  expect(await statusOf(labRegistry.pushPort), 'a push to the push port').toBe(401)
  const anonymous = new RegistryClient({ ...place, port: labRegistry.pullPort })
  await expect(anonymous.digestOf('probe', context.tag)).rejects.toMatchObject({ status: 401 })
})

step('a registry with another certificate gets no request', async () => {
  const other = await openRegistryIdentity(join(folder, 'other'), 'other', address)
  const client = new RegistryClient({ address, port: labRegistry.pullPort, name: labRegistry.name, ca: other.ca })
  const output = await client.digestOf('probe', context.tag).catch(error => (error as Error).message)
  assert(
    typeof output === 'string' && /unable to|self-signed|certificate/.test(output),
    `the connection is refused, not ${output}`,
  )
})

async function open() {
  const session = await registry.open({ ...reach, stateFolder: folder })
  if (session.is !== 'present') throw new Error(`the registry is ${session.is}`)
  return session.state
}

async function look(reader: Awaited<ReturnType<typeof open>>['reader']): Promise<string> {
  if (wish.probe.of !== 'api') throw new Error('an image resource is probed in a registry')
  return (await wish.probe.read(reader)).is
}

/** Returns the role's template with this folder in place of the host's. */
async function serve(verb: 'push' | 'pull', port: number): Promise<void> {
  const data = { folder: join(folder, 'store'), address, port, name: labRegistry.name }
  const text = template(join(project, `roles/registry/${verb}.yml`), data) as string
  await writeFile(join(folder, `${verb}.yml`), text.replaceAll('/etc/docker/registry', folder))
  const program = (await mirrorArtifacts(cacheFolder())).registryProgram
  const child = spawn(program, ['serve', join(folder, `${verb}.yml`)], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  running.push(child)
  let output = ''
  child.stderr?.on('data', text => {
    output += String(text)
  })
  child.on('error', error => {
    output += error.message
  })
  const limit = Date.now() + 20_000
  while (Date.now() < limit && child.exitCode === null) {
    const answer = await curl(['-o', '/dev/null', '-w', '%{http_code}', `https://${address}:${port}/v2/`])
    if (answer.stdout.toString() === '401') return
    await pause(100)
  }
  throw new Error(`the ${verb} port of the registry did not answer within 20 s: ${output}`)
}

const curl = (args: readonly string[]) =>
  tryTool('curl', ['-s', '--cacert', join(folder, 'pki/ca.crt'), ...args], { timeoutSeconds: 20 })

async function get(path: string): Promise<string> {
  const accept = 'Accept: application/vnd.oci.image.manifest.v1+json'
  const url = `https://${address}:${labRegistry.pullPort}/v2/probe/${path}`
  const { user, password } = pullLogin(identity.password)
  const { code, stdout, stderr } = await curl(['-f', '-u', `${user}:${password.reveal()}`, '-H', accept, url])
  if (code !== 0) throw new Error(`${url}: ${stderr || `curl ended with ${code}`}`)
  return stdout
}

const manifestLayers = async (): Promise<readonly string[]> =>
  JSON.parse(await get(`manifests/${context.tag}`)).layers.map(({ digest }: { digest: string }) => digest)

afterAll(() => {
  for (const child of running) child.kill()
})
