import assert from 'node:assert'
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdir, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { credentials } from '../../course/systems/file-manager/variants.ts'
import { waitForOutput } from '../../engine/process/testing/children.ts'
import type { Emit } from '../../engine/report/events.ts'
import { Late } from '../../engine/resource/late.ts'
import type { Reach } from '../../engine/resource/probe.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { buildsFor } from '../../kube/images/build.ts'
import { imageContext } from '../../kube/images/context.ts'
import { image, selectImageRegistry } from '../../kube/images/image.ts'
import { runTool } from '../../kube/images/tool.ts'
import type { RegistryReader } from '../../kube/registry/target.ts'
import { CredentialsStore } from '../../kube/systems/credentials.ts'
import { buildEnvironmentOf } from '../../lab/steps/sources/mirror.ts'
import { mirrorArtifacts } from '../../mirror/artifacts.ts'
import { stepsForBase } from '../../mirror/base-images.ts'
import { buildMirror } from '../../mirror/build-mirror.ts'
import { registryProgram } from '../../mirror/image-programs.ts'
import { needImageBuilder } from '../support/image-builder.ts'
import { figure, say } from '../support/log.ts'
import { startTokenRegistry, type TokenRegistry } from '../support/outside/token-registry.ts'
import { type StoredImage, storedImage, unpack } from '../support/outside/unpacked.ts'
import { step } from '../support/step.ts'

// Builds the file manager's images with the tools of this machine, and pushes them to a real registry outside the lab,
// which requires tokens as Docker Hub does. Then runs them as user 10001 on a read-only root. Needs root.
// npm run e2e -- file-manager-images
const account = 'somebody'
const signal = new AbortController().signal
const contexts = ['broker', 'server'].map(name => imageContext(`file-manager/${name}`, 'linux/amd64'))
const { cache: _, ...workshop } = buildEnvironmentOf({ lab: { source: 'mirror' }, emit: () => undefined, signal })
const running: ChildProcess[] = []
let registry: TokenRegistry
const stored = new Map<string, StoredImage>()

const folder = useSharedFolder()
const passwordFile = join(folder, 'password')

step('a registry outside the lab is running', async () => {
  const emit: Emit = event => event.type === 'notice' && say(event.text)
  const bases = contexts.flatMap(buildsFor).flatMap(({ bases }) => bases)
  await buildMirror({ cacheFolder: cacheFolder(), signal, emit }, [
    registryProgram,
    ...bases.flatMap(({ reference }) => stepsForBase(reference)),
  ])
  await needImageBuilder()
  const program = (await mirrorArtifacts(cacheFolder())).registryProgram
  await writeFile(passwordFile, 'a password\n', { mode: 0o600 })
  registry = await startTokenRegistry(program, folder, account, 'a password')
})

for (const context of contexts) {
  step(`${context.name} is pushed to the account, and found there`, async () => {
    const place = selectImageRegistry({ registry: registry.name, account, passwordFile, caFile: registry.caFile })
    const wish = image(context, place, new Late('workshop', () => workshop))
    expect(wish.id, 'the name').toBe(`${registry.name}/${account}/${context.name}`)
    const session = await place.target.open({ mayWrite: async () => undefined, signal } as Partial<Reach> as Reach)
    if (session.is !== 'present') throw new Error(`the registry is ${session.is}`)
    const { reader, writerFor, close } = session.state
    expect((await look(wish, reader)).is, 'tag before the push').toBe('absent')
    const began = performance.now()
    await wish.apply(writerFor('registry'), { is: 'absent' })
    figure(`build and push of ${context.name}`, (performance.now() - began) / 1000, { atMost: 180 }, 's')
    expect(await look(wish, reader), 'tag after the push').toEqual({ is: 'present', state: { tag: context.tag } })
    await close()
    stored.set(context.name, await storedImage(registry.store, `${account}/${context.name}`, context.tag))
    expect([...new Set(registry.given)], 'tokens').toEqual(
      [...stored.keys()].map(name => `${account}: repository:${account}/${name}:pull,push`),
    )
  })
}

step('the images are small, share their first layer, and have the right commands', async () => {
  const [broker, server] = [of('broker'), of('server')]
  for (const [name, { layers }] of stored)
    figure(`size of ${name}`, layers.reduce((sum, { size }) => sum + size, 0) / 1e6, { atMost: 60 }, 'MB')
  expect(broker.layers[0], 'first layer').toEqual(server.layers[0])
  expect([broker.config.User, server.config.User], 'users').toEqual(['10001:10001', '10001:10001'])
  expect([broker.config.ExposedPorts, server.config.ExposedPorts], 'ports').toEqual([
    { '32002/tcp': {} },
    { '32001/tcp': {} },
  ])
  expect(broker.config.Cmd, 'command of the broker').toEqual(['/usr/bin/node', '/app/broker.mjs'])
  const entry = ['/usr/bin/node', '/app/server.mjs', '--health-listen', '32003']
  expect(server.config.Entrypoint, 'entry point of the server').toEqual(entry)
})

step('both run on a read-only root, and connect to each other', async () => {
  const broker = await start('broker', of('broker').config.Cmd ?? [], ['--listen', '127.77.14.1:32002'])
  await waitForOutput(broker, /listening on .*32002/, 30)
  const server = await start('server', of('server').config.Entrypoint ?? [], [
    '127.77.14.1',
    '--listen',
    '127.77.14.1:32001',
  ])
  await waitForOutput(server, /registered at the broker/, 30)
  const files = await stat(join(folder, 'server/app/FileManagerDir'))
  expect([files.uid, files.gid], "owner of the server's folder").toEqual([10001, 10001])
})

step('both have a shell, and every tool starts', async () => {
  const script = `for program in /usr/bin/*; do LD_TRACE_LOADED_OBJECTS=1 LD_WARN=1 LD_BIND_NOW=1 $program 2>&1; done |
    grep -E 'not found|undefined'; whoami; tar -cz -C /app . | tar -tz | grep mjs`
  for (const name of ['broker', 'server']) {
    const args = ['--userspec=10001:10001', join(folder, name), '/bin/sh', '-c', script]
    expect(await runTool('chroot', args, { timeoutSeconds: 60 })).toBe(`app\n./${name}.mjs\n`)
  }
})

step('a wrong password pushes nothing, and is not printed', async () => {
  await writeFile(passwordFile, 'another password\n')
  const place = selectImageRegistry({ registry: registry.name, account, passwordFile, caFile: registry.caFile })
  const session = await place.target.open({ mayWrite: async () => undefined, signal } as Partial<Reach> as Reach)
  if (session.is !== 'present') throw new Error(`the registry is ${session.is}`)
  const [context] = contexts
  if (!context) throw new Error('the answer is not "absent"')
  const answer = JSON.stringify(await look(image(context, place), session.state.reader))
  await session.state.close()
  assert(answer.includes('"unknown"') && answer.includes('401'), 'the answer is unknown, with the status')
  assert(!answer.includes('another password'), 'the password is not in the answer')
})

const of = (name: string): StoredImage => {
  const found = stored.get(`file-manager-${name}`)
  if (!found) throw new Error(`the registry has ${name}`)
  return found
}

async function look(wish: ReturnType<typeof image>, reader: RegistryReader) {
  if (wish.probe.of !== 'api') throw new Error('an image resource is probed in a registry')
  return wish.probe.read(reader)
}

/**
 * Unpacks the image's layers as a root folder, with the files that the kubelet adds; read-only except for the server's
 * folder.
 */
async function start(name: string, command: readonly string[], args: readonly string[]): Promise<ChildProcess> {
  const root = join(folder, name)
  await mkdir(root)
  await unpack(registry.store, of(name), root)
  await mkdir(join(root, 'etc/file-manager'), { recursive: true })
  await writeFile(join(root, 'etc/hosts'), '127.77.14.1 localhost\n')
  const identity = await new CredentialsStore(folder, 'file-manager', credentials).open('outside')
  const files = {
    'tls.crt': identity.certificate,
    'tls.key': identity.key.reveal(),
    'ca.crt': identity.ca,
    'client-token': identity.clientToken?.reveal() ?? '',
    'server-token': identity.serverToken?.reveal() ?? '',
  }
  for (const [file, text] of Object.entries(files)) await writeFile(join(root, 'etc/file-manager', file), text)
  const data = join(folder, `${name}-data`)
  await mkdir(data)
  const script = `
    mount --bind "$1" "$1" && mount -o remount,ro,bind "$1"
    [ ! -d "$1/app/FileManagerDir" ] || { chown 10001:10001 "$2"; mount --bind "$2" "$1/app/FileManagerDir"; }
    root=$1; shift 2; exec chroot --userspec=10001:10001 --groups= "$root" "$@"`
  const child = spawn('unshare', ['--mount', 'sh', '-ec', script, 'sh', root, data, ...command, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  running.push(child)
  return child
}

afterAll(() => {
  for (const child of running) child.kill()
  registry?.stop()
})
