import { AndamioError } from '../../engine/errors.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import type { Emit } from '../../engine/report/events.ts'
import { type Answer, absent, onOperator, present, type Resource, unknown } from '../../engine/resource/resource.ts'
import { didYouMean } from '../../engine/suggest.ts'
import type { Polling } from '../shared/call-tool.ts'
import { statusOf, type VagrantClient } from './client.ts'

/** State name of the machine's provider: `running`, `poweroff` ... */
export type MachineState = { readonly state: string }

export interface VagrantMachineSpec {
  readonly host: string
  /** Its name in the Vagrantfile. */
  readonly machine: string
  readonly client: VagrantClient
  /** Whether Vagrant has ever made a machine here. If not, `vagrant` is not run. */
  readonly wasCreated: () => boolean
  /** Called when the machine was created, not only started. */
  readonly onCreated?: () => void
  readonly emit: Emit
  readonly signal?: AbortSignal | undefined
  readonly polling?: Polling | undefined
}

/** A machine that runs. */
export function vagrantMachine(spec: VagrantMachineSpec): Resource<MachineState, undefined> {
  return {
    kind: 'vagrant-machine',
    id: spec.host,
    probe: onOperator(async () => {
      const answer = await readState(spec)
      if (answer.is !== 'present' || statusOf(answer.state) !== 'unclear') return answer
      return unknown(`Vagrant reports its state as ${answer.state.state}`)
    }),
    diff(current) {
      const before = current.is === 'present' ? current.state.state : null
      return before === 'running' ? [] : [{ attribute: 'state', before, after: 'running' }]
    },
    async apply(_, current) {
      await ensureRunning(spec)
      if (current.is === 'absent') spec.onCreated?.()
    },
  }
}

/** A halted machine. A suspended one is left alone, because `vagrant halt` would discard its memory. */
export const haltedVagrantMachine = (spec: VagrantMachineSpec): Resource<MachineState, undefined> => ({
  ...vagrantMachine(spec),
  diff: current =>
    current.is === 'absent' || statusOf(current.state) === 'startable'
      ? []
      : [{ attribute: 'state', before: current.state.state, after: 'stopped' }],
  apply: () => spec.client.halt(spec.machine),
})

/** Destroys the machine and its disk. Only for a generated project. */
export function noVagrantMachine(spec: VagrantMachineSpec): Resource<MachineState, undefined> {
  return {
    kind: 'vagrant-machine',
    id: spec.host,
    probe: onOperator(() => readState(spec)),
    diff: current =>
      current.is === 'absent' ? [] : [{ attribute: 'state', before: current.state.state, after: null }],
    apply: () => spec.client.destroy(spec.machine),
  }
}

async function readState({ machine, client, wasCreated }: VagrantMachineSpec): Promise<Answer<MachineState>> {
  if (!wasCreated()) return absent
  const found = (await client.machines()).get(machine)
  return found === undefined || statusOf(found) === 'absent' ? absent : present({ state: found.state })
}

async function ensureRunning({ host, machine, client, emit, signal, polling }: VagrantMachineSpec): Promise<void> {
  const { limit, every } = polling ?? { limit: 300, every: 3 }
  const onWait = (state: string, seconds: number) =>
    emit({
      type: 'wait',
      host,
      what: `machine ${machine} to run`,
      detail: `it is ${state}`,
      limitSeconds: limit,
      seconds,
    })
  const timeoutError = (state: string) => notRunningError(host, machine, state)
  const awaitStableState = () =>
    pollUntil({ limitSeconds: limit, everySeconds: every, signal, onWait, timeoutError }, async () => {
      const machines = await client.machines(true)
      const found = machines.get(machine)
      if (found === undefined) throw noSuchMachine(host, machine, [...machines.keys()])
      return statusOf(found) === 'transitioning' ? notYet(found.state) : found
    })
  if (statusOf(await awaitStableState()) === 'running') return
  emit({ type: 'wait', host, what: `vagrant up ${machine}`, limitSeconds: 3600, seconds: 0 })
  await client.up(machine)
  const found = await awaitStableState()
  if (statusOf(found) !== 'running') throw notRunningError(host, machine, found.state)
}

export const noSuchMachine = (host: string, machine: string, machines: readonly string[]): AndamioError => {
  const alike = machines.find(name => name !== machine && name.toLowerCase() === machine.toLowerCase())
  return new AndamioError({
    code: 'machine-unknown',
    message: `The Vagrantfile has no machine ${machine}`,
    place: host,
    cause: alike ? `there is ${alike}, which differs by the case of its letters` : `it has: ${machines.join(', ')}`,
    next: `Name the machine of ${host} in the inventory: ${host}: { machine: ${alike ?? 'NAME'} }; ${didYouMean(machine, machines, 'there are')}`,
  })
}

const notRunningError = (host: string, machine: string, state: string): AndamioError =>
  new AndamioError({
    code: 'machine-did-not-run',
    message: `The machine of ${host} does not run after vagrant up`,
    place: `machine ${machine}`,
    cause: `its provider reports: ${state}`,
    next: 'Check its console in the hypervisor, or run `vagrant up --debug` in its folder; then run again.',
  })
