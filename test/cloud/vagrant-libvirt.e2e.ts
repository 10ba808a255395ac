/**
 * The provider `vagrant` with real Vagrant, libvirt and QEMU: one machine from a box file, with Debian's kernel and
 * AppArmor. It is emulated, which needs no KVM but is too slow for a control plane, so a standalone kubelet runs the pod.
 * Needs root and the packages that .ci/long installs.
 *
 * With `--default-box`, the inventory names no box, and up makes one from a stand-in for Debian's cloud image.
 */
import { appendFile, copyFile, mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import type { Server } from 'node:https'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { sh } from '../../engine/shell/sh.ts'
import { cacheFolder } from '../../engine/state/folders.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { imagesOf } from '../../kube/versions.ts'
import { folderOf } from '../../mirror/step-key.ts'
import { runLocalScript } from '../../providers/local/command.ts'
import { labEndpoint } from '../../providers/shared/keys.ts'
import { libvirtBox, libvirtCloudImage } from '../support/libvirt/box.ts'
import { serveCloudImage } from '../support/libvirt/image-server.ts'
import { configureLibvirt, connectUpstream, startLibvirtd, stopLibvirtd, virsh } from '../support/libvirt/libvirtd.ts'
import { say } from '../support/log.ts'
import { changedIds, failures, findMispredicted, type PlaybookResult, runPlaybook } from '../support/run-playbook.ts'
import type { SecondUpstream } from '../support/second-upstream/second-upstream.ts'
import { minutes, step } from '../support/step.ts'
import { runOn } from '../support/system-ssh.ts'

suiteNeeds('root', 'vagrant', 'libvirtd', 'virsh', 'qemu-system-x86_64', 'dnsmasq', 'iptables')

const isDefaultBox = process.argv.includes('--default-box')
const lab = 'libvirt'
const address = '192.168.56.10'
const nodePlaybook = 'test/support/guests/node.mjs'
const folder = useSharedFolder()
const inventory = join(folder, 'lab.yaml')
const env = {
  XDG_STATE_HOME: join(folder, 'state'),
  XDG_CONFIG_HOME: join(folder, 'config'),
  // Without the record of the box that an earlier run has made.
  XDG_CACHE_HOME: join(folder, 'cache'),
  VAGRANT_HOME: join(folder, 'vagrant'),
  LIBVIRT_DEFAULT_URI: 'qemu:///system',
  NODE_EXTRA_CA_CERTS: join(folder, 'ca.crt'),
}
const stateFolder = join(env.XDG_STATE_HOME, 'andamio', lab)
let upstream: SecondUpstream | undefined
let imageServer: Server | undefined
let plan: PlaybookResult
let built: readonly string[]

async function run(exit: number, playbook: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const result = await runPlaybook(playbook, ['--inventory', inventory, ...args], env)
  expect(result.exit, `exit status of ${playbook}`).toBe(exit)
  return result
}

function runAsRoot(script: string): Promise<string> {
  const identityFiles = [join(stateFolder, 'vagrant/.vagrant/machines/cp/libvirt/private_key')]
  const endpoint = labEndpoint('cp', labLayout(stateFolder).host('cp'), address, { user: 'vagrant', identityFiles })
  return runOn({ is: 'running', address, endpoint }, sh`sudo -n sh -euc ${script}`, 300)
}

const listCreated = async (): Promise<string> => virsh('list --all --name; net-list --all --name')

async function expectOnlyBox(): Promise<void> {
  expect(await listCreated()).toBe('')
  expect(await readdir('/var/lib/libvirt/images')).toEqual(
    Array(isDefaultBox ? 2 : 1).fill(expect.stringContaining('vagrant_box_image')),
  )
}

beforeAll(async () => {
  await configureLibvirt(folder)
  upstream = await connectUpstream(lab, folder)
  await mkdir(env.VAGRANT_HOME)
  const box = join(await folderOf(cacheFolder(), isDefaultBox ? libvirtCloudImage : libvirtBox), 'debian.box')
  if (isDefaultBox) {
    await runLocalScript('unpacking the image', sh`mkdir ${folder}/image && tar -xf ${box} -C ${folder}/image`)
    imageServer = await serveCloudImage(join(folder, 'image/box.img'), env.NODE_EXTRA_CA_CERTS)
  }
  const document = {
    lab,
    provider: 'vagrant',
    source: 'upstream',
    ...(!isDefaultBox && {
      vagrant: { hypervisor: 'libvirt', box, boxSha256: await readFile(`${box}.sha256`, 'utf8') },
    }),
    hosts: { cp: { groups: ['control-plane', 'storage'], memory: '2G', cpus: 2 } },
    groups: { cluster: { children: ['control-plane'] } },
    vars: { upstream: upstream.variables, 'file-manager': { variant: 'none' } },
  }
  await writeFile(inventory, stringify(document))
})

afterAll(async () => {
  imageServer?.close()
  await upstream?.end()
})

step('without libvirtd, the run says how to start it, and changes nothing', async () => {
  const refused = await run(70, nodePlaybook)
  expect([failures(refused), changedIds(refused)]).toEqual([['tool-failed'], []])
  expect(String(refused.end?.failure?.stderr)).toContain('No such file or directory')
  expect(refused.end?.failure?.next).toContain('systemctl start libvirtd')
})

step('check predicts the machine, and creates nothing', async () => {
  await startLibvirtd()
  plan = await run(3, nodePlaybook, '--check')
  expect(changedIds(plan)).toContain('cp vagrant-machine cp')
  expect(await listCreated()).toBe('')
})

step('without KVM, the run says so, and leaves no disk in the way of the next', async () => {
  expect((await run(70, nodePlaybook)).stderr).toContain('cannot run virtual machines')
  await expectOnlyBox()
  await run(0, 'down', '--yes')
})

step(
  'the run creates the machine and applies the roles of a node, as predicted',
  async () => {
    await copyFile(new URL('../support/libvirt/Vagrantfile', import.meta.url), join(env.VAGRANT_HOME, 'Vagrantfile'))
    if (isDefaultBox) {
      // The stand-in has no boot loader, so libvirt loads its kernel.
      await appendFile(join(env.VAGRANT_HOME, 'Vagrantfile'), `load '${folder}/image/Vagrantfile'\n`)
      // The run without KVM has made the box.
      plan = await run(3, nodePlaybook, '--check')
    }
    built = changedIds(await run(0, nodePlaybook))
    expect(findMispredicted(plan, built)).toEqual([])
    expect(await virsh('dominfo', `andamio-${lab}-cp`)).toMatch(/CPU\(s\): +2\n.*Max memory: +2097152 KiB/s)
    say(await runAsRoot('uname -rv'))
  },
  minutes(30),
)

step('a second run changes nothing', async () => {
  expect(changedIds(await run(0, nodePlaybook))).toEqual([])
})

step('containerd runs a pod under AppArmor, which writes to an NFS volume', async () => {
  const config = {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    staticPodPath: '/run/pod.yaml',
    enableServer: false,
    authentication: { webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
  }
  const container = {
    name: 'writer',
    image: imagesOf('upstream').flannel,
    command: ['cp', '/proc/self/attr/current', '/shared/profile'],
    volumeMounts: [{ name: 'shared', mountPath: '/shared' }],
  }
  const volumes = [{ name: 'shared', nfs: { server: address, path: '/mnt/nfs-share' } }]
  const spec = { hostNetwork: true, restartPolicy: 'OnFailure', containers: [container], volumes }
  const written = await runAsRoot(sh`
echo ${stringify(config)} >/run/kubelet.yaml
echo ${stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'writer' }, spec })} >/run/pod.yaml
systemd-run --quiet --unit standalone kubelet --config /run/kubelet.yaml
trap 'journalctl --unit standalone --lines 20 >&2; systemctl stop standalone' EXIT
cd /mnt/nfs-share
timeout 240 sh -c 'until [ -s profile ] && ! grep -q " nfs4 " /proc/mounts; do sleep 2; done'
cat profile; stat -c %u profile`)
  expect(written).toBe('cri-containerd.apparmor.d (enforce)\n10001\n')
})

step('stop shuts the machine down, and after a reboot of this one the next run only has to start it', async () => {
  await run(0, 'stop')
  expect(await virsh('domstate', '--reason', `andamio-${lab}-cp`)).toBe('shut off (shutdown)')
  // The plugin sets autostart on none of them.
  await virsh('net-destroy vagrant0; net-destroy vagrant-libvirt; pool-destroy default')
  expect(changedIds(await run(0, nodePlaybook))).toEqual(['cp vagrant-machine cp'])
})

step('without libvirtd, down fails instead of forgetting the machine', async () => {
  await stopLibvirtd()
  const down = await runPlaybook('down', ['--inventory', inventory, '--yes'], env)
  await startLibvirtd()
  expect(down.exit).toBeGreaterThan(0)
  expect(changedIds(down)).toEqual([])
})

step('down leaves only the box, also if the storage pool is inactive', async () => {
  await virsh('pool-destroy default')
  await run(0, 'down', '--yes')
  await expectOnlyBox()
  expect((await readdir(stateFolder).catch(() => [])).filter(name => !name.startsWith('lock'))).toEqual([])
})

step('for a box that was used before, the plan has no unknowns', async () => {
  expect(findMispredicted(await run(2, nodePlaybook, '--check'), built)).toEqual([])
})
