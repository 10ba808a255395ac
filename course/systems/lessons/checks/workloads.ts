import { expect } from '../../../../engine/play/steps/checks.ts'
import { type Pod, refOf } from '../../../../kube/api/objects.ts'
import { podReadiness } from '../../../../kube/api/readiness.ts'
import { formatSeconds, kinds, type Lesson, namespace, nodesOf, oncePerSandbox, specOf, untilPods } from './lesson.ts'

const maxReplicas = 4

const scaleUp = oncePerSandbox(async sandbox => {
  const spec = await specOf(sandbox, kinds.deployment, 'web')
  await sandbox.create(kinds.deployment, 'web', { spec: { ...spec, replicas: 1 } })
  await sandbox.writer.patch(sandbox.ref(kinds.deployment, 'web'), { spec: { replicas: maxReplicas } })
  return untilPods(sandbox, 'web', maxReplicas)
})

const checkSelfHealing = oncePerSandbox(async sandbox => {
  const pods = await scaleUp(sandbox)
  const [victim = ''] = pods.map(({ metadata }) => metadata.name)
  await sandbox.writer.delete(sandbox.ref(kinds.pod, victim))
  let successor: Pod | undefined
  const seconds = await sandbox.until('another pod', async () => {
    const now = await sandbox.writer.list<Pod>(kinds.pod, { namespace: sandbox.namespace, labelSelector: 'app=web' })
    successor = now.find(({ metadata }) => pods.every(({ metadata: { uid } }) => uid !== metadata.uid))
    return successor ? podReadiness(successor).why || true : 'there is none yet'
  })
  // Frees resources for the checks that still wait for pods.
  await sandbox.writer.delete(sandbox.ref(kinds.deployment, 'web'))
  return `1 -> ${maxReplicas} pods; ${successor?.metadata.name} was ready ${formatSeconds(seconds)} after ${victim} was deleted`
})

export const workloads: readonly Lesson[] = [
  { id: 'S3-18', title: 'A Deployment keeps the desired number of replicas', look: checkSelfHealing },
  { id: 'S5-02', title: 'A deleted pod of a Deployment is replaced', look: checkSelfHealing },
  {
    id: 'S3-32',
    title: 'Pod anti-affinity spreads a Deployment over the nodes',
    async look(sandbox) {
      const workers = sandbox.run.lab.groups.get('workers') ?? []
      const nodes = nodesOf(await scaleUp(sandbox))
      const observed = `${maxReplicas} pods on ${nodes.join(', ')}`
      expect(nodes.length === Math.min(maxReplicas, workers.length), observed)
      return observed
    },
  },
  {
    id: 'S3-19',
    title: 'A pod of a StatefulSet keeps its name and its volume when it is replaced',
    async look(sandbox) {
      const spec = await specOf(sandbox, kinds.statefulSet, 'store')
      // Start both pods at once, to save time. By default, the second pod waits for the first.
      const copy = { ...spec, replicas: 2, podManagementPolicy: 'Parallel' }
      await sandbox.create(kinds.statefulSet, 'store', { spec: copy })
      const pods = await untilPods(sandbox, 'store', 2)
      const victim = pods.find(({ metadata }) => metadata.name === 'store-1')
      expect(victim !== undefined, `the pods are ${pods.map(({ metadata }) => metadata.name).join(' and ')}`)
      await sandbox.exec('store-1', 'write', '/data/note', 'mine')
      await sandbox.writer.delete(refOf(victim))
      await sandbox.until('another store-1', async () => {
        const found = await sandbox.writer.get<Pod>(refOf(victim))
        if (!found || found.metadata.uid === victim.metadata.uid) return 'the old pod is not replaced yet'
        return podReadiness(found).why || true
      })
      const read = await sandbox.writer.getFromPod(sandbox.namespace, 'store-1', 8080, '/files/note')
      expect(read === 'mine', `the new store-1 reads ${JSON.stringify(read)}`)
      return 'store-0 and store-1 have a volume each; another pod store-1 reads what the deleted one wrote'
    },
  },
  {
    id: 'S5-03',
    title: 'A ConfigMap as a variable and as a file: only the file follows a change',
    async look(sandbox) {
      const [before, after] = ['hello', 'good evening']
      await untilPods(sandbox, 'page', 1)
      const file = () => sandbox.writer.getFromPod(sandbox.namespace, 'page', 8080, '/files/greeting')
      const first = await file()
      expect(first === before, `the file says ${first}`)
      await sandbox.writer.patch(sandbox.ref(kinds.configMap, 'web'), { data: { greeting: after } })
      // The kubelet syncs the volumes of a pod about once a minute, and at once if the pod itself has changed.
      await sandbox.writer.patch(sandbox.ref(kinds.pod, 'page'), { metadata: { annotations: { look: 'now' } } })
      const seconds = await sandbox.until('the changed file', async () => {
        const text = await file()
        return text === after ? true : `the file still says ${text}`
      })
      const variables = (await sandbox.exec('page', 'read', '/proc/self/environ')).split('\0')
      expect(variables.includes(`GREETING=${before}`), variables.join(' '))
      return `the file says "${after}" ${formatSeconds(seconds)} after the change, the variable still "${before}"`
    },
  },
  {
    id: 'S3-20',
    title: 'A DaemonSet has a pod on every node, and sets vm.max_map_count there',
    async look(sandbox) {
      const { run, writer } = sandbox
      const nodes = run.lab.groups.get('cluster') ?? []
      const found = await writer.get({ ...kinds.daemonSet, name: 'every-node', namespace })
      const { desiredNumberScheduled = 0, numberReady = 0 } = (found?.status ?? {}) as Readonly<Record<string, number>>
      const counts = `${numberReady} of ${desiredNumberScheduled} pods ready on ${nodes.length} nodes`
      expect(numberReady === nodes.length && desiredNumberScheduled === nodes.length, counts)
      const values = await Promise.all(
        nodes.map(async node => {
          const result = await run.reach().readOn(node, 'cat /proc/sys/vm/max_map_count')
          return [node, result.is === 'present' ? Number(result.state) : 0] as const
        }),
      )
      const summary = values.map(([node, value]) => `${node} ${value}`).join(', ')
      expect(
        values.every(([, value]) => value >= 262_144),
        summary,
      )
      return `${counts}; ${summary}`
    },
  },
]
