import { existsSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { CertificateAuthority } from '../engine/pki/authority.ts'
import {
  type Daemon,
  type DaemonState,
  daemonState,
  httpStatus,
  isDaemonRunning,
  recoverDaemon,
  startDaemon,
  stopDaemon,
} from '../engine/process/daemon.ts'
import { runProgram } from '../engine/process/run.ts'
import type { Namespace } from '../engine/provider/provider.ts'
import { writeFileAtomically } from '../engine/state/atomic.ts'
import { operatorPorts } from '../engine/state/subnet.ts'
import type { AptOrigin, RegistryMirror, Source } from '../kube/source.ts'
import { images } from '../kube/versions.ts'
import type { Vendor } from './apt.ts'
import { aptKey, mirrorArtifacts } from './artifacts.ts'
import { parseImageReference } from './images/image.ts'
import { storedParts } from './lab-parts.ts'
import { pathOfPart } from './step-key.ts'

export interface ServeOptions {
  /** IPv4 address of this machine that the lab's hosts reach. The servers listen on no other. */
  readonly address: string
  /** The lab's folder: its `mirror/` gets process records, logs and the registry's configuration. */
  readonly stateFolder: string
  readonly cacheFolder: string
  /** Signs the registry's certificate, kept under the name `mirror`. */
  readonly authority: CertificateAuthority
  readonly ports?: MirrorPorts
  /** The network namespace that has `address`, for a rootless lab. */
  readonly namespace?: Namespace | undefined
}

interface MirrorPorts {
  readonly apt: number
  readonly registry: number
}

const certificateName = 'mirror'
const staticServer = fileURLToPath(new URL('./serve/static-server.mjs', import.meta.url))

/**
 * Starts both servers of a built mirror, or restarts one if its content, address or certificate has changed: apt
 * repositories over HTTP, images over HTTPS. They run until `stopMirror`.
 */
export async function startMirror(options: ServeOptions, signal: AbortSignal): Promise<void> {
  await options.authority.server(certificateName, [options.address])
  const { apt, registry, configuration } = await daemonsOf(options)
  await mkdir(registry.folder, { recursive: true, mode: 0o700 })
  writeFileAtomically(configurationFile(options.stateFolder), configuration)
  await Promise.all([startDaemon(apt, signal), startDaemon(registry, signal)])
}

/** State of both servers, from their processes only; changes nothing. */
export async function mirrorState(options: ServeOptions): Promise<{ apt: DaemonState; registry: DaemonState }> {
  const { apt, registry } = await daemonsOf(options)
  const [first, second] = await Promise.all([daemonState(apt), daemonState(registry)])
  return { apt: first, registry: second }
}

const serverNames = ['apt', 'registry'] as const
const mirrorFolder = (stateFolder: string): string => join(stateFolder, 'mirror')

/** Which servers run for this lab, whatever they serve and whatever the current source is. */
export async function readServerStates(stateFolder: string): Promise<Readonly<Record<string, 'running' | 'stopped'>>> {
  const folder = mirrorFolder(stateFolder)
  const states = serverNames.map(
    async name => [name, (await isDaemonRunning({ name, folder })) ? 'running' : 'stopped'] as const,
  )
  return Object.fromEntries(await Promise.all(states))
}

/** Stops the servers that `startMirror` has started for this lab, even if the mirror was rebuilt since. */
export async function stopMirror(stateFolder: string): Promise<void> {
  const folder = mirrorFolder(stateFolder)
  await Promise.all(serverNames.map(name => stopDaemon({ name, folder })))
}

/** Lets `stopMirror` find the servers of a state folder that has been deleted. */
export async function recoverMirror(stateFolder: string, deletedStateFolder: string): Promise<void> {
  await Promise.all(
    serverNames.map(name =>
      recoverDaemon({ name, folder: mirrorFolder(stateFolder) }, mirrorFolder(deletedStateFolder)),
    ),
  )
}

async function daemonsOf(options: ServeOptions): Promise<{ apt: Daemon; registry: Daemon; configuration: string }> {
  const { address, stateFolder, cacheFolder, authority, ports = operatorPorts } = options
  const { aptRoot, registryRoot, registryProgram } = await mirrorArtifacts(cacheFolder, stateFolder)
  const folder = mirrorFolder(stateFolder)
  const pki = (kind: string) => join(stateFolder, 'pki', `${certificateName}.${kind}`)
  const configuration = registryConfiguration({
    address,
    port: ports.registry,
    store: registryRoot,
    certificateFile: pki('crt'),
    keyFile: pki('key'),
  })
  const certificate = (await authority.existingServer(certificateName, [address]))?.certificate ?? ''
  const apt: Daemon = {
    name: 'apt',
    title: "The mirror's apt server",
    folder,
    command: [process.execPath, staticServer, aptRoot, address, String(ports.apt)],
    settings: [await readFile(staticServer, 'utf8'), aptRoot, address, String(ports.apt)],
    // The server has no directory listings, so a 404 for / means that it is ready.
    isReady: async () => (await httpStatus(`http://${address}:${ports.apt}/`)) === 404,
  }
  const command = [registryProgram, 'serve', configurationFile(stateFolder)]
  const registry: Daemon = {
    name: 'registry',
    title: "The mirror's registry server",
    folder,
    command,
    settings: [...command, configuration, certificate],
    isReady: async () => (await httpStatus(`https://${address}:${ports.registry}/v2/`)) === 200,
  }
  const { namespace } = options
  if (!namespace) return { apt, registry, configuration }
  return {
    apt: inNamespace(namespace, apt, ports.apt),
    registry: inNamespace(namespace, registry, ports.registry),
    configuration,
  }
}

/** This process cannot connect to a server in another network namespace, so it checks that the server listens. */
function inNamespace({ enter, id }: Namespace, daemon: Daemon, port: number): Daemon {
  const [program = '', ...args] = [...enter, 'ss', '--no-header', '--listening', '--tcp', `sport = :${port}`]
  return {
    ...daemon,
    command: [...enter, ...daemon.command],
    settings: [...daemon.settings, id],
    isReady: async () => (await runProgram(program, args)).stdout.length > 0,
  }
}

const configurationFile = (stateFolder: string): string => join(mirrorFolder(stateFolder), 'registry.json')

interface RegistrySettings {
  readonly address: string
  readonly port: number
  /** The storage folder: docker-registry's `rootdirectory`. */
  readonly store: string
  readonly certificateFile: string
  readonly keyFile: string
}

/** Configuration of docker-registry, in JSON, which is valid YAML. Read-only, so that no password is needed. */
function registryConfiguration({ address, port, store, certificateFile, keyFile }: RegistrySettings): string {
  return JSON.stringify({
    version: '0.1',
    log: { level: 'error', accesslog: { disabled: true } },
    storage: { filesystem: { rootdirectory: store }, maintenance: { readonly: { enabled: true } } },
    http: {
      addr: `${address}:${port}`,
      // Signs the state of uploads, which are disabled.
      secret: 'read-only',
      tls: { certificate: certificateFile, key: keyFile, minimumtls: 'tls1.2' },
    },
  })
}

/** The served mirror as a lab's source, in the same form as upstream. The mirror must be built. */
export async function mirrorSource(options: ServeOptions): Promise<Source> {
  const { address, authority, ports = operatorPorts } = options
  const aptRoot = await findSignedRepository(options)
  const origin = async (vendor: Vendor, host: string): Promise<AptOrigin> => ({
    url: `http://${address}:${ports.apt}/${host}`,
    ...(await aptKey(aptRoot, vendor)),
  })
  const mirror: RegistryMirror = { url: `https://${address}:${ports.registry}`, ca: authority.certificate }
  const hosts = new Set(Object.values(images).map(reference => parseImageReference(reference).host))
  return {
    kubernetes: await origin('kubernetes', 'pkgs.k8s.io'),
    docker: await origin('docker', 'download.docker.com'),
    mirrors: Object.fromEntries([...hosts].map(host => [host, mirror])),
  }
}

/** With `--check`, the repository for an update or upgrade is not built yet. The lab's present one has the same keys. */
async function findSignedRepository({ cacheFolder, stateFolder }: ServeOptions): Promise<string> {
  const { aptRoot } = await mirrorArtifacts(cacheFolder, stateFolder)
  if (existsSync(aptRoot)) return aptRoot
  const apt = storedParts(stateFolder)?.parts.apt
  return apt ? pathOfPart(cacheFolder, apt) : aptRoot
}
