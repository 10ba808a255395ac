/**
 * The peak memory of `backup` and of `image load`, for 100 MB and for 2 GB. Both stream their data, so the second may
 * be at most 1.5 times the first. The hosts are native containers with real etcd, registry and containerd.
 *
 *   node bench/stream-memory.ts    # as root, with a built mirror and 12 GB of free disk
 */
import assert from 'node:assert'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sh } from '../engine/shell/sh.ts'
import { basicAuthorization } from '../kube/registry/authorization.ts'
import { labRegistry, pullLogin, registryAccess } from '../kube/registry/identity.ts'
import { makeOperator } from '../test/support/builder/operator.ts'
import { defineEtcdHost } from '../test/support/etcd-host.ts'
import { figure, say } from '../test/support/log.ts'
import { type NativeHost, startNativeHosts } from '../test/support/native-host.ts'
import { startCommand } from '../test/support/run-playbook.ts'
import { saveImage } from './image-archive.ts'
import { writePerformancePage } from './performance-page.ts'
import { currentCommit, type Sample, type ScenarioResult, saveResults } from './results.ts'

const commit = currentCommit()
const volumes = ['/var/lib/containerd', '/var/lib/docker-registry', '/mnt/nfs-share']
const { hosts, sshConfig, folder, remove } = await startNativeHosts(['cp', 'nfs', 'node'], { volumes })
const [cp, nfs, node] = hosts as readonly [NativeHost, NativeHost, NativeHost]
const inventory = join(folder, 'images.yaml')
const homes = { XDG_STATE_HOME: join(folder, 'operator'), XDG_CONFIG_HOME: join(folder, 'config') }

async function andamio(command: string, ...args: readonly string[]): Promise<Sample> {
  const words = [process.execPath, 'playbooks/lib/cli.mjs', command, '--json', '--inventory', inventory, ...args]
  const { exit, seconds, end, stderr } = await startCommand(command, words, homes).done
  assert(exit === 0 && end, stderr)
  return { seconds, memoryBytes: end.memoryBytes }
}

async function measure(title: string, run: (megabytes: number) => Promise<Sample>): Promise<ScenarioResult> {
  // The first run of a command also compiles its code.
  await run(1)
  const [small, large] = [await run(100), await run(2000)]
  const [first = 0, second = 0] = [small, large].map(({ memoryBytes = Number.NaN }) => memoryBytes / 1e6)
  say(`${title}: ${first.toFixed(0)} MB for 100 MB, ${second.toFixed(0)} MB for 2 GB`)
  figure(`peak memory of ${title} for 2 GB`, second / first, { atMost: 1.5 }, 'times that for 100 MB')
  return { cell: `memory-${title.replace(' ', '-')}`, title, commit, samples: { small: [small], large: [large] } }
}

async function measureBackup(): Promise<ScenarioResult> {
  const hosts = { cp: { groups: ['control-plane', 'cluster'] }, nfs: { groups: ['storage'] } }
  await writeFile(inventory, JSON.stringify({ lab: 'backup', provider: 'static', static: { sshConfig }, hosts }))
  const { prepare, etcdctl } = defineEtcdHost(cp, sshConfig)
  await prepare()
  await etcdctl('put /registry/configmaps/kube-system/kubeadm-config founded')
  const archive = join(folder, 'backup.tar.age')
  return measure('backup', async megabytes => {
    await nfs.sh(sh`head -c ${megabytes * 1e6} /dev/urandom >/mnt/nfs-share/data`)
    return andamio('backup', '--out', archive).finally(() => rm(archive, { force: true }))
  })
}

async function measureImageLoad(): Promise<ScenarioResult> {
  const lab = {
    static: { sshConfig },
    hosts: { node: { groups: ['control-plane', 'cluster', 'storage', 'registry'] } },
  }
  await node.sh('apt-get install -qy --no-install-recommends containerd docker-registry; mkdir /etc/kubernetes')
  const { push: installRegistry } = await makeOperator(folder, lab)
  assert.equal((await installRegistry({ images: { names: [] } })).exit, 0)
  await writeFile(inventory, JSON.stringify({ lab: 'e2e-builder', provider: 'static', source: 'upstream', ...lab }))
  // A cluster that does not answer.
  await node.sh('echo {} >/etc/kubernetes/admin.conf')
  const access = await registryAccess(join(homes.XDG_STATE_HOME, 'andamio/e2e-builder'))
  assert(access, 'the registry has an identity')
  const header = `[header]\nAuthorization = "${basicAuthorization(pullLogin(access.password))}"`
  const server = `server = "https://${node.address}:${labRegistry.pullPort}"\nca = "ca.crt"\n${header}\n[host]`
  const certs = `/etc/containerd/certs.d/${labRegistry.name}`
  await node.sh(sh`mkdir -p ${certs}; cd ${certs}; echo ${access.ca} >ca.crt; echo ${server} >hosts.toml`)
  return measure('image load', async megabytes =>
    andamio('image', 'load', await saveImage(folder, 'bench:latest', { data: megabytes })),
  )
}

try {
  await saveResults({ cells: [await measureBackup(), await measureImageLoad()] })
  await writePerformancePage()
} finally {
  await remove()
}
