/**
 * Exercises of a Kubernetes course on the default lab, each followed by `status` and `up`. The shipped client is the
 * judge: it is asked at once, through every node, and without a retry. Each case leaves a working lab.
 */

import { readFile, writeFile } from 'node:fs/promises'
import { expect } from 'vitest'
import { labLayout } from '../../engine/state/layout.ts'
import { images } from '../../kube/versions.ts'
import { expectNoFalseAlarm, expectServed, keepPodTrafficInLab } from '../support/course/clients.ts'
import { addressOf, causesIn, FileUser, followNext } from '../support/day/student.ts'
import { firstUp, useNewLab } from '../support/lab-fixture.ts'
import { say } from '../support/log.ts'
import { changedIds } from '../support/run-playbook.ts'
import { minutes, step } from '../support/step.ts'

const lab = useNewLab({ name: 'course', from: 'local' })

/** Returns its changes. */
async function up(): Promise<readonly string[]> {
  const result = await lab.succeed('up', '--yes')
  await expectServed(lab)
  say(`up: ${Math.round(result.seconds)} s, ${changedIds(result).join(', ') || 'no change'}`)
  return changedIds(result)
}

/** Returns its causes, one a line. */
async function status(exit: number): Promise<string> {
  const result = await lab.run('status')
  const causes = causesIn(result).map(({ text, next }) => `${text} > ${next}`)
  say(`status: ${Math.round(result.seconds)} s, ${causes.join('; ') || 'no cause'}`)
  expect(result.exit, 'exit status of status').toBe(exit)
  return causes.join('\n')
}

async function expectRepair(): Promise<void> {
  const predicted = changedIds(await lab.run('up', '--check'))
  expect(predicted, 'the plan').toContain(`cluster node-network ${lab.name}`)
  expect(await up(), 'changes').toEqual(expect.arrayContaining(predicted))
}

const create = (object: object) => lab.kubectl(`create -f - <<'end'\n${JSON.stringify(object)}\nend`)

step(
  'the lab is built',
  async () => {
    await up()
    expect(await up(), 'changes of a second run').toEqual([])
    await status(0)
  },
  firstUp,
)

step('50 runs of status on busy CPUs raise no alarm', () => expectNoFalseAlarm(lab, 50), minutes(20))

step("the student's own objects stay, and only warn", async () => {
  await lab.kubectl('expose deployment server-deployment --name mine')
  await lab.kubectl(`run typo --image ${images.pause} --restart Never --command -- /missing`)
  await lab.kubectl(`wait pod typo --for jsonpath='{.status.phase}'=Failed --timeout 60s`)
  // Neither is an outage: they refuse only new pods, and on purpose.
  await lab.kubectl('create quota none --hard pods=0')
  await lab.kubectl('label namespace default pod-security.kubernetes.io/enforce=restricted')
  try {
    expect(await status(0)).toContain('Pod default/typo')
    expect(await up(), 'changes').toEqual([])
  } finally {
    await lab.kubectl('label namespace default pod-security.kubernetes.io/enforce-')
    await lab.kubectl('delete quota/none pod/typo service/mine')
  }
})

step("a node's routes and rules come back", async () => {
  await keepPodTrafficInLab(lab)
  await lab.on('worker2', 'ip link set flannel.1 down')
  expect(await status(70)).toMatch(/^worker2 has no route to the pods of .* > .*up/)
  await expectRepair()
  await lab.on('cp', 'iptables -F; iptables -t nat -F')
  expect(await status(70)).toMatch(/^cp cannot reach Services/)
  await expectRepair()
  await status(0)
})

step('a webhook without a server is named, and stays', async () => {
  await create({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'exercise' },
    webhooks: [
      {
        name: 'pods.exercise.test',
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
        clientConfig: { service: { namespace: 'default', name: 'nowhere' } },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['pods'] }],
      },
    ],
  })
  try {
    expect(await status(70)).toMatch(/webhook pods.exercise.test .* delete validatingwebhookconfiguration exercise/)
    expect((await lab.up()).end?.failure?.cause).toContain('webhook pods.exercise.test')
  } finally {
    await lab.kubectl('delete validatingwebhookconfiguration exercise')
  }
})

step('a wrong Corefile, and CoreDNS without replicas, are repaired', async () => {
  const Corefile = '.:53 {\n health\n ready\n reload\n kubernetes cluster.lokal\n}\n'
  await lab.kubectl(`-n kube-system patch configmap coredns -p '${JSON.stringify({ data: { Corefile } })}'`)
  await lab.kubectl('-n kube-system delete pods -l k8s-app=kube-dns')
  await lab.kubectl('-n kube-system wait pods -l k8s-app=kube-dns --for condition=Ready --timeout 120s')
  expect(await status(70)).toMatch(/^Names do not resolve in pods.* > .*up/)
  await up()
  await lab.kubectl('-n kube-system scale deployment coredns --replicas 0')
  expect(await status(70)).toContain('CoreDNS is scaled to 0')
  await up()
})

step('a drain and a taint stay', async () => {
  await lab.kubectl('drain worker3 --ignore-daemonsets --timeout 120s')
  await lab.kubectl('taint node worker3 exercise:NoExecute')
  try {
    await up()
    await status(0)
    const kept = await lab.kubectl(`get node worker3 -o jsonpath='{.spec.unschedulable} {.spec.taints[*].key}'`)
    expect(kept).toMatch(/^true .*exercise/)
  } finally {
    await lab.kubectl('taint node worker3 exercise-')
    await lab.kubectl('uncordon worker3')
  }
  await up()
})

step('a paused rollout is named', async () => {
  await lab.kubectl('set image deployment/broker-deployment broker=registry.lab.internal/missing:1')
  const readImages = () => lab.kubectl(`get pods -l app=broker -o jsonpath='{..spec.containers[*].image}'`)
  await expect.poll(readImages, { timeout: minutes(2), interval: 2000 }).toContain('missing')
  await lab.kubectl('rollout pause deployment/broker-deployment')
  try {
    expect(await status(70)).toMatch(/has a paused rollout.* rollout resume/)
    const { exit, stderr } = await lab.up()
    expect([exit, stderr]).toEqual([70, expect.stringContaining('its rollout is paused')])
  } finally {
    await lab.kubectl('rollout resume deployment/broker-deployment')
  }
  await up()
})

step("the control plane's deleted Node comes back with a working network", async () => {
  await keepPodTrafficInLab(lab)
  // Only a node that has had a pod has a bridge, which keeps the old range.
  await lab.kubectl(`run bridged --image ${images.pause} --overrides '{"spec":{"nodeName":"cp"}}'`)
  await lab.kubectl('wait pod/bridged --for condition=Ready --timeout 60s')
  await lab.kubectl('delete pod/bridged node/cp')
  expect(await status(70)).toMatch(/^Node cp does not exist > .*up/m)
  await expectRepair()
  expect(await up(), 'changes of a second run').toEqual([])
})

step('under --limit, a broken node outside it fails nothing', async () => {
  await keepPodTrafficInLab(lab)
  await lab.on('worker3', 'ip link set flannel.1 down')
  expect(changedIds(await lab.succeed('up', '--limit', 'cp,worker1,nfs')), 'changes').toEqual([])
  await up()
})

step('clocks that were set forward, as after a sleep, stop nothing', async () => {
  await lab.extend({ vars: { base: { maxClockSkewSeconds: 36_000 } } })
  await lab.on('worker1', 'date -s "+$(($(cut -d. -f1 /proc/uptime) + 600)) sec"')
  try {
    expect(await up(), 'changes').toEqual([])
    await lab.succeed('verify', '--id', 'S1-A1')
  } finally {
    await lab.rewrite()
    await up()
  }
})

step('after stop, up ends when clients are served', async () => {
  await lab.succeed('stop', '--yes')
  expect(await up(), 'changes').not.toContain(`cluster node-network ${lab.name}`)
})

step(
  'the storage host gets a new address while pods have mounted the old one',
  async () => {
    const user = new FileUser(lab)
    await user.upload()
    // As by DHCP: the host returns with another address, and the provider reports that.
    const from = await addressOf(lab, 'nfs')
    const to = from.replace(/\d+$/, number => String(Number(number) + 1))
    await lab.on('nfs', `sed -i s/=${from}/=${to}/ /etc/systemd/network/10-vec0.network`)
    await lab.succeed('stop', '--yes', '--limit', 'nfs')
    const { network } = labLayout(lab.stateFolder)
    await writeFile(network, (await readFile(network, 'utf8')).replace(from, to))

    const refused = await lab.up()
    expect(refused.end?.failure?.message).toContain('NFS mounts of the old address')
    expect(await status(70)).toContain(`from ${from} to ${to}`)
    await followNext(lab, refused)
    await user.upload()
    expect(await user.findLost()).toEqual([])
  },
  minutes(20),
)
