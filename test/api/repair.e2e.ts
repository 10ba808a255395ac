/** Repairs a control plane of the real kubeadm, etcd and API server, whose static pods run as plain processes. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterAll, expect } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { converge } from '../../engine/resource/converge.ts'
import { Late } from '../../engine/resource/late.ts'
import type { ApiProbe } from '../../engine/resource/probe.ts'
import { type AnyResource, present, unknown } from '../../engine/resource/resource.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { etcdWritable, readAlarm } from '../../kube/control-plane/alarms.ts'
import { decide } from '../../kube/control-plane/decision.ts'
import { etcdctlScript, readMembers } from '../../kube/control-plane/etcd.ts'
import { dataFolderScripts } from '../../kube/control-plane/etcd-data.ts'
import { staticPods } from '../../kube/control-plane/static-pods.ts'
import { hostStateScript, parseHostState } from '../../kube/control-plane/survey.ts'
import { components, configScript, encryptionFlag, type NodeSettings, nodePaths } from '../../kube/kubeadm/config.ts'
import { createEncryptionScript } from '../../kube/kubeadm/encryption-config.ts'
import { kubeadmReset } from '../../kube/kubeadm/wipe.ts'
import { createQueue, type NodesWriter } from '../../kube/nodes/target.ts'
import { findPrograms } from '../support/real-control-plane.ts'
import { step } from '../support/step.ts'

if (!process.env.ANDAMIO_ISOLATED) throw new Error('This test changes addresses: run it with npm run e2e.')

const paths = nodePaths()
const folder = useSharedFolder()
const programs = [...components, 'etcdctl', 'kubeadm', 'kubectl'].map(await findPrograms())
const env = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: folder }
const standIn = fileURLToPath(new URL('../support/control-plane/static-pods.sh', import.meta.url))
const kubelet = spawn('unshare', ['--pid', '--kill-child', '--mount-proc', 'sh', standIn, folder, ...programs], { env })
await once(kubelet.stdout, 'readable')
if (!kubelet.stdout.read()) throw new Error(await text(kubelet.stderr))

afterAll(async () => {
  kubelet.stdin.end()
  await once(kubelet, 'exit')
})

async function run(script: string): Promise<string> {
  const namespaces = [`--mount=/proc/${kubelet.pid}/ns/mnt`, `--pid=/proc/${kubelet.pid}/ns/pid_for_children`]
  const child = spawn('nsenter', [...namespaces, 'sh', '-euc', script], { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const [stdout, stderr, [status]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
  if (status !== 0) throw new AndamioError({ code: 'command-failed', message: stderr, stderr: stderr.split('\n') })
  return stdout.trim()
}

const withoutTunnel = {
  read: (_: string, script: string) => run(`set +eu\n${script}`).then(present, error => unknown(error.message)),
  shell: async (host: string) => ({ host, run, waiting: () => undefined }),
  hostsOf: () => [],
  once: (_: string, work: () => Promise<unknown>) => work(),
} as unknown as NodesWriter
const nodes: NodesWriter = { ...withoutTunnel, tunnelTo: () => async port => connect(port, '127.0.0.1') }

async function apply(resource: AnyResource): Promise<string> {
  const read = () => (resource.probe as ApiProbe<null>).read(nodes)
  const start = await read()
  const { outcome } = await converge(resource, {
    check: false,
    will: { change: () => false },
    alteredBy: () => undefined,
    initialAnswer: () => start,
    currentAnswer: async () => start,
    probeAgain: read,
    writerFor: async () => ({ ...nodes, runSerially: createQueue() }),
  })
  return outcome
}

let settings: NodeSettings = {
  lab: 'demo',
  host: 'cp',
  address: '192.0.2.10',
  podSubnet: '10.244.0.0/16',
  encryption: 'key1',
  kubernetesVersion: (await run('kubeadm version -o short')).slice(1),
}

/** The settings stay if the repair succeeds. */
async function repair(changed: Partial<NodeSettings> = {}): Promise<string> {
  const next = { ...settings, ...changed }
  const address = new Late('address', () => next.address)
  const outcome = await apply(staticPods({ settings: { ...next, address }, is: 'member', holders: {} }))
  settings = next
  return outcome
}

async function findBlocker(): Promise<string | undefined> {
  const { blocker, repairBlocker } = decide({
    lab: { name: 'demo', groups: new Map() },
    etcdHosts: new Map(),
    takeOver: [],
    addressOf: () => undefined,
    controlPlanes: new Map([['cp', present(parseHostState(await run(`set +e\n${hostStateScript()}`)))]]),
  })
  return (blocker ?? repairBlocker)?.code
}

const kubectl = (words: string) => run(`kubectl --kubeconfig /etc/kubernetes/super-admin.conf ${words}`)
const etcdctl = (words: string) => run(`${etcdctlScript}\netcdctl ${words}`)
const awaitApi = () => expect.poll(() => kubectl('get --raw /readyz'), { timeout: 180_000, interval: 1000 }).toBe('ok')
const phase = (name: string) => run(`kubeadm init phase ${name} --config ${paths.initConfig}`)
const stopEtcd = `cd /etc/kubernetes; mv manifests/etcd.yaml .; while pidof -q etcd; do sleep 0.2; done`
const failure = (code: string) => ({ failure: { code } })

step('a control plane that kubeadm has made needs no repair', async () => {
  await run(
    `ip address add ${settings.address}/32 dev lo\n${configScript(paths, settings)}\n${createEncryptionScript(paths, 'key1')}`,
  )
  for (const name of ['certs all', 'kubeconfig all', 'etcd local', 'control-plane all']) await phase(name)
  await awaitApi()
  await phase('upload-config kubeadm')
  await kubectl('create secret generic thesis --from-literal=a=b')
  await expect.poll(() => repair()).toBe('ok')
  expect([await findBlocker(), await apply(etcdWritable(['cp']))]).toEqual([undefined, 'ok'])
})

step('anonymous-auth: false is rolled back', async () => {
  await expect(repair({ flags: { apiServer: { 'anonymous-auth': false } } })).rejects.toMatchObject({
    failure: { code: 'setting-rolled-back', stderr: expect.arrayContaining([expect.stringContaining('logged in')]) },
  })
  expect(await repair()).toBe('ok')
})

const fill = (key: string) =>
  expect(run(`${etcdctlScript}\nfor n in $(seq 40); do yes | head -c 500k | etcdctl put ${key}; done`)).rejects.toThrow(
    'space exceeded',
  )

step('an etcd that is full of earlier revisions accepts writes again', async () => {
  await repair({ flags: { etcd: { 'quota-backend-bytes': 6_000_000 } } })
  await fill('same')
  const onlyTunnel = { ...nodes, read: async () => unknown('not asked') }
  for (const reader of [onlyTunnel, withoutTunnel]) expect(await readAlarm(reader, ['cp'])).toEqual(present('NOSPACE'))
  expect(await apply(etcdWritable(['cp']))).toBe('changed')
  await kubectl('create configmap after-compaction')
})

step('one that is full of data needs a higher quota, and nothing else', async () => {
  await fill('key$n')
  await repair({ flags: { etcd: { 'quota-backend-bytes': 1_000_000 } } })
  await fill('more')
  await expect(apply(etcdWritable(['cp']))).rejects.toMatchObject(failure('etcd-alarm'))
  await repair({ flags: {} })
  await kubectl('create configmap after-quota')
})

step('an exact copy of the encryption file is accepted, and no other', async () => {
  const own = { encryption: undefined, flags: { apiServer: { [encryptionFlag]: '/etc/mine.yaml' } } }
  await run(`sed s/key1/key2/ ${paths.encryption} >/etc/mine.yaml`)
  await expect(repair(own)).rejects.toMatchObject(failure('encryption-dropped'))
  await run(`cp ${paths.encryption} /etc/mine.yaml`)
  await repair(own)
  expect(await kubectl('get secret thesis -o jsonpath={.data.a}')).toBe(btoa('b'))
})

step("a new address reaches etcd's certificates and its peer URL", async () => {
  const address = '192.0.2.11'
  await run(`ip address del ${settings.address}/32 dev lo; ip address add ${address}/32 dev lo; kill -9 $(pidof etcd)`)
  await repair({ address })
  expect(await readMembers(nodes, ['cp'])).toMatchObject({ state: [{ address, isHealthy: true }] })
  expect(await repair({ flags: { ...settings.flags, scheduler: { v: 1 } } })).toBe('changed')
})

for (const choice of ['keep', 'revert'] as const)
  step(`etcd in another folder is refused until the user chooses: ${choice}`, async () => {
    const other = `/var/lib/etcd-${choice}`
    await run(
      `${stopEtcd}; cp -a /var/lib/etcd ${other}; sed -i 's,path: /var/lib/etcd$,path: ${other},' etcd.yaml; mv etcd.yaml manifests`,
    )
    await expect.poll(() => etcdctl(`put ${choice} precious`)).toBe('OK')
    expect(await findBlocker()).toBe('etcd-data-moved')
    await run(dataFolderScripts(other)[choice])
    expect(await findBlocker()).toBeUndefined()
    await repair()
    expect(await etcdctl(`get ${choice} --print-value-only`)).toBe(choice === 'keep' ? 'precious' : '')
  })

step('keys without data are refused, also after etcd and the API server have started empty', async () => {
  await run(`${stopEtcd}; rm -r ${paths.etcdMember}`)
  expect(await findBlocker()).toBe('etcd-data-lost')
  await run('cd /etc/kubernetes; mv etcd.yaml manifests; kill -9 $(pidof kube-apiserver)')
  await awaitApi()
  expect(await findBlocker()).toBe('etcd-data-lost')
})

step('--take-over moves the keys aside, and leaves a host on which a cluster can be founded', async () => {
  const key = readFileSync(join(folder, paths.kubernetes, 'pki/ca.key'), 'utf8').trim()
  await run(`${stopEtcd}; rm -r ${paths.etcdMember}`)
  await apply(kubeadmReset('cp'))
  expect(await run('cat /var/backups/andamio/before-reset-*/kubernetes/pki/ca.key')).toBe(key)
  expect(await findBlocker()).toBeUndefined()
})

step("a reset keeps the Secrets' key, also if the CA and etcd's data were moved away", async () => {
  await run(`rm -rf /var/backups/andamio\n${createEncryptionScript(paths, 'last')}`)
  await apply(kubeadmReset('cp'))
  expect(await run('cat /var/backups/andamio/before-reset-*/kubernetes/encryption/*')).toContain('last')
})
