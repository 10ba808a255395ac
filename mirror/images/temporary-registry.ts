import { spawn } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AndamioError } from '../../engine/errors.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import { sha256 } from '../../engine/resources/content.ts'
import { RegistryClient, RegistryError } from '../../kube/registry/client.ts'
import type { StepWork } from '../step.ts'
import { configOf, type Image, type Layer, manifestOf, mediaType, parseImageReference } from './image.ts'

const limitSeconds = 120
/** Response timeout: the registry reads and hashes a large layer before it responds, on a disk that may be busy. */
const silenceSeconds = 300

/**
 * Runs a registry over `store` while `use` runs, on a Unix socket that only this user can reach. The kernel kills it
 * when this process exits, and it holds no lock, so a killed build leaves no server behind.
 */
export async function withRegistry<T>(
  work: StepWork,
  program: string,
  store: string,
  use: (client: RegistryClient) => Promise<T>,
): Promise<T> {
  // mkdtemp creates the folder with mode 0700. Its path must be short: the limit for sockets is 107 characters.
  const folder = await mkdtemp(join(tmpdir(), 'andamio-registry-'))
  const [socket, settings] = [join(folder, 's'), join(folder, 'config.json')]
  // JSON is valid YAML.
  await writeFile(
    settings,
    JSON.stringify({
      version: '0.1',
      log: { level: 'error' },
      storage: { filesystem: { rootdirectory: store } },
      http: { net: 'unix', addr: socket, secret: 'one process, one session' },
    }),
  )
  const registry = spawn('setpriv', ['--pdeathsig', 'KILL', program, 'serve', settings], { stdio: 'ignore' })
  const ended = new Promise<void>(resolve => registry.once('close', () => resolve()))
  const client = new RegistryClient({ socket, signal: work.signal, idleTimeoutSeconds: silenceSeconds })
  try {
    const timeoutError = () => notStarted(program)
    await pollUntil({ limitSeconds, everySeconds: 0.05, signal: work.signal, timeoutError }, async () => {
      if (registry.exitCode !== null) throw notStarted(program)
      return (await client.ping()) || notYet()
    })
    return await use(client)
  } finally {
    client.close()
    registry.kill('SIGKILL')
    await ended
    await rm(folder, { recursive: true, force: true })
  }
}

function notStarted(program: string): AndamioError {
  return new AndamioError({
    code: 'mirror-step-failed',
    message: `The registry for the images did not answer within ${limitSeconds} s`,
    place: program,
    next: `To see why, run: ${program} --version`,
  })
}

/** Pushes an image with packed layers to the registry. Throws `registry-refused`. */
export async function pushImage(client: RegistryClient, image: Image, layers: readonly Layer[]): Promise<void> {
  const { name, tag } = parseImageReference(image.reference)
  const config = configOf(image, layers)
  const manifest = manifestOf(config, layers)
  const blobs = layers.map(({ digest, size, file }) => ({ digest, bytes: size, file }))
  try {
    await client.push(name, tag, {
      manifest: { mediaType: mediaType.manifest, content: manifest, digest: sha256(manifest) },
      blobs: [...blobs, { digest: sha256(config), bytes: config.length, content: config }],
    })
  } catch (error) {
    throw error instanceof RegistryError ? refused(image.reference, error) : error
  }
}

const refused = (reference: string, { message }: RegistryError): AndamioError =>
  new AndamioError({
    code: 'registry-refused',
    message: `The mirror's registry refused ${reference}`,
    cause: message,
    next: 'Check that the disk is not full. The same command resumes.',
  })
