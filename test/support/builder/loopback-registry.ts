/** A real registry on loopback as the mirror of a registry that does not exist, and builds that pull from it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, request as forward } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { notYet, pollUntil } from '../../../engine/process/poll.ts'
import { sh } from '../../../engine/shell/sh.ts'
import { cacheFolder } from '../../../engine/state/folders.ts'
import { type Files, write } from '../../../engine/testing/files.ts'
import { RegistryClient } from '../../../kube/registry/client.ts'
import { type Image, readImage } from '../../../kube/registry/oci-layout.ts'
import { stepsForBase } from '../../../mirror/base-images.ts'
import { buildMirror } from '../../../mirror/build-mirror.ts'
import { registryProgram } from '../../../mirror/image-programs.ts'
import type { MirrorStep } from '../../../mirror/step.ts'
import { folderOf } from '../../../mirror/step-key.ts'
import { runScript } from '../ordinary-user.ts'

const { signal } = new AbortController()

async function provide(steps: readonly MirrorStep[]): Promise<string> {
  await buildMirror({ cacheFolder: cacheFolder(), emit() {}, signal }, steps)
  return folderOf(cacheFolder(), steps.at(-1) as MirrorStep)
}

export interface LoopbackRegistry {
  /** The name of the registry that it mirrors: its own address, which has no image without the mirror's path. */
  readonly name: string
  readonly mirror: string
  /** Returns the reference for `FROM`. */
  publish(repository: string, image: Image): Promise<string>
  stop(): void
}

export async function startRegistry(folder: string): Promise<LoopbackRegistry> {
  const [socket, settings] = [join(folder, 'socket'), join(folder, 'settings.json')]
  const storage = { filesystem: { rootdirectory: join(folder, 'data') } }
  write(settings, JSON.stringify({ version: '0.1', storage, http: { net: 'unix', addr: socket } }))
  const program = join(await provide([registryProgram]), 'docker-registry')
  const registry = spawn('setpriv', ['--pdeathsig', 'KILL', program, 'serve', settings], { stdio: 'ignore' })
  const client = new RegistryClient({ socket, signal })
  await pollUntil({ limitSeconds: 60, everySeconds: 0.05 }, async () => (await client.ping()) || notYet())
  const server = createServer(({ method, headers, url: path }, response) =>
    forward({ socketPath: socket, method, headers, path }, answer =>
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
    ).end(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const name = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return {
    name,
    mirror: `http://${name}/v2/hub`,
    publish: (repository, image) => client.push(`hub/${repository}`, '1', image).then(() => `${name}/${repository}:1`),
    stop(): void {
      server.close().closeAllConnections()
      client.close()
      registry.kill('SIGKILL')
    },
  }
}

/** Publishes the mirror's Python, and returns an app on it. `/installed` differs whenever pip runs again. */
export async function publishPythonApp(registry: LoopbackRegistry): Promise<Files> {
  const python = await readImage(await provide(stepsForBase('docker.io/library/python:3.13-slim')), 'linux/amd64')
  return {
    Dockerfile: `FROM ${await registry.publish('python', python)}
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt && date +%s%N >/installed
COPY app.py .
CMD ["flask", "run", "--host", "0.0.0.0"]
`,
    'requirements.txt': 'flask==3.1.0\nrequests==2.32.3\n',
    'app.py': 'import flask\napp = flask.Flask(__name__)\n',
  }
}

const buildScript = `
import { execFileSync } from 'node:child_process'
import { cacheFolder } from './engine/state/folders.ts'
import { withBuiltImage } from './kube/images/build.ts'
import { buildContext } from './kube/images/context.ts'
const [, folder, name, mirror] = process.argv
const result = { warnings: [] }
const context = buildContext({ name: 'app', folder, dockerfile: folder + '/Dockerfile' }, 'linux/amd64')
const began = performance.now()
async function read({ blobs: [, ...layers] }) {
  result.layers = layers.map(({ digest }) => digest)
  result.lastLayer = execFileSync('tar', ['-xOf', layers.at(-1).file], { encoding: 'utf8' })
}
await withBuiltImage(context, read, {
  layerFolder: cacheFolder() + '/layers',
  baseFolder: async () => undefined,
  registries: () => ({ [name]: { mirror } }),
  emit: event => event.type === 'notice' && result.warnings.push(event.text),
})
console.log(JSON.stringify({ ...result, seconds: (performance.now() - began) / 1000 }))`

export interface Built {
  readonly seconds: number
  readonly layers: readonly string[]
  /** The contents of its files. */
  readonly lastLayer: string
  readonly warnings: readonly string[]
}

/** Builds the Dockerfile in `folder` behind the prefix `within`. */
export async function buildAs(
  within: readonly string[],
  folder: string,
  { name, mirror }: LoopbackRegistry,
): Promise<Built> {
  const script = sh`node --input-type=module --eval ${buildScript} ${folder} ${name} ${mirror}`
  return JSON.parse(await runScript(within, script))
}
