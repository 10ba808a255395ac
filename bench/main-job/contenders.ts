/** The contenders for the main job, and the blank hosts from which each of them starts. */
import assert from 'node:assert'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import type { SshEndpoint } from '../../engine/connection/connection.ts'
import { openCa } from '../../engine/pki/authority.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { addressIn, operatorAddressIndex } from '../../engine/state/subnet.ts'
import { defaultServiceSubnet } from '../../kube/nodes/service-subnet.ts'
import { mirrorSource, startMirror } from '../../mirror/serve.ts'
import { findHost } from '../../providers/local/host.ts'
import { keepPodTrafficInLab, nodes } from '../../test/support/course/clients.ts'
import { TestLab } from '../../test/support/lab.ts'
import { commandLine, project } from '../../test/support/run-playbook.ts'
import { checkRecap, type ExpectedChanges } from '../peers/contenders.ts'
import type { PeersEnvironment } from '../peers/environment.ts'
import type { Command, TimedRun } from '../peers/timed-run.ts'
import { forEachImage, hostNames, writeProject } from './project.ts'

/** In the order of their runs. */
export const contenderNames = ['limit', 'andamio', 'mitogen', 'ansible'] as const
export type ContenderName = (typeof contenderNames)[number]

/** The default lab on the plain disk image. The peers install no tools for work by hand, so andamio does not either. */
export function openLab(folder: string): TestLab {
  const { hosts, vars } = parse(readFileSync(join(project, 'inventory/local.yaml'), 'utf8'))
  const inventory = {
    hosts: Object.fromEntries(hostNames.map(name => [name, { ...hosts[name], image: 'base' }])),
    vars: { ...vars, base: { tools: 'never' } },
  }
  return new TestLab({ name: 'main', from: 'local', inventory, folder })
}

export const peersFolderOf = (lab: TestLab): string => join(lab.folder, 'peers')

/** Does what is not timed: builds the images, boots the hosts, serves the mirror, and writes the peers' input. */
export async function prepare(
  name: ContenderName,
  lab: TestLab,
  peers: PeersEnvironment,
  signal: AbortSignal,
): Promise<void> {
  await forEachImage(signal)
  await lab.succeed('bench/main-job/boot.mjs', '--yes')
  const endpoints = new Map<string, SshEndpoint>()
  for (const host of hostNames) {
    const found = await findHost(host, labLayout(lab.stateFolder))
    if (found.is === 'running') endpoints.set(host, found.endpoint)
  }
  const endpointOf = (host: string): SshEndpoint => endpoints.get(host) ?? assert.fail(`${host} does not run`)
  const { stateFolder } = lab
  const mirror = {
    address: addressIn(`${endpointOf('cp').address}/24`, operatorAddressIndex),
    authority: await openCa(stateFolder, lab.name),
    stateFolder,
    cacheFolder: cacheFolder(),
  }
  await startMirror(mirror, signal)
  if (name === 'andamio') return

  const configFolder = join(lab.env.XDG_CONFIG_HOME, 'andamio', lab.name)
  const source = await mirrorSource(mirror)
  const folder = peersFolderOf(lab)
  await writeProject({ folder, lab: lab.name, stateFolder, configFolder, endpointOf, source, peers }, signal)
  // andamio filters packets to Services that kube-proxy does not know yet. The peers' packets end at the storage host.
  const route = `ip route replace ${defaultServiceSubnet} via ${endpointOf('nfs').address}`
  await Promise.all([keepPodTrafficInLab(lab), ...nodes.map(node => lab.on(node, route))])
  // Ansible's apt module needs this package, which cloud images have.
  const install = 'DEBIAN_FRONTEND=noninteractive apt-get -qq install python3-apt'
  if (name !== 'limit') await Promise.all(hostNames.map(host => lab.on(host, `${install} >/dev/null`, 300)))
}

export function commandOf(name: ContenderName, lab: TestLab, peers: PeersEnvironment): Command {
  const cwd = peersFolderOf(lab)
  // With NODE_EXTRA_CA_CERTS, Node parses certificates at every start.
  const env = { ...process.env, ...lab.env, NODE_EXTRA_CA_CERTS: undefined }
  if (name === 'limit') return { program: 'bash', args: ['bare.sh'], cwd, env }
  if (name === 'andamio') {
    const [program = '', ...args] = [...commandLine('up'), '--inventory', lab.inventory]
    return { program, args, cwd: project, env }
  }
  const ansible = {
    ANSIBLE_CONFIG: join(cwd, `${name}.cfg`),
    ANSIBLE_HOME: join(cwd, 'home'),
    ANSIBLE_LOG_PATH: join(lab.folder, 'ansible.log'),
    // A busy host may need more than the default of 10 s for sudo.
    ANSIBLE_TIMEOUT: '120',
  }
  return { program: join(peers.bin, 'ansible-playbook'), args: ['site.yaml'], cwd, env: { ...env, ...ansible } }
}

/** Throws unless a contender reports success, and this many changes. The bare script counts none. */
export function assertValid(name: ContenderName, run: TimedRun, changed: ExpectedChanges): void {
  if (name !== 'limit') checkRecap(run, { hosts: hostNames.map(host => ({ name: host })) }, changed)
  else if (run.exit !== 0) throw new Error(`exit ${run.exit}:\n${run.output.slice(-3000)}`)
}
