import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { counted } from '../../../engine/report/text.ts'
import {
  scene,
  showCommand,
  showHostCommand,
  showKubectl,
  showOutput,
  withCommands,
} from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { imageOf } from '../../../roles/images/role.ts'
import { createSharedSandbox, sandboxNamespace } from '../../../systems/sandbox.ts'
import { kinds, nodesOf, untilPods } from '../lessons/checks/lesson.ts'
import { quorum, takeover } from './checks/availability.ts'
import { etcdctl, etcdHosts, firstEtcdHost, quorumOf } from './checks/etcd.ts'
import { replicas } from './checks/web.ts'

const name = 'demo'
const namespace = sandboxNamespace(name)

/** Shows and runs an etcdctl command, ignoring its exit status. */
async function showEtcdctl(run: Run, args: string): Promise<void> {
  showCommand(run, `etcdctl ${args}`, firstEtcdHost(run))
  // Lines in braces are the client's own log.
  showOutput(run, await etcdctl(run, `${args} 2>&1 | sed '/^{/d'`))
}

/** Follows one Deployment through the cluster. Then stops etcd members or control planes, if there are several. */
export function demo(lab: CheckedLab): readonly Check[] {
  const { run } = lab
  const getSandbox = createSharedSandbox(lab, name)
  const kubectl = (args: string) => showKubectl(run, `-n ${namespace} ${args}`)
  const events = (selector: string) =>
    kubectl(`get events --field-selector ${selector} -o custom-columns=REASON:.reason,MESSAGE:.message`)
  const showLeases = () => showKubectl(run, '-n kube-system get lease kube-scheduler kube-controller-manager')
  async function pods() {
    const sandbox = await getSandbox()
    expect(
      (await sandbox.writer.get(sandbox.ref(kinds.deployment, 'web'))) !== undefined,
      'the Deployment was not created',
    )
    return untilPods(sandbox, 'web', replicas)
  }
  const members = etcdHosts(run).length
  return [
    scene('S4-02', 'The API server accepts a Deployment', async () => {
      await getSandbox()
      const create = `create deployment web --replicas ${replicas} --image ${imageOf(run, 'toolbox')}`
      await kubectl(`${create} -v6 -- /toolbox serve 2>&1 | grep -oE 'verb="POST".*|^[a-z].*'`)
      await pods()
    }),
    scene('S4-06', 'etcd stores the Deployment, its ReplicaSet and its pods', async () => {
      for (const kind of ['deployments', 'replicasets', 'pods'])
        await showEtcdctl(run, `get --prefix --keys-only /registry/${kind}/${namespace}/`)
      await kubectl(
        'get replicasets,pods -o custom-columns=NAME:.metadata.name,OWNER:.metadata.ownerReferences[0].name',
      )
    }),
    scene('S4-12', 'The scheduler gives each pod a node', () => events('reason=Scheduled')),
    scene('S4-16', 'The kubelet has containerd start the pod', async () => {
      const found = await pods()
      await events(`reportingComponent=kubelet,involvedObject.name=${found[0]?.metadata.name}`)
      const filter = `'labels."io.kubernetes.pod.namespace"==${namespace}'`
      await showHostCommand(
        run,
        nodesOf(found)[0] ?? '',
        `ctr -n k8s.io containers list ${filter} | awk '{ print $2 }'`,
      )
      await kubectl(
        'get pods -o custom-columns=NAME:.metadata.name,STATUS:.status.phase,IP:.status.podIP,NODE:.spec.nodeName',
      )
    }),
    scene('S4-08', `etcd has ${counted(members, 'member')}, and a quorum of ${quorumOf(members)}`, () =>
      showEtcdctl(run, `endpoint status --cluster -w fields | grep -E 'MemberID|Leader|Endpoint' | paste -d ' ' - - -`),
    ),
    withCommands(takeover(run), showLeases, showLeases),
    quorum(run, () => showEtcdctl(run, `endpoint health --command-timeout 5s --endpoints ${endpointsOf(run)}`)),
  ]
}

/** `--cluster` would ask for the members, which needs a quorum. */
const endpointsOf = (run: Run): string =>
  etcdHosts(run)
    .map(host => `https://${run.view(host).lab.addressOf(host).now()}:2379`)
    .join(',')
