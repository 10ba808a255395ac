import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type CallResult, failsWith, succeedsWith, UnexpectedCall } from '../../testing/fake-cli.ts'
import { guestScript, readLines } from '../client.ts'
import answers from '../fixtures/answers.json' with { type: 'json' }
import { type Guest, guestAt, runInGuest } from './guest.ts'

export interface FakeMachine {
  state: string
  /** Later states, one per call. */
  later?: string[]
  /** NICs and host key. Default: those of a machine at 192.168.56.10. */
  readonly guest?: Guest
  readonly login?: string
}

/** Vagrant's descriptions of the states of VirtualBox, from recorded output. */
const descriptions = new Map(
  Object.values(answers.status).flatMap(({ text }) => {
    const lines = readLines(text)
    return lines.flatMap(({ target, type, data: [state = ''] }) => {
      const long = lines.find(line => line.target === target && line.type === 'state-human-long')
      return type === 'state' && text.includes(',virtualbox') ? [[state, long?.data[0] ?? '']] : []
    })
  }) as [string, string][],
)

/**
 * A fake `vagrant` CLI with the provider VirtualBox. Its output was recorded from Vagrant 2.3.4 and compared with the
 * source of 2.4; `up` prints no progress lines. An unknown call throws.
 */
export class FakeVagrant {
  readonly calls: string[] = []
  readonly machines: Record<string, FakeMachine>
  version = '2.4.1'
  /** Failure of `up`, for any machine or for one. */
  upFailure: CallResult | undefined
  machineUpFailure: { readonly name: string; readonly result: CallResult } | undefined
  /** Status of a project with one machine, which shows whether there is a hypervisor. */
  hypervisorCheckResult: CallResult = succeedsWith(statusOf([['one', 'not_created']]))
  /** A machine that runs, and is not ready for SSH yet. */
  notReady: string | undefined
  #made = 0
  readonly #folder: string

  constructor(folder: string, machines: Record<string, FakeMachine>) {
    this.#folder = folder
    this.machines = machines
    for (const [name, { state }] of Object.entries(machines)) if (state !== 'not_created') this.#make(name)
  }

  answer(args: readonly string[]): CallResult {
    const text = args.join(' ')
    this.calls.push(text)
    if (text === '--version') return succeedsWith(`Vagrant ${this.version}\n`)
    if (text === 'status --machine-readable') return succeedsWith(this.#status())
    const [command, ...names] = args
    if (command === 'ssh-config' && names.length > 0) return this.#sshConfig(names)
    const [, toStart = ''] = /^up ([^-].*) --machine-readable$/.exec(text) ?? []
    if (toStart !== '') return this.#upAll(toStart.split(' '))
    const [, halted = ''] = /^halt (\S+) --machine-readable$/.exec(text) ?? []
    if (halted !== '') return this.#halt(halted)
    const [, toDestroy = ''] = /^destroy --force (\S+) --machine-readable$/.exec(text) ?? []
    if (toDestroy !== '') return this.#destroy(toDestroy)
    const [, guest = ''] = /^ssh (\S+) --no-tty -c /.exec(text) ?? []
    if (guest === '' || args.at(-1) !== guestScript) throw new UnexpectedCall('vagrant', args, 'unknown arguments')
    return this.#ssh(guest, guestScript)
  }

  /** Includes machines that the project's files name and that were never made. */
  #status(): string {
    for (const file of filesOf(join(this.#folder, 'machines')))
      this.machines[file.replace(/\.json$/, '')] ??= { state: 'not_created' }
    const states = Object.entries(this.machines).map(([name, box]): [string, string] => {
      const { state } = box
      box.state = box.later?.shift() ?? state
      return [name, state]
    })
    return statusOf(states)
  }

  /** Prints the machines in turn, up to the first that is not ready. */
  #sshConfig(names: readonly string[]): CallResult {
    const isDown = (name: string) => this.machines[name]?.state !== 'running' || name === this.notReady
    const ready = names.slice(0, names.findIndex(isDown) < 0 ? names.length : names.findIndex(isDown))
    const stdout = ready.map(name => `${this.machines[name]?.login ?? loginOf(name, this.#folder)}\n`).join('')
    return ready.length === names.length ? succeedsWith(stdout) : { ...failsWith(notReadyForSsh, 1), stdout }
  }

  #ssh(name: string, command: string): CallResult {
    const { state, guest = guestAt('192.168.56.10') } = this.machines[name] ?? {}
    if (state === 'running') return runInGuest(guest, command)
    return failsWith('VM must be created before running this command. Run `vagrant up` first.', 1)
  }

  #upAll(names: readonly string[]): CallResult {
    const results = names.map(name => this.#up(name))
    return results.find(({ code }) => code !== 0) ?? succeedsWith(results.map(({ stdout }) => stdout).join(''))
  }

  #up(name: string): CallResult {
    const machine = this.machines[name]
    if (this.upFailure) return this.upFailure
    if (this.machineUpFailure?.name === name) return this.machineUpFailure.result
    if (machine === undefined)
      return exitsWith(
        'MachineNotFound',
        `The machine with the name '${name}' was not found configured for\nthis Vagrant environment.`,
      )
    if (machine.state === 'not_created') this.#make(name)
    machine.state = 'running'
    return succeedsWith(
      lines([
        `${name},metadata,provider,virtualbox`,
        `,ui,info,Bringing machine '${name}' up with 'virtualbox' provider...`,
        ...[`${name},action,up,start`, `${name},action,up,end`],
      ]),
    )
  }

  /** Not recorded: these are the lines that Vagrant prints around every action. */
  #halt(name: string): CallResult {
    this.machines[name] = { ...this.machines[name], state: 'poweroff' }
    return succeedsWith(
      lines([`${name},metadata,provider,virtualbox`, `${name},action,halt,start`, `${name},action,halt,end`]),
    )
  }

  #destroy(name: string): CallResult {
    rmSync(join(this.#folder, '.vagrant/machines', name), { recursive: true, force: true })
    this.machines[name] = { state: 'not_created' }
    return succeedsWith(
      lines([
        ...[`${name},metadata,provider,virtualbox`, `${name},action,destroy,start`],
        `${name},ui,info,==> ${name}: Destroying VM and associated drives...`,
        `${name},action,destroy,end`,
      ]),
    )
  }

  #make(name: string): void {
    this.#made += 1
    const folder = join(this.#folder, '.vagrant/machines', name, 'virtualbox')
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'id'), `b5a9${name}-${this.#made}`)
  }
}

const lines = (all: readonly string[]): string => all.map(line => `1797617301,${line}\n`).join('')
const escaped = (text: string): string => text.replaceAll(',', '%!(VAGRANT_COMMA)').replaceAll('\n', '\\n')

function statusOf(machines: readonly (readonly [string, string])[]): string {
  const shown = machines.map(([name, state]) => `${name.padEnd(25)} ${state.replaceAll('_', ' ')} (virtualbox)`)
  return lines([
    ...machines.map(([name]) => `${name},metadata,provider,virtualbox`),
    ...machines.flatMap(([name, state]) => [
      `${name},provider-name,virtualbox`,
      `${name},state,${state}`,
      `${name},state-human-short,${state.replaceAll('_', ' ')}`,
      `${name},state-human-long,${escaped(descriptions.get(state) ?? `translation missing: en.vagrant.commands.status.${state}`)}`,
    ]),
    `,ui,info,${escaped(`Current machine states:\n\n${shown.join('\n')}\n`)}`,
  ])
}

/** Output of Vagrant when it ends with an error of its own. */
export const exitsWith = (name: string, message: string): CallResult => {
  const data = escaped(message)
  return {
    code: 1,
    stdout: lines([`,ui,error,${data}`, `,error-exit,Vagrant::Errors::${name},${data}`]),
    stderr: '',
  }
}

const notReadyForSsh = `The provider for this Vagrant-managed machine is reporting that it
is not yet ready for SSH. Depending on your provider this can carry
different meanings. Make sure your machine is created and running and
try again. Additionally, check the output of \`vagrant status\` to verify
that the machine is in the state that you expect. If you continue to
get this error message, please view the documentation for the provider
you're using.`

const loginOf = (name: string, folder: string): string => `Host ${name}
  HostName 127.0.0.1
  User vagrant
  Port 2222
  UserKnownHostsFile /dev/null
  StrictHostKeyChecking no
  PasswordAuthentication no
  IdentityFile ${folder}/.vagrant/machines/${name}/virtualbox/private_key
  IdentitiesOnly yes
  LogLevel FATAL
  PubkeyAcceptedKeyTypes +ssh-rsa
  HostKeyAlgorithms +ssh-rsa
`

function filesOf(folder: string): readonly string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}
