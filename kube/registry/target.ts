import { setTimeout as sleep } from 'node:timers/promises'
import pRetry from 'p-retry'
import { AndamioError } from '../../engine/errors.ts'
import type { ApiSession, ApiTarget, Reach } from '../../engine/resource/probe.ts'
import { type Answer, absent, present, unknown } from '../../engine/resource/resource.ts'
import type { Secret } from '../../engine/shell/secret.ts'
import { LoginRefused } from './authorization.ts'
import { type BuildRef, recordBuild } from './builds.ts'
import { type OnSent, RegistryClient, RegistryError } from './client.ts'
import { labRegistry, pullLogin, registryAccess } from './identity.ts'
import type { Image } from './oci-layout.ts'

/**
 * The lab's registry. Reads use the read-only listener, with the login of the nodes. If the registry cannot be
 * reached and has no configuration on the host, it is absent.
 */
export const registry: ApiTarget<RegistryReader, LabRegistryWriter> = {
  name: 'registry',
  group: labRegistry.group,
  async open(lab) {
    const [host] = lab.hostsOf(labRegistry.group)
    if (!host) return unknown(`no host is in the group ${labRegistry.group}`)
    const address = lab.addressOf(host)
    const access = await registryAccess(lab.stateFolder)
    const tunnel = lab.tunnelTo(host)
    if (address !== undefined && access) return present(createSession(lab, { host, address, tunnel, ...access }))
    const installed = await isInstalled(lab, host)
    return installed.is === 'present'
      ? unknown("until up has created the registry's certificate and password")
      : installed
  },
}

async function isInstalled(lab: Reach, host: string): Promise<Answer<true>> {
  // Checks the configuration, not the binary, which a disk image may contain before the role has run.
  const answer = await lab.readOn(host, '[ -e /etc/docker/registry/push.yml ] && echo there || echo missing')
  if (answer.is !== 'present') return answer
  return answer.state.trim() === 'there' ? present(true) : absent
}

interface RegistryConnection {
  readonly host: string
  readonly address: string
  readonly tunnel: ReturnType<Reach['tunnelTo']>
  readonly ca: string
  readonly password: Secret
}

function createSession(
  lab: Reach,
  { host, address, tunnel, ca, password }: RegistryConnection,
): ApiSession<RegistryReader, LabRegistryWriter> {
  const { name, user, pullPort, pushPort } = labRegistry
  const endpointAt = (port: number) => ({ address, name, ca, port, tunnel: tunnel && (() => tunnel(port, 'among')) })
  const puller = new RegistryClient({ ...endpointAt(pullPort), login: pullLogin(password) })
  const pusher = new RegistryClient(
    { ...endpointAt(pushPort), login: { user, password }, mountsBlobs: true },
    lab.mayWrite,
  )
  return {
    reader: {
      async digestOf(repository, tag) {
        try {
          const digest = await puller.digestOf(repository, tag)
          return digest === undefined ? absent : present(digest)
        } catch (error) {
          const installed = error instanceof RegistryError ? present(true) : await isInstalled(lab, host)
          return installed.is === 'present' ? unknown(`${address}:${pullPort}: ${(error as Error).message}`) : installed
        }
      },
    },
    writerFor: () => ({
      ...retryingWriter(pusher, lab.signal),
      manifestOf: (repository, reference) => puller.manifestOf(repository, reference),
      configOf: (repository, digest) => puller.configOf(repository, digest),
      mountBlob: (repository, digest, from) => pusher.mountBlob(repository, digest, from),
      async record({ name, tag, isMixed }) {
        // Errors are ignored here: the next probe reports an unreachable registry.
        const digest = await puller.digestOf(name, tag).catch(() => undefined)
        const time = new Date().toISOString()
        if (digest) await recordBuild(lab.stateFolder, { name, tag, digest, time, ...(isMixed && { isMixed }) })
      },
    }),
    roundTrips: () => puller.roundTrips + pusher.roundTrips,
    close: async () => {
      puller.close()
      pusher.close()
    },
  }
}

export interface RegistryReader {
  /** Digest of the tag's image, `sha256:...`. */
  digestOf(repository: string, tag: string): Promise<Answer<string>>
}

export interface RegistryWriter {
  push(repository: string, tag: string, image: Image, onSent?: OnSent): Promise<void>
  /** Marks a pushed image as a build, which the lab's registry may remove when it is old. */
  record?(build: BuildRef & { readonly isMixed: boolean }): Promise<void>
}

export interface LabRegistryWriter
  extends RegistryWriter,
    Pick<RegistryClient, 'manifestOf' | 'configOf' | 'mountBlob'> {}

/**
 * Retries if that may help: a registry that was just restarted may not listen yet, and a public one may send
 * Retry-After. Blobs that were uploaded before are not sent again.
 */
export const retryingWriter = (client: RegistryClient, signal: AbortSignal): RegistryWriter => ({
  push: (repository, tag, image, onSent) =>
    pRetry(() => client.push(repository, tag, image, onSent), {
      retries: 4,
      minTimeout: 500,
      signal,
      onFailedAttempt: async ({ error, retriesLeft }) => {
        if (retriesLeft > 0 && error instanceof RegistryError && isTransient(error))
          await sleep(error.retryAfterSeconds * 1000, undefined, { signal })
      },
      shouldRetry: ({ error }) =>
        !(error instanceof AndamioError || error instanceof LoginRefused) &&
        !(error instanceof RegistryError && !isTransient(error)),
    }),
})

export const isTransient = ({ status }: RegistryError): boolean => status === 429 || status >= 500
