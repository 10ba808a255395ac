import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { onTestFinished, vi } from 'vitest'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import type { RunOptions } from '../../engine/play/context.ts'
import type { PlaybookContext } from '../../engine/play/playbook.ts'
import type { Step } from '../../engine/play/plays/step.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { forgetLab } from '../../engine/play/steps/forget-lab.ts'
import { hosts, noHosts } from '../../engine/play/steps/hosts.ts'
import { performSteps } from '../../engine/play/testing/runs.ts'
import type { Provider, ProviderContext, ProviderPlan } from '../../engine/provider/provider.ts'
import type { AnyResource } from '../../engine/resource/resource.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { DockerClient, docker } from '../../providers/docker/client.ts'
import { dockerProvider } from '../../providers/docker/provider.ts'
import { FakeDocker } from '../../providers/docker/testing/fake-docker.ts'
import { ec2Provider } from '../../providers/ec2/provider.ts'
import { realClock } from '../../providers/ec2/retry.ts'
import { localProvider } from '../../providers/local/provider.ts'
import { MultipassClient } from '../../providers/multipass/client.ts'
import { multipassProvider } from '../../providers/multipass/provider.ts'
import { FakeMultipass } from '../../providers/multipass/testing/fake-multipass.ts'
import type { CallTool } from '../../providers/shared/call-tool.ts'
import { staticProvider } from '../../providers/static/static.ts'
import { createTestContext } from '../../providers/testing/context.ts'
import type { CallResult } from '../../providers/testing/fake-cli.ts'
import { vagrantProvider } from '../../providers/vagrant/provider.ts'
import { FakeVagrant } from '../../providers/vagrant/testing/fake-vagrant.ts'
import { buildOf, createsHosts, locateLab, type Recover } from '../identity/locate.ts'

export const stepOf = (perform: (run: Run) => unknown): Step => ({
  title: 'Test',
  roles: [],
  groups: [],
  perform: async run => void (await perform(run)),
})

/** Every file below a folder, with its content. */
export const readTree = (folder: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter(path => statSync(join(folder, path)).isFile())
      .map(path => [path, readFileSync(join(folder, path), 'latin1')]),
  )

interface Overrides extends Partial<PlaybookContext>, Partial<Pick<RunOptions, 'check' | 'yes' | 'pruneData'>> {
  /** False for a command without `--inventory`. */
  readonly isNamed?: boolean
  readonly recover?: Recover
  onEvent?(): void
}

/**
 * An operator's machine for one test, with the real providers. Their CLIs are fakes, EC2 is the simulator at
 * `AWS_ENDPOINT_URL_EC2`, and local hosts have keys and disks but do not boot.
 */
export class TestMachine {
  readonly folder: string = realpathSync(writeFolder({ image: 'a disk image' }))
  docker: FakeDocker = new FakeDocker()
  readonly multipass: FakeMultipass = new FakeMultipass(
    { version: '1.17.0', instances: {} },
    { boot: async () => '192.0.2.99', remove: async () => undefined },
  )
  readonly #vagrant = new Map<string, FakeVagrant>()
  readonly #sshd = createServer(socket => socket.on('error', () => undefined).end('SSH-2.0-test\r\n'))

  constructor() {
    for (const name of ['STATE', 'CONFIG']) vi.stubEnv(`XDG_${name}_HOME`, join(this.folder, name))
    vi.stubEnv('VAGRANT_HOME', writeFolder({ 'boxes/debian-VAGRANTSLASH-bookworm64/12.1/virtualbox/box.ovf': '' }))
    this.#sshd.listen(0, '127.0.0.1')
    onTestFinished(() => void this.#sshd.close())
  }

  /** A lab `test` with the host cp. */
  lab(provider: LabHosts['provider'], { file = `${provider}.yaml`, region = 'eu-west-1' } = {}): LabHosts {
    const size = provider === 'static' ? { address: '192.0.2.1' } : { memory: '1G', cpus: 1, type: 't3.micro' }
    const settings = provider === 'ec2' ? { region, operators: '203.0.113.7/32' } : {}
    writeFileAtomically(join(this.folder, file), '')
    return { ...createTestContext(provider, { cp: size }, settings, '').lab, file: join(this.folder, file) }
  }

  up(lab: LabHosts, overrides?: Overrides) {
    const writeCa = stepOf(run => writeFileAtomically(join(run.stateFolder, 'pki', 'ca.crt'), lab.file))
    return this.run('up', lab, [hosts(), writeCa], overrides)
  }

  down(lab: LabHosts, overrides?: Overrides) {
    return this.run('down', lab, [noHosts(), forgetLab({ hostsStay: lab.provider === 'static' })], overrides)
  }

  async run(name: string, lab: LabHosts, steps: readonly Step[], overrides: Overrides = {}) {
    const { check = false, yes = true, pruneData = false, isNamed = true, onEvent, recover, ...context } = overrides
    const traits = { buildsLab: name === 'up' || createsHosts(steps), ...(name === 'restore' && { completedBy: 'up' }) }
    let folder = ''
    const noteFolder = stepOf(run => {
      folder = run.stateFolder
    })
    const { exit, events } = await performSteps([noteFolder, ...steps], {
      exclusive: true,
      build: buildOf({
        ...traits,
        playbook: name,
        steps,
        command: overrides.command ?? name,
        asked: {},
        skipsRoles: false,
      }),
      locate: search => locateLab(search, { ...traits, yes, isNamed, recover }),
      lab,
      options: { playbook: name, check, yes, pruneData },
      command: name,
      reporters: [{ on: () => onEvent?.(), close: async () => undefined }],
      provider: context => this.provider(context),
      ...context,
    })
    const changes = events.flatMap(one =>
      one.type === 'resource.end' && one.changes.length > 0 ? `${one.kind} ${one.id}` : [],
    )
    const warnings = events.flatMap(one =>
      one.type === 'notice' && one.level === 'warning' && !one.loss ? one.text : [],
    )
    const [failure] = events.flatMap(one => ('failure' in one && one.failure) || [])
    return { exit, events, failure, folder, changes, warnings: [...new Set(warnings)] }
  }

  async provider(context: ProviderContext): Promise<Provider> {
    const polling = { limit: 5, every: 0.01 }
    switch (context.lab.provider) {
      case 'static':
        return { ...(await staticProvider(context)), destroy: () => ({ shared: [], hosts: new Map() }) }
      case 'local':
        return localProviderWithoutBoot(context, join(this.folder, 'image'))
      case 'docker': {
        this.docker.sshPort = (this.#sshd.address() as AddressInfo).port
        const call = callOf(({ args, stdin }) => this.docker.answer(args, stdin))
        return dockerProvider(context, {}, new DockerClient(context.lab.name, docker, undefined, call))
      }
      case 'multipass': {
        const call = callOf(({ args, stdin }) => this.multipass.answer(args, stdin))
        return multipassProvider(context, { client: new MultipassClient(undefined, call), polling })
      }
      case 'vagrant': {
        const project = join(context.stateFolder, 'vagrant')
        const vagrant = this.#vagrant.get(project) ?? new FakeVagrant(project, {})
        this.#vagrant.set(project, vagrant)
        const call = callOf(({ args, env }) =>
          env?.VAGRANT_CWD === project ? vagrant.answer(args) : vagrant.hypervisorCheckResult,
        )
        return vagrantProvider(context, { call, polling })
      }
      case 'ec2': {
        if (!process.env.AWS_ENDPOINT_URL_EC2) throw new Error('EC2 needs a simulator')
        let skipped = 0
        const sleep = async (milliseconds: number): Promise<void> => {
          skipped += milliseconds
        }
        const clock = {
          ...realClock,
          now: () => Date.now() + skipped,
          monotonic: () => performance.now() + skipped,
          sleep,
        }
        const { firstLogin: _, ...provider } = ec2Provider(context, { table: [], clock, isReachable: async () => true })
        return provider
      }
    }
  }
}

const callOf =
  (answer: (call: Parameters<CallTool>[1]) => CallResult | Promise<CallResult>): CallTool =>
  async (_, call) => {
    const { stdout, ...rest } = await answer(call)
    return { ...rest, stdout: Buffer.from(stdout) }
  }

export function localProviderWithoutBoot(context: ProviderContext, path: string): Provider {
  const images = new Map(context.lab.hosts.map(({ name }) => [name, { path, flavour: 'base' as const }]))
  const { findBlockers: _, findNameConflict: __, ...provider } = localProvider(context, { kernel: '', images })
  const isFile = ({ kind }: AnyResource): boolean => /-(key|disk)$/.test(kind)
  const onlyFiles = ({ shared, hosts }: ProviderPlan): ProviderPlan => ({
    shared: shared.filter(isFile),
    hosts: new Map([...hosts].map(([host, list]) => [host, list.filter(isFile)])),
  })
  return {
    ...provider,
    preflight: async () => undefined,
    create: () => onlyFiles(provider.create()),
    destroy: () => onlyFiles(provider.destroy()),
  }
}
