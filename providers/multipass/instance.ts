import { stringify } from 'yaml'
import { AndamioError } from '../../engine/errors.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import type { Emit } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { type LabLayout, labLayout } from '../../engine/state/layout.ts'
import type { Polling } from '../shared/call-tool.ts'
import { readPrivateKey, readPublicKey } from '../shared/keys.ts'
import type { MultipassClient } from './client.ts'
import { describeStatus, generateInstanceName, recordedName, recordName, type Status, statusOf } from './instances.ts'
import { noAddressAdvice } from './tool.ts'

/** Multipass's own state names: `running`, `suspended` ... */
type InstanceState = { readonly state: string }

interface InstanceSpec {
  readonly lab: string
  readonly host: string
  readonly stateFolder: string
  readonly release: string
  readonly cpus: number
  readonly memory: string
  readonly disk: string
  /** Network that the host's address must be in. */
  readonly network: string | undefined
  readonly client: MultipassClient
  readonly chooseZone: () => Promise<string | undefined>
  /** Called when the instance was launched, not only started. */
  readonly onCreated?: () => void
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  readonly polling?: Polling | undefined
}

/** An instance that runs and has an address. */
export function multipassInstance(spec: InstanceSpec): Resource<InstanceState, undefined> {
  const { host, release, cpus, memory, disk, stateFolder, network, client } = spec
  const lab = labLayout(stateFolder)
  return {
    kind: 'multipass-instance',
    id: host,
    probe: onOperator(async () => {
      const status = await readStatus(spec, lab)
      if (status === undefined) return absent
      if (status.is === 'unclear') return unknown(status.why)
      return present({ state: status.is === 'startable' ? status.state : status.is })
    }),
    diff(current) {
      const before = current.is === 'present' ? current.state.state : null
      if (before === 'running') return []
      const launchOptions = { release, cpus, memory, disk }
      const sizes = Object.entries(launchOptions).map(([attribute, after]) => ({ attribute, before: null, after }))
      return [{ attribute: 'state', before, after: 'running' }, ...(before === null ? sizes : [])]
    },
    async apply(_, current) {
      const layout = lab.host(host)
      const name = recordedName(layout) ?? generateInstanceName(spec.lab, host)
      recordName(layout, name)
      const userData = () =>
        cloudConfig({
          host,
          login: readPublicKey(lab.loginKey),
          hostKey: { private: readPrivateKey(layout.hostKey), public: readPublicKey(layout.hostKey) },
        })
      await ensureRunning(spec, name, async () =>
        client.launch({ name, release, cpus, memory, disk, userData: userData(), zone: await spec.chooseZone() }),
      )
      if (current.is === 'absent') spec.onCreated?.()
    },
  }

  async function ensureRunning({ emit, signal, polling }: InstanceSpec, name: string, launch: () => Promise<void>) {
    const { limit, every } = polling ?? { limit: 900, every: 2 }
    /** Errors of the commands run so far. Only the instance's state counts: the daemon may continue after an error. */
    const results = new Map<string, unknown>()
    const onWait = ({ why }: Pending, seconds: number) => {
      // Show the errors of earlier commands: they may explain why the wait takes long.
      const errors = [...results].flatMap(([what, error]) =>
        error instanceof AndamioError ? [`multipass ${what}: ${error.failure.cause ?? error.message}`] : [],
      )
      const detail = [why, ...errors].join('; ')
      emit({ type: 'wait', host, what: `instance ${name} to run`, detail, limitSeconds: limit, seconds })
    }
    const timeoutError = (status: Pending) =>
      [...results.values()].find(Boolean) ?? notRunningError(host, name, status, limit)
    const commands = { launch, recover: () => client.recover(name), start: () => client.start(name) }
    for (;;) {
      const status = await pollUntil(
        { limitSeconds: limit, everySeconds: every, signal, onWait, timeoutError },
        async () => {
          const instance = (await client.list(true)).get(name)
          const status = instance && statusOf(instance, network)
          return status && 'why' in status ? notYet(status) : status
        },
      )
      if (status?.is === 'running') return
      const what = status === undefined ? 'launch' : status.is === 'deleted' ? 'recover' : 'start'
      if (results.has(what))
        throw results.get(what) ?? (status ? notRunningError(host, name, status, limit) : notListedError(host, name))
      emit({ type: 'wait', host, what: `multipass ${what} of ${name}`, limitSeconds: 1800, seconds: 0 })
      results.set(what, await commands[what]().catch((error: unknown) => error))
      signal?.throwIfAborted()
    }
  }
}

type Pending = Extract<Status, { why: string }>

type ExistingInstance = Pick<InstanceSpec, 'host' | 'stateFolder' | 'client'>

/** Deletes the host's instance for good. Only an instance with a name that we generated is touched. */
export const noMultipassInstance = (instance: ExistingInstance): Resource<InstanceState, undefined> => ({
  ...actOnExisting(instance, name => instance.client.purge(name)),
  diff: current => (current.is === 'absent' ? [] : [{ attribute: 'state', before: current.state.state, after: null }]),
})

/** A suspended instance is left suspended: Multipass could only stop it by discarding its memory. */
const inactive = ['stopped', 'suspended', 'suspending', 'deleted']

export const stoppedMultipassInstance = (instance: ExistingInstance): Resource<InstanceState, undefined> => ({
  ...actOnExisting(instance, name => instance.client.stop(name)),
  diff: current =>
    current.is === 'absent' || inactive.includes(current.state.state)
      ? []
      : [{ attribute: 'state', before: current.state.state, after: 'stopped' }],
})

function actOnExisting(
  { host, stateFolder, client }: ExistingInstance,
  act: (name: string) => Promise<void>,
): Omit<Resource<InstanceState, undefined>, 'diff'> {
  const layout = labLayout(stateFolder).host(host)
  return {
    kind: 'multipass-instance',
    id: host,
    probe: onOperator(async (): Promise<Answer<InstanceState>> => {
      const name = recordedName(layout)
      const instance = name === undefined ? undefined : (await client.list()).get(name)
      return instance === undefined ? absent : present({ state: instance.state })
    }),
    async apply() {
      const name = recordedName(layout)
      if (name !== undefined) await act(name)
    },
  }
}

async function readStatus({ host, network, client }: InstanceSpec, lab: LabLayout): Promise<Status | undefined> {
  const name = recordedName(lab.host(host))
  if (name === undefined) return undefined
  const instance = (await client.list()).get(name)
  return instance && statusOf(instance, network)
}

type Waiting = Exclude<Status, { is: 'running' }>

const notListedError = (host: string, name: string): AndamioError =>
  new AndamioError({
    code: 'instance-did-not-run',
    message: `Multipass launched ${host} but does not list it`,
    place: `instance ${name}`,
    cause: 'multipass launch succeeded, but multipass list has no instance of that name',
    next: 'It may have been removed outside andamio. Run again.',
  })

const notRunningError = (host: string, name: string, status: Waiting, limit: number): AndamioError =>
  new AndamioError({
    code: 'instance-did-not-run',
    message: `The instance of ${host} did not run with an address within ${limit} s`,
    place: `instance ${name}`,
    cause: describeStatus(status),
    next: `See \`multipass info ${name}\`. If it has no address after \`multipass restart ${name}\`, ${noAddressAdvice}`,
  })

interface CloudSpec {
  readonly host: string
  /** Public key that may log in. */
  readonly login: string
  readonly hostKey: { readonly private: string; readonly public: string }
}

/**
 * User data for cloud-init: the login key, and the host key, which is made here so that the first connection can be
 * verified. Multipass's own settings are vendor data, which user data overrides one by one; its login key remains.
 */
const cloudConfig = ({ host, login, hostKey }: CloudSpec): string =>
  `#cloud-config\n${stringify(
    {
      hostname: host,
      // Multipass lets cloud-init rewrite /etc/hosts at every boot, without the lab's names.
      manage_etc_hosts: false,
      ssh_authorized_keys: [login.trim()],
      ssh_pwauth: false,
      ssh_deletekeys: true,
      ssh_keys: { ed25519_private: hostKey.private, ed25519_public: hostKey.public.trim() },
    },
    { lineWidth: 0 },
  )}`
