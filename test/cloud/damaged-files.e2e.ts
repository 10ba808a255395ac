// Each file of a lab is in turn empty, cut in half and zeroed, as a power loss or a failing disk leaves it.
// `status` and `down` must work, or name the file and the way on.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { loadExistingCa, openCa } from '../../engine/pki/authority.ts'
import { failureOf } from '../../engine/play/ending/stop.ts'
import { readUnfinishedRun } from '../../engine/play/ending/unfinished-run.ts'
import { labOf } from '../../engine/play/testing/lab.ts'
import type { Provider, ProviderContext } from '../../engine/provider/provider.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { configFolder, configsFolder, labsFolder, stateFolder } from '../../engine/state/folders.ts'
import { stubUser } from '../../engine/testing/user.ts'
import { readLoaded } from '../../kube/images/loaded.ts'
import { readCachedRegistries } from '../../kube/images/public-in-registry.ts'
import { readPushes } from '../../kube/images/published.ts'
import { readCertificate } from '../../kube/kubeconfig.ts'
import { readBuildLog } from '../../kube/registry/builds.ts'
import { registryAccess } from '../../kube/registry/identity.ts'
import { CredentialsStore } from '../../kube/systems/credentials.ts'
import { planKey } from '../../lab/program/plan.ts'
import { readDrillRecord } from '../../lab/state/drill-record.ts'
import { type EntryName, stateEntries } from '../../lab/state/entries.ts'
import { readRestoreCommand } from '../../lab/state/restore-marker.ts'
import { runInProcess } from '../../lab/testing/in-process.ts'
import { TestMachine } from '../../lab/testing/machine.ts'
import { readLabParts } from '../../mirror/lab-parts.ts'
import { clientAt, environmentAt } from '../support/ec2/client.ts'
import { type Moto, startMoto } from '../support/ec2/moto.ts'

const lab = 'damaged'
type ProviderName = 'local' | 'docker' | 'multipass' | 'vagrant' | 'ec2'

interface Row {
  /** Relative to the state folder. By default the entry's name, with the host for a `*`. */
  readonly files?: readonly string[]
  /** The providers that read it. By default all read it alike, and one stands for them. */
  readonly on?: readonly ProviderName[]
  /** Only the lab of an ordinary user has it. */
  readonly isRootless?: true
  /** `down` refuses, until the file is deleted or written again as the error says. */
  readonly wayOn?: 'delete' | 'rewrite'
  /** What that error says, if not the file's name: a marker counts whatever it holds. */
  readonly refusal?: string
  /** How commands read it once the hosts answer, which these hosts never do. */
  read?(folder: string): unknown
}

const readAdvice = (advice: string | undefined) => expect(advice).toMatch(/^[^\0]+$/)
const withKeys: readonly ProviderName[] = ['local', 'multipass', 'ec2']

const rows: Readonly<Record<EntryName, readonly Row[]>> = {
  'identity.json': [{ on: ['local', 'docker', 'multipass', 'vagrant', 'ec2'] }],
  'project.json': [{}],
  'lock*': [{ files: ['lock'], on: ['local', 'ec2'] }],
  protected: [{ wayOn: 'delete', refusal: 'lab-protected' }],
  default: [{}],
  'pki/*.key': [{ files: ['pki/ca.key', 'pki/registry.key'], read: loadExistingCa }],
  'pki/*.crt': [{ files: ['pki/ca.crt', 'pki/registry.crt'], read: loadExistingCa }],
  'registry.json': [{ read: registryAccess }],
  'SYSTEM.json': [
    {
      files: ['file-manager.json'],
      read: folder => new CredentialsStore(folder, 'file-manager', { certificate: [], tokens: ['client'] }).open(lab),
    },
  ],
  id_ed25519: [{ on: withKeys }],
  'id_ed25519.pub': [{ on: withKeys }, { on: ['docker'], wayOn: 'rewrite' }],
  'id_ed25519.owner': [{ on: ['docker'], wayOn: 'delete' }],
  'network.json': [{ on: ['local', 'docker', 'vagrant'], wayOn: 'delete' }],
  'hosts/*/disk.img.new*': [{ files: ['hosts/cp/disk.img.new'], on: ['local'] }],
  'hosts/*/disk.img': [{ on: ['local'] }],
  'hosts/*/ssh_host_ed25519_key*': [
    { files: ['hosts/cp/ssh_host_ed25519_key', 'hosts/cp/ssh_host_ed25519_key.pub'], on: withKeys },
  ],
  'hosts/*/known_hosts': [{ on: withKeys }],
  'hosts/*/hypervisor.json': [{ on: ['local'] }],
  'hosts/*/machine.json': [{ on: ['vagrant'] }],
  'hosts/*/instance.json': [{ on: ['multipass'], wayOn: 'rewrite' }],
  'hosts/*/export': [{}],
  'hosts/*/console.log': [{ on: ['local'] }],
  'hosts/*/console.previous.log': [{ on: ['local'] }],
  'hosts/*/process.json': [{ on: ['local'] }],
  'hosts/*/seed.tar': [{ on: ['local'] }],
  'hosts/*/*/pid': [{ on: ['local'] }],
  'hosts/*/*/mconsole': [{ on: ['local'] }],
  'ec2.json': [{ on: ['ec2'] }],
  vagrant: [{ files: ['vagrant/Vagrantfile', 'vagrant/machines/cp.json'], on: ['vagrant'] }],
  'parts.json': [{ on: ['local', 'multipass'], read: readLabParts }],
  kept: [{ files: ['kept/kernel/linux'], on: ['local'] }],
  'loaded-images.json': [{ read: readLoaded }],
  'builds.json': [{ read: readBuildLog }],
  'cached-registries.json': [{ read: readCachedRegistries }],
  'app-descriptions.json': [{}],
  'checkpoints/.revert': [{ files: ['checkpoints/.revert/obsolete.json'], on: ['local'], wayOn: 'delete' }],
  'unfinished-restore': [{ read: stateFolder => readAdvice(readRestoreCommand({ stateFolder })) }],
  'drill.json': [{ read: stateFolder => readDrillRecord({ stateFolder, lab: labOf([]) }) }],
  'unfinished-run': [{ read: folder => readAdvice(readUnfinishedRun(folder)?.advice) }],
  'stale-mounts': [{}],
  'checkpoints/.draft-*': [{ files: ['checkpoints/.draft-1/checkpoint.json'], on: ['local'] }],
  'checkpoints/*/*': [{ files: ['checkpoints/one/checkpoint.json'], on: ['local'] }],
  'backups.json*': [{ files: ['backups.json'] }],
  'published-images.json': [{ read: readPushes }],
  uplink: [{ files: ['uplink/keeper.json', 'uplink/ports.json'], on: ['local'], isRootless: true }],
  mirror: [{ files: ['mirror/registry.process', 'mirror/apt.process'], on: ['local'] }],
  forward: [{ files: ['forward/ports.json', 'forward/forward.process', 'forward/forward.log'] }],
  'open-ports': [{ files: ['open-ports/1.json'] }],
  kubeconfig: [{ read: folder => readCertificate(join(folder, 'kubeconfig')) }],
  'kubeconfig-merged.json': [{}],
  'kubectl/config*': [{ files: ['kubectl/config'] }],
  'kubectl/connection.json': [{}],
  'kubectl/credentials*': [{ files: ['kubectl/credentials'] }],
  'kubectl/cache': [{ files: ['kubectl/cache/discovery.json'] }],
}

/** The files outside the state folder. */
const configuration: Readonly<Record<string, Row & { locate(): string }>> = {
  'the key of backups': { locate: () => join(configsFolder(), 'backup.key') },
  'the key of secrets': { locate: () => join(configsFolder(), 'age.key') },
  'a client file': { locate: () => join(configFolder(lab), 'file-manager.json') },
  'the CA for browsers': { locate: () => join(configFolder(lab), 'ca.crt') },
  'the key of plans': { locate: () => `${labsFolder()}-plans/key`, read: planKey },
  "a terminal's kubectl": { locate: () => `${labsFolder()}-env/${lab}.multipass/program` },
  "another lab's network": { locate: () => join(stateFolder('other'), 'network.json') },
}

const damages: Readonly<Record<string, (content: Buffer) => Buffer>> = {
  empty: () => Buffer.of(),
  'cut in half': content => content.subarray(0, content.length / 2),
  zeroed: content => Buffer.alloc(content.length),
}

const current = vi.hoisted(() => ({}) as { machine: TestMachine })

vi.mock(import('../../lab/inventory/providers.ts'), async importOriginal => {
  const original = await importOriginal()
  async function providerFor(context: ProviderContext): Promise<Provider> {
    if (context.lab.provider === 'local') return original.providerFor(context)
    const provider = await current.machine.provider(context)
    // Nothing may connect to the addresses that the doubles make up.
    const find: Provider['find'] = async also =>
      new Map(
        [...(await provider.find(also))].map(([host, found]) => [
          host,
          found.is === 'running' ? { is: 'stopped' } : found,
        ]),
      )
    return { ...provider, find }
  }
  return { ...original, providerFor }
})

let moto: Moto
beforeAll(async () => {
  moto = await startMoto()
  Object.assign(process.env, environmentAt(moto.url))
  // moto builds the account at the first request, and may fail others that arrive meanwhile.
  await clientAt(moto.url).describeVpcs({})
})
afterAll(() => moto.stop())

async function createLab(provider: ProviderName): Promise<string> {
  current.machine = new TestMachine()
  const hosts = { ...current.machine.lab(provider), name: lab }
  const { exit, folder } = await current.machine.up(hosts)
  expect(exit).toBe(0)
  rmSync(join(folder, 'pki'), { recursive: true })
  await openCa(folder, lab)
  const ec2 = 'ec2: { region: eu-west-1, operators: 203.0.113.7/32 }'
  const lines = [
    `lab: ${lab}`,
    `provider: ${provider}`,
    ...(provider === 'ec2' ? [ec2] : []),
    `hosts: { cp: { groups: [control-plane, cluster], ${provider === 'ec2' ? 'type: t3.medium' : 'memory: 2G, cpus: 1'} } }`,
  ]
  writeFileAtomically(hosts.file, lines.join('\n'))
  return hosts.file
}

/** Returns the content before the damage. A file that this small lab lacks is taken to be JSON. */
function damage(file: string, how: string): Buffer {
  const content = existsSync(file) ? readFileSync(file) : Buffer.from('{"name":"cp","items":["one","two"]}\n')
  writeFileAtomically(file, damages[how]?.(content) ?? expect.unreachable())
  return content
}

/** The real playbook, on the folders of the test's machine. */
async function run(playbook: string, inventory: string, ...args: readonly string[]) {
  const { XDG_STATE_HOME = '', XDG_CONFIG_HOME = '' } = process.env
  const env = { XDG_STATE_HOME, XDG_CONFIG_HOME, HOME: dirname(inventory) }
  const { exit, stdout, stderr } = await runInProcess(playbook, ['--inventory', inventory, ...args], env)
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
  const output = stdout + stderr
  expect(output).not.toMatch(/bug in andamio|JSON input|Unexpected token|\0/)
  return { exit, output }
}

async function expectRemoval(inventory: string): Promise<void> {
  const { exit, output } = await run('down', inventory, '--yes')
  expect([exit, existsSync(stateFolder(lab))], output).toEqual([0, false])
  const { Reservations = [] } = await clientAt(moto.url).describeInstances({})
  const instances = Reservations.flatMap(({ Instances = [] }) => Instances)
  expect(instances.filter(({ State }) => State?.Name !== 'terminated')).toEqual([])
}

async function tryDamage(provider: ProviderName, locate: () => string, how: string, row: Row) {
  const { isRootless, wayOn, refusal, read } = row
  if (isRootless) stubUser('ordinary')
  const inventory = await createLab(provider)
  const file = locate()
  const content = damage(file, how)
  try {
    await read?.(stateFolder(lab))
  } catch (error) {
    const { code, message, place, next } = failureOf(error)
    expect({ isBug: code === 'bug', hasNext: Boolean(next) }, message).toEqual({ isBug: false, hasNext: true })
    expect(`${message} ${place}`).toContain(file)
  }
  const status = await run('status', inventory)
  if (!status.output.includes(file)) expect(status.output).toMatch(/lab-not-ready|revert-unfinished/)
  if (wayOn) {
    const { exit, output } = await run('down', inventory, '--yes')
    expect(exit).not.toBe(0)
    expect(output).toContain(refusal ?? file)
    if (wayOn === 'delete') rmSync(file)
    else writeFileAtomically(file, content)
  }
  await expectRemoval(inventory)
}

const cases = Object.entries(rows).flatMap(([name, variants]) =>
  variants.flatMap(row => (row.files ?? [name.replaceAll('*', 'cp')]).map(file => ({ file, row }))),
)

test('every entry of the state folder has a row', () => {
  expect(Object.keys(rows).sort()).toEqual(Object.keys(stateEntries).sort())
})

describe.each(Object.keys(damages))('%s', how => {
  for (const { file, row } of cases)
    for (const provider of row.on ?? (['multipass'] as const))
      test(`${file} on ${provider}`, () => tryDamage(provider, () => join(stateFolder(lab), file), how, row))

  for (const [name, row] of Object.entries(configuration))
    test(name, () => tryDamage('multipass', row.locate, how, row))

  test('without the id and the key that proves it, down on ec2 names the file and --orphans', async () => {
    const inventory = await createLab('ec2')
    for (const file of ['ec2.json', 'id_ed25519.pub']) damage(join(stateFolder(lab), file), how)
    const { output } = await run('down', inventory, '--yes')
    expect(output).toMatch(/ec2\.json is damaged.*down --orphans/s)
    expect((await run('down', inventory, '--yes', '--orphans')).exit).toBe(0)
    await expectRemoval(inventory)
  })

  test('all files that every provider has, at once, on ec2', async () => {
    const inventory = await createLab('ec2')
    for (const { file, row } of cases) if (!row.on && !row.wayOn) damage(join(stateFolder(lab), file), how)
    for (const file of ['lock', 'identity.json', 'parts.json', 'ec2.json']) damage(join(stateFolder(lab), file), how)
    for (const { locate } of Object.values(configuration)) damage(locate(), how)
    await expectRemoval(inventory)
  })
})
