/**
 * The lab of inventory/kubeadm.yaml with the rubrics `kubeadm` and `etcd-restore`: no points before the work, all after
 * the shipped solutions, and one planted mistake for each check. `up` leaves the student's cluster alone. Needs root.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { parse, stringify } from 'yaml'
import { $ } from 'zx'
import type { Result } from '../../course/commands/grade/result.ts'
import { loadRubric } from '../../course/commands/grade/rubric.ts'
import { images } from '../../kube/versions.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { figure, say } from '../support/log.ts'
import { changedIds, project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const lab = useNewLab({ name: 'manual', from: 'kubeadm' })
const patience = { timeout: 150_000, interval: 1000 }
const shell = $({ cwd: project, env: { ...process.env, ...lab.env }, nothrow: true, quiet: true })
const andamio = (command: string, ...args: readonly string[]) =>
  shell`node playbooks/lib/cli.mjs ${command} --inventory ${lab.inventory} ${args}`
const onControlPlane = (script: string) => lab.on('cp', `export KUBECONFIG=/etc/kubernetes/admin.conf\n${script}`, 600)

async function grade(rubric: string): Promise<Result> {
  const out = join(lab.folder, 'result.json')
  rmSync(out, { force: true })
  const run = await andamio('grade', rubric, '--yes', '--out', out)
  expect(run.exitCode, run.stdall).toBeOneOf([0, 3, 70])
  return JSON.parse(readFileSync(out, 'utf8'))
}

/** Waits until exactly these checks fail, and all others pass. */
async function awaitFailures(rubric: string, ...ids: readonly string[]): Promise<void> {
  const listOthers = async () => (await grade(rubric)).checks.filter(({ outcome }) => outcome !== 'passed')
  await expect.poll(listOthers, patience).toMatchObject(ids.map(id => ({ id, outcome: 'failed' })))
  say(`${rubric}: ${ids.length === 0 ? 'all checks pass' : `only ${ids.join(', ')} fails`}`)
}

/** By the id of the check that must notice it: commands that plant a mistake, and that undo it. */
type Mistakes = Readonly<Record<string, readonly [plant: string, undo: string]>>

async function plantEach(rubric: string, mistakes: Mistakes): Promise<void> {
  for (const [id, [plant, undo]] of Object.entries(mistakes)) {
    await onControlPlane(plant)
    await awaitFailures(rubric, id).finally(() => onControlPlane(undo))
  }
  await awaitFailures(rubric)
}

const listIds = async (rubric: string) => (await loadRubric(rubric)).checks.map(({ id }) => id)
const move = (from: string, to: string) => [`mv ${from} ${to}`, `mv ${to} ${from}`] as const
const scale = (deployment: string) =>
  [`kubectl scale ${deployment} --replicas 0`, `kubectl scale ${deployment} --replicas 1`] as const
const noPoints = { earned: 0, possible: 10, notGraded: 0 }

step(
  'up prepares the hosts, and founds no cluster',
  async () => {
    const up = await lab.converge('prepared hosts')
    expect(up.stderr).toMatch(/for kubeadm, which you run:\s+.*ssh.* cp$/m)
    for (const host of ['cp', 'worker1'])
      await lab.on(host, 'crictl ps && etcdctl version && etcdutl version && test ! -e /etc/kubernetes/pki')
  },
  firstUp,
)

step('before the work there are no points, and the next step is not up', async () => {
  for (const rubric of ['kubeadm', 'etcd-restore']) expect((await grade(rubric)).total).toEqual(noPoints)
  for (const run of [await andamio('status'), await andamio('kubectl', 'get', 'pods')])
    expect([run.exitCode, run.stdall]).toEqual([69, expect.stringContaining('leaves kubeadm and the cluster to you')])
})

step('the solution of kubeadm earns its points, and none of etcd-restore', async () => {
  const solution = await shell`bash rubrics/solutions/kubeadm.sh ${lab.inventory}`
  expect(solution.exitCode, solution.stdall).toBe(0)
  await awaitFailures('kubeadm')
  expect((await grade('etcd-restore')).total).toEqual(noPoints)
})

step('up changes nothing of that cluster, and 30 checks take about as long as status', async () => {
  const readState = () => onControlPlane('find /etc/kubernetes -type f -printf "%p %T@\\n"; pidof kubelet etcd')
  const before = await readState()
  expect(changedIds(await lab.succeed('up'))).toEqual([])
  expect(await readState()).toBe(before)

  const reads = (await loadRubric('kubeadm')).checks.filter(check => 'get' in check)
  const checks = Array.from({ length: 30 }, (_, i) => ({ ...reads[i % reads.length], id: `check${i}` }))
  const rubric = join(lab.folder, 'thirty.yaml')
  writeFileSync(rubric, stringify({ name: 'thirty', namespace: 'kube-system', checks }))
  const [grading, status] = [await measure('grade', rubric), await measure('status')]
  say(`30 checks: ${grading} ms; status: ${status} ms`)
  figure('30 checks that read objects, compared with status', grading / status, { atMost: 2 }, 'times that')
})

step('up removes neither a renamed control plane, nor a worker without asking', async () => {
  const { cp, worker1 } = parse(readFileSync(lab.inventory, 'utf8')).hosts
  await lab.rewrite({ hosts: { master: cp, worker1 } })
  expect((await lab.run('up', '--yes')).end?.failure?.code).toBe('control-plane-left')
  await lab.rewrite({ hosts: { cp, worker2: worker1 } })
  expect((await lab.run('up')).stderr).toContain('The inventory no longer lists worker1')
  await lab.rewrite()
  await lab.on('worker1', 'true')
})

/** The median of three runs, in milliseconds. */
async function measure(command: string, ...args: readonly string[]): Promise<number> {
  const times: number[] = []
  for (let round = 0; round < 3; round++) {
    const run = await andamio(command, ...args)
    expect(run.exitCode, run.stdall).toBe(0)
    times.push(run.duration)
  }
  return times.toSorted((a, b) => a - b)[1] as number
}

step('each check of kubeadm fails for its mistake, and no other does', async () => {
  const editConfig = (from: string, to: string) =>
    `kubectl -n kube-system get configmap kubeadm-config -o yaml | sed s/${from}/${to}/ | kubectl replace -f -`
  const placeFlannel = (host: string) =>
    `kubectl -n kube-flannel patch daemonset flannel -p '{"spec":{"template":{"spec":{"nodeSelector":{"kubernetes.io/hostname":${host}}}}}}'`
  const mistakes: Mistakes = {
    'control-plane': move('/etc/kubernetes/manifests/kube-scheduler.yaml', '/root/kube-scheduler.yaml'),
    'pod-subnet': [editConfig('10.244', '10.240'), editConfig('10.240', '10.244')],
    kubeconfig: move('/root/.kube/config', '/root/.kube/admin.conf'),
    worker: ['kubectl cordon worker1', 'kubectl uncordon worker1'],
    flannel: [placeFlannel('"cp"'), placeFlannel('null')],
    dns: scale('-n kube-system deployment/coredns'),
    tokens: ['kubeadm token create abcdef.0123456789abcdef', 'kubeadm token delete abcdef'],
  }
  expect(Object.keys(mistakes)).toEqual(await listIds('kubeadm'))
  await plantEach('kubeadm', mistakes)
})

step('the solution of etcd-restore earns its points', async () => {
  await onControlPlane(readFileSync(join(project, 'rubrics/solutions/etcd-restore.sh'), 'utf8'))
  await awaitFailures('etcd-restore')
})

step('each check of etcd-restore but revision fails for its mistake, and no other does', async () => {
  const etcdctl = 'cd /etc/kubernetes/pki/etcd; set -- etcdctl --cacert ca.crt --cert server.crt --key server.key'
  const setPeer = (url: string) =>
    `${etcdctl}; "$@" member update $("$@" member list | cut -d , -f 1) --peer-urls ${url}`
  // Both of the database's headers; the snapshot keeps its time.
  const overwriteStart = (from: string) =>
    `dd if=${from} of=/var/backups/etcd.db bs=8k count=1 conv=notrunc status=none; touch -r /root/etcd.db /var/backups/etcd.db`
  const mistakes: Mistakes = {
    snapshot: [`cp -p /var/backups/etcd.db /root; ${overwriteStart('/dev/zero')}`, overwriteStart('/root/etcd.db')],
    'old-data': move('/var/lib/etcd-old', '/var/lib/etcd-gone'),
    restored: ['kubectl create configmap after', 'kubectl delete configmap after'],
    member: [setPeer('https://localhost:2380'), setPeer('"https://$(hostname -i):2380"')],
    works: scale('deployment/proof'),
  }
  expect(Object.keys(mistakes)).toEqual((await listIds('etcd-restore')).filter(id => id !== 'revision'))
  await plantEach('etcd-restore', mistakes)
})

// The mistake needs a restart of all components, for which `stop` and `up` serve.
step('a stopped lab is not graded; after up, a restore without a raised revision loses only those points', async () => {
  await onControlPlane(`mv /var/lib/etcd "$(mktemp -d -p /var/lib)"
peer=https://$(hostname -i):2380
etcdutl snapshot restore /var/backups/etcd.db --data-dir /var/lib/etcd \\
  --name cp --initial-cluster "cp=$peer" --initial-advertise-peer-urls "$peer"`)
  await lab.succeed('stop')
  const stopped = await andamio('grade', 'kubeadm', '--yes')
  expect([stopped.exitCode, stopped.stdout]).toEqual([3, expect.stringMatching(/10 not graded.*\nnext: Start it: /)])
  await lab.succeed('up')
  const createProof = () => lab.kubectl(`create deployment proof --image ${images.pause}`)
  await expect.poll(createProof, patience).toContain('created')
  await awaitFailures('etcd-restore', 'revision')
  await awaitFailures('kubeadm')
})
