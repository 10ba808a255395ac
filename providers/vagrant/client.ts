import { isIPv4 } from 'node:net'
import { keyType } from '../../engine/connection/known-hosts.ts'
import { type CallTool, callTool, singleFlight, type Tool, toolFailed, unexpectedOutput } from '../shared/call-tool.ts'
import { boxAdvice, checksumAdvice } from './box.ts'

/** Timeouts in seconds. Starting Ruby alone takes two; the first `up` downloads a box of half a gigabyte. */
const limits = { query: 120, up: 3600, halt: 600, destroy: 600 }

/** Client for the program `vagrant` in one project's folder. Results are cached until our next change. */
export class VagrantClient {
  readonly folder: string
  readonly #env: Readonly<Record<string, string>>
  readonly #signal: AbortSignal | undefined
  readonly #call: CallTool
  readonly #fetchStatus: () => Promise<ReadonlyMap<string, Machine>>
  #machines: ReadonlyMap<string, Machine> | undefined
  #logins = new Map<string, Login | Error>()
  #queue: Promise<unknown> = Promise.resolve()
  #batch: { readonly names: string[]; readonly up: Promise<boolean> } | undefined

  readonly #hypervisor: string | undefined

  constructor(folder: string, hypervisor?: string, signal?: AbortSignal, call: CallTool = callTool) {
    this.folder = folder
    this.#hypervisor = hypervisor
    this.#signal = signal
    this.#call = call
    this.#env = {
      VAGRANT_CWD: folder,
      VAGRANT_CHECKPOINT_DISABLE: '1',
      VAGRANT_NO_COLOR: '1',
      ...(hypervisor ? { VAGRANT_DEFAULT_PROVIDER: hypervisor } : {}),
    }
    this.#fetchStatus = singleFlight(async () =>
      readStatus(await this.#run(['status', '--machine-readable'], limits.query)),
    )
  }

  /** All machines of the project. `fresh` skips the cache, for polling and after changes from outside. */
  async machines(fresh = false): Promise<ReadonlyMap<string, Machine>> {
    if (fresh || this.#machines === undefined) this.#machines = await this.#fetchStatus()
    return this.#machines
  }

  /**
   * SSH settings of running machines, or the error of reading them. One call covers all machines without cached
   * settings. Vagrant answers for all or none, so if one is not ready each is asked separately.
   */
  async logins(names: readonly string[]): Promise<ReadonlyMap<string, Login | Error>> {
    const unknown = names.filter(name => !this.#logins.has(name))
    if (unknown.length > 0) {
      const batchResult = await this.#fetchLogins(unknown)
      const namesToRetry = batchResult instanceof Error && unknown.length > 1 ? unknown : []
      for (const name of unknown) this.#logins.set(name, pickLogin(name, batchResult))
      for (const name of namesToRetry) this.#logins.set(name, pickLogin(name, await this.#fetchLogins([name])))
    }
    return this.#logins
  }

  async #fetchLogins(names: readonly string[]): Promise<ReadonlyMap<string, Login> | Error> {
    try {
      return readSshConfig(await this.#run(['ssh-config', ...names], limits.query))
    } catch (error) {
      this.#signal?.throwIfAborted()
      return error as Error
    }
  }

  async version(): Promise<string> {
    const output = await this.#run(['--version'], limits.query)
    return /^Vagrant (\S+)/m.exec(output)?.[1] ?? output.trim()
  }

  /** A client with the same settings for another project's folder. */
  forFolder(folder: string): VagrantClient {
    return new VagrantClient(folder, this.#hypervisor, this.#signal, this.#call)
  }

  /**
   * Collects concurrent requests in one call: Vagrant knows which hypervisors can create machines in parallel (libvirt
   * can, VirtualBox cannot), and downloads a box only once. If the call fails, each machine is started separately, to
   * find out which one has the problem.
   */
  async up(name: string): Promise<void> {
    if (this.#batch === undefined) {
      const names: string[] = []
      const up = this.#enqueue(() => {
        this.#batch = undefined
        return this.#upTogether(names)
      })
      this.#batch = { names, up }
    }
    this.#batch.names.push(name)
    if (!(await this.#batch.up)) await this.#enqueue(() => this.#upTogether([name]))
  }

  async #upTogether(names: readonly string[]): Promise<boolean> {
    try {
      await this.#run(['up', ...names, '--machine-readable'], limits.up, output => this.#removeNewDisks(output))
      return true
    } catch (error) {
      this.#signal?.throwIfAborted()
      if (names.length === 1) throw error
      return false
    }
  }

  /**
   * If libvirt refuses a new domain, as it does without KVM, the plugin keeps the disk that it has just created, and
   * refuses every later `up`. A disk from before this call may have data, and stays.
   */
  async #removeNewDisks(output: string): Promise<void> {
    for (const { target, data } of readLines(output)) {
      if (!data[1]?.includes('Creating domain with the following settings')) continue
      if ((await this.machines(true)).get(target)?.state !== 'not_created') continue
      await this.#run(['destroy', '--force', target, '--machine-readable'], limits.destroy)
    }
  }

  async addBox(name: string, file: string): Promise<void> {
    await this.#run(['box', 'add', '--name', name, file, '--machine-readable'], limits.up)
  }

  /** Writes a machine of VirtualBox into a box file. */
  async packageMachine(name: string, vagrantfile: string, file: string): Promise<void> {
    await this.#run(['package', '--base', name, '--vagrantfile', vagrantfile, '--output', file], limits.up)
  }

  async halt(name: string): Promise<void> {
    await this.#enqueue(() => this.#run(['halt', name, '--machine-readable'], limits.halt))
  }

  async destroy(name: string): Promise<void> {
    await this.#enqueue(() => this.#run(['destroy', '--force', name, '--machine-readable'], limits.destroy))
  }

  /** Facts that a machine reports through Vagrant's own SSH connection. */
  async guest(name: string): Promise<GuestFacts> {
    return readGuest(name, await this.#run(['ssh', name, '--no-tty', '-c', guestScript], limits.query))
  }

  async #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work, work)
    this.#queue = result.catch(() => undefined)
    try {
      return await result
    } finally {
      this.#machines = undefined
      this.#logins = new Map()
    }
  }

  async #run(
    args: readonly string[],
    limitSeconds: number,
    cleanUp?: (output: string) => Promise<void>,
  ): Promise<string> {
    const result = await this.#call(vagrant, { args, limitSeconds, env: this.#env, signal: this.#signal })
    const text = result.stdout.toString('utf8')
    if (result.code === 0) return text
    // The first error is the one to report.
    await cleanUp?.(text).catch(() => undefined)
    throw toolFailed(vagrant, args, result, extractError(text, result.stderr))
  }
}

const pickLogin = (name: string, logins: ReadonlyMap<string, Login> | Error): Login | Error =>
  logins instanceof Error ? logins : (logins.get(name) ?? new Error('vagrant ssh-config has no entry for this machine'))

/** One line of `vagrant --machine-readable`: `timestamp,target,type,data...`. */
interface Line {
  /** The machine that the line is about; empty for all. */
  readonly target: string
  readonly type: string
  readonly data: readonly string[]
}

/** Other lines, such as the output of a plugin, are ignored. */
export const readLines = (text: string): readonly Line[] =>
  text.split('\n').flatMap(raw => {
    const [time = '', target, type, ...data] = raw.replace(/\r$/, '').split(',')
    if (!/^\d+$/.test(time) || target === undefined || type === undefined) return []
    return [{ target: unescapeField(target), type, data: data.map(unescapeField) }]
  })

/** Vagrant escapes commas with a placeholder, and newlines as in C. */
const unescapeField = (text: string): string =>
  text.replaceAll('%!(VAGRANT_COMMA)', ',').replaceAll('\\n', '\n').replaceAll('\\r', '\r')

/**
 * Vagrant's error message, as `Vagrant::Errors::CLASS: message` if the class is known. If Vagrant fails before it has
 * read `--machine-readable`, the error is on stderr, and earlier warnings are often the cause.
 */
export function extractError(stdout: string, stderr: string): string {
  const lines = readLines(stdout)
  const [name, message] = lines.find(({ type }) => type === 'error-exit')?.data ?? []
  // For an uncaught exception, Ruby prints the location, the message and a long backtrace.
  const [, uncaught] = /^\S.*?:\d+:in [`'].*?': ([\s\S]*?)\n\tfrom /m.exec(stderr) ?? []
  if (name === undefined && uncaught) return uncaught
  const warnings = lines.flatMap(({ type, data: [kind, text] }) =>
    type === 'ui' && kind === 'warn' && text ? [text] : [],
  )
  const early = stderr.replace('Vagrant failed to initialize at a very early stage:', '')
  const kind = name?.replace(/^VagrantPlugins::.*::/, '')
  const whole = name === undefined ? [...warnings, early].join('\n\n') : [kind, message].filter(Boolean).join(': ')
  // Vagrant wraps lines for a terminal. The first paragraph becomes the message.
  return whole.trim().replace(/^.+?(?=\n\n|$)/s, paragraph => paragraph.replace(/\s*\n\s*/g, ' '))
}

/** SSH settings that Vagrant itself uses for a machine. */
interface Login {
  /** 127.0.0.1 if the hypervisor forwards a port. */
  readonly hostName: string
  readonly port: number
  readonly user: string
  readonly identityFiles: readonly string[]
  readonly proxyCommand?: string
}

/**
 * Parses `vagrant ssh-config NAME...`, by name: one block per machine in OpenSSH's format. Throws `tool-answer-odd`.
 */
export function readSshConfig(text: string): ReadonlyMap<string, Login> {
  const logins = new Map<string, Login>()
  for (const block of parseBlocks(text)) {
    const all = (key: string) => block.flatMap(([name, value]) => (name === key ? [value] : []))
    const one = (key: string) => all(key)[0]
    const [host, hostName, user, proxyCommand] = [one('host'), one('hostname'), one('user'), one('proxycommand')]
    const port = one('port') ?? '22'
    if (!host || !hostName || !user || !/^\d{1,5}$/.test(port)) {
      const shown = block.map(words => words.join(' ')).join('\n')
      throw unexpectedOutput(vagrant, ['ssh-config'], 'a block lacks its Host, HostName, User or Port', shown)
    }
    logins.set(host, {
      hostName,
      port: Number(port),
      user,
      identityFiles: all('identityfile'),
      ...(proxyCommand && proxyCommand !== 'none' ? { proxyCommand } : {}),
    })
  }
  if (logins.size === 0) throw unexpectedOutput(vagrant, ['ssh-config'], 'it names no host', text)
  return logins
}

type Directive = readonly [key: string, value: string]

/** Each block begins with `Host`. Output of Vagrant or a plugin before the first block is ignored. */
function parseBlocks(text: string): readonly (readonly Directive[])[] {
  const blocks: Directive[][] = []
  for (const line of text.split('\n')) {
    const [, key = '', written = ''] = /^\s*([A-Za-z]+)\s+(.+?)\s*$/.exec(line) ?? []
    const directive: Directive = [key.toLowerCase(), /^"(.*)"$/.exec(written)?.[1] ?? written]
    if (directive[0] === 'host') blocks.push([directive])
    else if (key !== '') blocks.at(-1)?.push(directive)
  }
  return blocks
}

/** A machine in Vagrant's status. */
export interface Machine {
  readonly name: string
  /** `virtualbox`, `libvirt` ... */
  readonly provider: string
  /** A state name of the provider: `running`, `poweroff`, `shutoff`, `not_created` ... */
  readonly state: string
}

/** Parses `vagrant status --machine-readable`, by name. Throws `tool-answer-odd`. */
export function readStatus(text: string): ReadonlyMap<string, Machine> {
  const machines = new Map<string, Machine>()
  for (const { target, type, data } of readLines(text)) {
    if (target === '' || !['metadata', 'provider-name', 'state'].includes(type)) continue
    const machine = machines.get(target) ?? { name: target, provider: '', state: '' }
    const [first = '', second = ''] = data
    if (type === 'state') machines.set(target, { ...machine, state: first })
    else if (type === 'provider-name') machines.set(target, { ...machine, provider: first })
    else if (first === 'provider') machines.set(target, { ...machine, provider: second })
  }
  const stateless = [...machines.values()].find(({ state }) => state === '')
  const none = machines.size === 0 ? 'it names no machine' : undefined
  const why = stateless ? `it has no state for ${stateless.name}` : none
  if (why !== undefined) throw unexpectedOutput(vagrant, ['status'], why, text)
  return new Map([...machines].map(([name, machine]) => [name, { ...machine, state: normalizeState(machine) }]))
}

/**
 * With libvirt, `inaccessible` is a running machine without an address yet (vagrant-libvirt, `driver.rb`); with
 * VirtualBox, it is one whose configuration is lost.
 */
const normalizeState = ({ provider, state }: Machine): string =>
  provider === 'libvirt' && state === 'inaccessible' ? 'starting' : state

type Status =
  | { readonly is: 'running' | 'absent' | 'startable' }
  /** Its provider is working on it. */
  | { readonly is: 'transitioning' }
  | { readonly is: 'unclear' }

/** States of VirtualBox, libvirt, Hyper-V, VMware, Parallels and Docker from which `vagrant up` can start a machine. */
const startable = [
  ...['poweroff', 'aborted', 'saved', 'aborted-saved', 'paused'],
  ...['shutoff', 'suspended', 'pmsuspended', 'off', 'not_running', 'stopped', 'exited'],
]
const transitional = [
  ...['starting', 'stopping', 'saving', 'restoring', 'teleporting'],
  ...['preparing', 'shutting_down', 'blocked', 'restarting', 'resuming', 'suspending'],
]

export function statusOf({ state }: Pick<Machine, 'state'>): Status['is'] {
  if (state === 'running') return 'running'
  if (state === 'not_created') return 'absent'
  if (startable.includes(state)) return 'startable'
  return transitional.includes(state) ? 'transitioning' : 'unclear'
}

/** Since Linux 6.12, KVM takes the CPU's virtualization as soon as its module is loaded. */
const adviseOnKvm = (module: string): string =>
  `KVM keeps VirtualBox from starting. Stop its virtual machines, if any, unload it until the next boot with \`sudo modprobe -r ${module}\`, and run again. Or use KVM: --inventory local.`

/**
 * Patterns match `Vagrant::Errors::CLASS: message`, where Vagrant gives the class, because messages change between
 * versions.
 */
export const vagrant: Tool = {
  name: 'vagrant',
  extraSearchPaths: ['/usr/local/bin', '/opt/vagrant/bin', '/opt/homebrew/bin'],
  minimum: { version: '2.2', for: 'support for current plugins and boxes' },
  installAdvice:
    'Install a current one from vagrantup.com, and VirtualBox (or on Debian, for libvirt: apt-get install vagrant vagrant-libvirt libvirt-daemon-system); or ' +
    'use another provider (--inventory local, multipass, static).',
  timeoutAdvice:
    'Check whether another vagrant or the hypervisor hangs (`VBoxManage list runningvms`, `virsh list`), then run again.',
  errorAdvice: [
    {
      when: /NoDefaultProvider|ProviderNotUsable|VirtualBoxNotDetected|VBoxManageNotFound|VirtualBoxInstallIncomplete/,
      next: 'Install VirtualBox; or libvirt with `vagrant plugin install vagrant-libvirt`, and set vagrant: { hypervisor: libvirt } in the inventory.',
    },
    {
      when: /Error while connecting to Libvirt/i,
      next: 'Start libvirt (`sudo systemctl start libvirtd`; on Debian, from the package libvirt-daemon-system), and join its group (`sudo usermod -aG libvirt "$USER"`, then log in again). For a new lab on VirtualBox, set vagrant: { hypervisor: virtualbox }.',
    },
    {
      when: /ProviderNotFound|provider '.*' could not be found/,
      next: 'Install the plugin for this provider, such as `vagrant plugin install vagrant-libvirt`; `vagrant plugin list` shows what there is.',
    },
    {
      when: /plugins configured for this\s+project which are not installed/,
      next: 'Install the plugins that its Vagrantfile requires, in its folder: `vagrant plugin install --local`; then run again.',
    },
    {
      when: /Plugin\w*Error|PluginMissing|PluginNeeds|plugins? (have )?failed to initialize|Unknown configuration section/i,
      next: 'Install or repair the plugin: `vagrant plugin list`, `vagrant plugin install NAME`, `vagrant plugin repair`; after a new version of Vagrant: `vagrant plugin expunge --reinstall`.',
    },
    {
      when: /requires the Vagrant\s+version to satisfy/,
      next: 'Install a version of Vagrant that the Vagrantfile requires.',
    },
    { when: /BoxChecksumMismatch|checksum of the downloaded box/, next: checksumAdvice },
    {
      when: /Box\w*(NotFound|NoMatching|Mismatch|Failure|Failed|DownloadError|Corrupted|Malformed)|DownloaderError|box '.*' could not be found/i,
      next: `Check \`vagrant box list\`, the connection to the server of the box, and whether the box exists for this hypervisor and CPU architecture. ${boxAdvice}`,
    },
    {
      when: /Vagrantfile(Syntax|Load|Name)Error|Config(Invalid|UpgradeErrors)|syntax error in the following Vagrantfile|error loading a Vagrantfile/i,
      next: 'Fix the Vagrantfile at that line; `vagrant validate` in its folder checks it.',
    },
    {
      when: /NoEnvironmentError/,
      next: 'Set the folder of your Vagrantfile: vagrant: { folder: ... }.',
    },
    {
      when: /not within the\s+allowed ranges|NetworkCollision|NetworkAddressInvalid|host-only network/i,
      next: 'Give the hosts a network that VirtualBox allows, of 192.168.56.0/21: vagrant: { network: 192.168.57.0/24 }; or allow more in /etc/vbox/networks.conf.',
    },
    { when: /VERR_VMX_IN_VMX_ROOT_MODE/, next: adviseOnKvm('kvm_intel') },
    { when: /VERR_SVM_IN_USE/, next: adviseOnKvm('kvm_amd') },
    {
      when: /VT-x|VERR_VMX|VERR_SVM|AMD-V|KVM|Kernel ?Module/i,
      next: 'This machine cannot run virtual machines as it is: enable virtualisation in its firmware, let only one hypervisor use it; or use --inventory local, which needs none.',
    },
    {
      when: /MachineLocked|ActionLocked|EnvironmentLocked/,
      next: 'Another vagrant process is using it: wait until it ends, then run again.',
    },
    {
      when: /Uid|created with a user that doesn't match|KeyBad(Owner|Permissions)/,
      next: 'These machines belong to another user of this computer: run as that user, with or without sudo.',
    },
    {
      when: /DomainNameExists|VMNameExists/,
      next: 'Another machine here has this name, perhaps that of another user’s lab: rename the lab in the inventory (`lab:`), or remove that machine if it is left over (`virsh --connect qemu:///system list --all`, `VBoxManage list vms`).',
    },
    {
      when: /DomainVolumeExists/,
      next: 'libvirt has the disk of an earlier machine of this name: `virsh --connect qemu:///system vol-list default`. If you do not need its data, remove it with `vol-delete --pool default NAME`, and run again.',
    },
    {
      when: /VMBootTimeout|BootBadState|Timed out while waiting for the machine to boot/i,
      next: 'Run again to continue. If the problem remains, look at the console of the machine (VirtualBox, virt-viewer).',
    },
  ],
}

/** Facts that a machine reports about itself. */
export interface GuestFacts {
  /** Its sshd's public keys, `ssh-ed25519 AAAA...`. */
  readonly hostKeys: readonly string[]
  /** Its addresses, each with its interface (`nic`). `real`: a hardware device, not a software bridge. */
  readonly addresses: readonly { readonly nic: string; readonly address: string; readonly real: boolean }[]
  /** Interface of its default route. */
  readonly defaultNic: string | undefined
}

/**
 * Reads public keys, interfaces and addresses with programs that every box has. In sysfs, an interface has a `device`
 * link only if real or emulated hardware is behind it.
 */
export const guestScript = [
  'cat /etc/ssh/ssh_host_*_key.pub',
  'ls -d /sys/class/net/*/device',
  'ip -4 -o addr show scope global',
  'ip -4 route show default',
].join('; ')

/** Throws `tool-answer-odd` if it finds no key. */
export function readGuest(machine: string, text: string): GuestFacts {
  const lines = text.split('\n').map(line => line.trim())
  const hostKeys = lines.flatMap(line => {
    const [type = '', key = ''] = line.split(' ')
    return keyType(Buffer.from(key, 'base64')) === type ? [`${type} ${key}`] : []
  })
  if (hostKeys.length === 0) throw unexpectedOutput(vagrant, ['ssh'], `${machine} shows no host key`, text)
  const addresses = lines.flatMap(line => {
    const [, nic = '', address = ''] = /^\d+: ([^\s@]+)\S*\s+inet ([\d.]+)/.exec(line) ?? []
    return isIPv4(address) ? [{ nic, address, real: lines.includes(`/sys/class/net/${nic}/device`) }] : []
  })
  const defaultNic = lines.flatMap(line => /^default .*\bdev (\S+)/.exec(line)?.[1] ?? [])[0]
  return { hostKeys, addresses, defaultNic }
}
