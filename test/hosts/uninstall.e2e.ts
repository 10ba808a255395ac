/**
 * `down --uninstall` on native hosts, with Debian's real packages. These hosts cannot run a kubelet, so the node has
 * stand-ins for the packages of Kubernetes; test/lab/backup.e2e.ts uninstalls a real cluster.
 */

import assert from 'node:assert'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect } from 'vitest'
import { stringify } from 'yaml'
import { write } from '../../engine/testing/files.ts'
import { type NativeHost, startNativeHosts } from '../support/native-host.ts'
import { changedIds, project, runPlaybook } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const { hosts, sshConfig, folder, remove } = await startNativeHosts(['cp', 'nfs'])
const [cp, nfs] = hosts as readonly [NativeHost, NativeHost]
const inventory = join(folder, 'lab.yaml')
const env = { XDG_STATE_HOME: join(folder, 'state') }
const stateFile = join(folder, 'state/andamio/own/registry.json')

const down = (...args: string[]) => runPlaybook('down', ['--inventory', inventory, '--uninstall', ...args], env)
const packagesOf = async (host: NativeHost) => (await host.sh(`dpkg-query -Wf '\${Package}\\n'`)).split('\n')

/** Installs as the lab's roles do. */
const installing = `import { playbook } from '${project}playbooks/lib/playbook.mjs'
await playbook('install', { summary: 'Installs packages.' }, ({ play, defineRole, resources }) => {
  const role = (name, ...list) => defineRole({ name, summary: name, resources: () => list })
  const { aptPackages, directory, file } = resources
  return [
    play('Node', { on: 'cluster', roles: [role('node', aptPackages(['nfs-common']))] }),
    play('Storage', { on: 'storage', roles: [role('storage',
      directory({ path: '/etc/haproxy' }),
      file({ path: '/etc/haproxy/lab', content: '' }),
      aptPackages(['nfs-kernel-server']),
      aptPackages(['docker-registry', 'dnsmasq-base']),
      aptPackages(['haproxy']),
    )] }),
  ]
})`

const nodeScript = `apt-get install -qy --no-install-recommends iptables
for name in kubelet containerd.io docker-ce; do
  mkdir -p /tmp/$name/DEBIAN
  printf 'Package: %s\\nVersion: 1\\nArchitecture: all\\nMaintainer: test\\nDescription: stand-in\\n' $name >/tmp/$name/DEBIAN/control
  if [ $name = docker-ce ]; then echo 'Depends: containerd.io' >>/tmp/$name/DEBIAN/control; fi
  dpkg-deb --build /tmp/$name && dpkg --install /tmp/$name.deb
done
apt-mark hold kubelet
mkdir -p /etc/kubernetes/manifests /var/lib/kubelet /var/lib/etcd/member /var/lib/containerd/docker
touch /etc/kubernetes/kubelet.conf /etc/kubernetes/manifests/etcd.yaml
echo 'KUBELET_KUBEADM_ARGS="--node-labels=andamio.dev/lab=own-2"' >/var/lib/kubelet/kubeadm-flags.env
iptables -A INPUT -p tcp --dport 23 -j DROP
iptables -t nat -N KUBE-SERVICES; iptables -t nat -N KUBE-SVC-1
iptables -t nat -A KUBE-SERVICES -j KUBE-SVC-1
iptables -t nat -A OUTPUT -m comment --comment 'kubernetes service portals' -j KUBE-SERVICES`

let before: readonly string[][]

beforeAll(async () => {
  const lab = { cp: { groups: ['control-plane'] }, nfs: { groups: ['storage', 'registry'] } }
  const groups = { cluster: { children: ['control-plane'] } }
  await writeFile(inventory, stringify({ lab: 'own', provider: 'static', static: { sshConfig }, hosts: lab, groups }))
  await Promise.all([cp.sh(nodeScript), nfs.sh('apt-get install -qy --no-install-recommends dnsmasq-base')])
  before = await Promise.all(hosts.map(packagesOf))
})

step("the lab's packages are installed beside the owner's", async () => {
  await writeFile(join(folder, 'install.mjs'), installing)
  expect((await runPlaybook(join(folder, 'install.mjs'), ['--inventory', inventory], env)).exit, 'exit status').toBe(0)
  await nfs.sh(`mkdir -p /mnt/nfs-share /etc/exports.d; echo precious >/mnt/nfs-share/file
echo precious >/var/lib/docker-registry/file
echo '/mnt/nfs-share ${cp.address}(rw)' >/etc/exports.d/mnt-nfs-share.exports`)
  write(stateFile, '{}')
})

step('a node of another cluster stops it before any change', async () => {
  const refused = await down('--yes')
  expect([refused.exit, changedIds(refused)], 'exit status and changes').toEqual([70, []])
  assert(refused.stderr.includes('foreign-cluster'), 'the error is foreign-cluster')
  await cp.sh('sed -i s/own-2/own/ /var/lib/kubelet/kubeadm-flags.env')
})

step('it asks first', async () => expect((await down()).end?.failure?.code, 'error').toBe('cannot-ask'))

step('an NFS server with other exports would stay', async () => {
  await nfs.sh("echo '/home 192.0.2.1(ro)' >/etc/exports.d/home.exports")
  const { events } = await down('--check', '--limit', 'nfs')
  const names = events.flatMap(event => (event.type === 'resource.end' ? event.changes : [])).map(c => c.attribute)
  expect(
    ['haproxy', 'nfs-kernel-server', 'rpcbind'].map(name => names.includes(name)),
    'leaving',
  ).toEqual([true, false, false])
  await nfs.sh('rm /etc/exports.d/home.exports')
})

step("it does what --check says, and leaves the data and the owner's packages and rules", async () => {
  const [predicted, actual] = [await down('--check'), await down('--yes')]
  expect([predicted.exit, actual.exit], 'exit statuses').toEqual([2, 0])
  expect(changedIds(actual), 'changes').toEqual(changedIds(predicted))
  const wanted = before.map(names => names.filter(name => name !== 'kubelet'))
  expect(await Promise.all(hosts.map(packagesOf)), 'packages').toEqual(wanted)
  expect(await nfs.sh('cat /mnt/nfs-share/file /var/lib/docker-registry/file'), 'data').toBe('precious\nprecious')
  expect(await cp.sh('ls -d /etc/kubernetes /var/lib/etcd /var/lib/containerd/* || :'), 'folders').toBe(
    '/var/lib/containerd/docker',
  )
  expect(await cp.sh("iptables-save | grep -E '^-A|KUBE'"), 'rules').toBe('-A INPUT -p tcp -m tcp --dport 23 -j DROP')
  assert(!existsSync(stateFile), "the lab's state is gone")
})

step('a second run changes nothing', async () => {
  const again = await down('--yes')
  expect([again.exit, changedIds(again)], 'exit status and changes').toEqual([0, []])
})

afterAll(remove)
