/**
 * Kills kubeadm init: after the certificates, when etcd runs, before the control plane is marked, and with an
 * incomplete key; then makes the API of a healthy control plane unavailable, whose data must survive. Needs root.
 * npm run e2e -- init
 */

import assert from 'node:assert'
import { expect } from 'vitest'
import type { ResourceEnd } from '../../engine/report/events.ts'
import { useNewLab } from '../support/lab-fixture.ts'
import type { PlaybookResult } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'

const groups = ['control-plane', 'cluster', 'storage', 'registry']
const lab = useNewLab({
  name: 'init',
  inventory: {
    hosts: { cp: { groups, memory: '3G', cpus: 1 } },
    groups: { workers: {} },
    vars: { 'control-plane': { ignorePreflightErrors: ['NumCPU'] }, manifests: { folders: [] } },
  },
})

/** On a busy machine, an init takes minutes. */
const onHost = (script: string): Promise<string> => lab.on('cp', script, 600)

const kubectl = 'kubectl --kubeconfig /etc/kubernetes/super-admin.conf --request-timeout=5s'
const changed = ({ events }: PlaybookResult): string[] =>
  events
    .filter((event): event is ResourceEnd => event.type === 'resource.end' && event.outcome === 'changed')
    .map(({ kind, changes }) => `${kind}: ${changes.map(({ attribute }) => attribute).join(', ')}`)

/** Runs `up`, and kills kubeadm on the host as soon as `moment` is true there. */
async function upUntil(moment: string, thenDo = ''): Promise<void> {
  const up = lab.start('up', '--yes')
  const init = up.until(event => event.type === 'wait' && event.what === 'kubeadm init')
  assert((await init) !== undefined, 'init begins')
  await onHost(`for try in $(seq 2500); do
  if ${moment}; then kill -9 $(pgrep -x kubeadm); ${thenDo || ':'}; exit 0; fi
  sleep 0.2
done
exit 1`)
  const { exit } = await up.done
  expect(exit, 'exit status of the run whose init was killed').toBe(70)
}

async function blankAgain(): Promise<void> {
  await onHost('kubeadm reset --force >/dev/null 2>&1; rm -rf /var/lib/andamio; ! [ -e /etc/kubernetes/admin.conf ]')
}

async function heals(): Promise<void> {
  const next = await lab.up()
  expect(next.exit, 'exit status of the next up').toBe(0)
  assert(
    changed(next).some(change => change.startsWith('kubeadm-init')),
    'the next up completes the control plane',
  )
  const further = await lab.up()
  expect([further.exit, changed(further)], 'exit status and changes of another up').toEqual([0, []])
  await onHost('! [ -e /var/lib/andamio/init-begun ]')
}

step('killed after the certificates were created', async () => {
  await upUntil('[ -e /etc/kubernetes/pki/ca.crt ]')
  await heals()
})

step('killed when etcd runs', async () => {
  await blankAgain()
  await upUntil('[ -e /var/lib/etcd/member/snap/db ]')
  await heals()
})

step('killed before the control plane is marked and can be joined', async () => {
  await blankAgain()
  await upUntil(`${kubectl} -n kube-system get configmap kubeadm-config >/dev/null 2>&1`)
  await heals()
})

step('an init that never succeeded and cannot be completed starts again', async () => {
  await blankAgain()
  const key = '/etc/kubernetes/pki/apiserver.key'
  // A running API server has already read its key and would continue.
  const tear = `head -c 100 ${key} >${key}.half; mv ${key}.half ${key}; kill -9 $(pgrep -x kube-apiserver) || :`
  await upUntil('[ -e /var/lib/etcd/member/snap/db ]', tear)
  const before = await onHost('sha256sum /etc/kubernetes/pki/ca.crt')
  await heals()
  assert((await onHost('sha256sum /etc/kubernetes/pki/ca.crt')) !== before, 'the new cluster has another CA')
})

step('a healthy cluster whose API is down comes back with its data', async () => {
  await onHost(`${kubectl} create configmap precious --from-literal=a=b
systemctl stop kubelet
kill -9 $(pgrep -x kube-apiserver)
while pgrep -x kube-apiserver; do sleep 0.2; done`)
  const next = await lab.up()
  expect([next.exit, changed(next).filter(change => change.startsWith('kubeadm'))], 'up').toEqual([
    0,
    ['kubeadm-init: API'],
  ])
  await onHost(`${kubectl} get configmap precious >/dev/null`)
})
