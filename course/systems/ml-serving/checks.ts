import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import type { AnyObject, Deployment, EndpointSlice, Pod } from '../../../kube/api/objects.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { describeLoad, type Load, underLoad } from '../../../kube/checks/load.ts'
import { Namespace } from '../../../kube/checks/namespace.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

const namespace = 'ml-serving'
const serving = new Namespace(namespace)
/** Seconds until pods have loaded their model, on a lab of small hosts. */
const limitSeconds = 180
/** Seconds within which load must have raised the number of replicas. */
const scaleSeconds = 120

export const checks = (): readonly Check[] => [
  {
    id: 'S5-L1',
    title: 'A model server gets no requests before its model is loaded, and answers afterwards',
    async look(run) {
      const writer = await writerOf(run)
      const extra = serving.ref('Pod', 'tf-serving-verify')
      await writer.create(standalonePod(await deployment(run), extra.name))
      try {
        let pollsWhileLoading = 0
        const untilLoaded = () =>
          until(run, 'the model to be loaded', limitSeconds, async () => {
            // Reads the endpoints before the pod: if the pod is not ready afterwards, it was not ready before.
            const targets = await readyTargets(run)
            const pod = (await writer.get(extra)) as Pod | undefined
            const { ready, why } = pod ? podReadiness(pod) : { ready: false, why: 'it does not exist' }
            if (ready) return true
            expect(!targets.includes(extra.name), `${extra.name} gets requests although it is not ready: ${why}`)
            if (pod?.status.phase === 'Running') pollsWhileLoading++
            return why
          })
        const load = await underLoad(run, { ...(await predictions(run)), rate: 2 }, untilLoaded)
        expect(
          load.failed === 0 && pollsWhileLoading > 0,
          `${describeLoad(load)}, polls while loading: ${pollsWhileLoading}`,
        )
        const servers = new Set<string>()
        const untilResponding = () =>
          until(run, 'the new server to answer', limitSeconds, async () =>
            servers.has(extra.name) ? true : `only ${[...servers].join(', ') || 'no server'} answered`,
          )
        await underLoad(run, await predictions(run, server => servers.add(server)), untilResponding)
        return `the new server got no requests while loading (${pollsWhileLoading} polls), and others answered: ${describeLoad(load)}; then it answered, too`
      } finally {
        await writer.delete(extra)
      }
    },
  },
]

export const disruptiveChecks = (): readonly Check[] => [
  {
    id: 'S5-L2',
    title: 'Under load there are more model servers within two minutes, and no request fails',
    look: async run =>
      serving.scaleUpUnderLoad(
        run,
        'tf-serving',
        { ...(await predictions(run)), rate: 20, limitMs: 30_000 },
        scaleSeconds,
      ),
  },
  {
    id: 'S5-L3',
    title: 'A model server and a gateway are deleted, and predictions go on',
    async look(run) {
      const writer = await writerOf(run)
      const lost: string[] = []
      const replacePods = async () => {
        for (const app of ['tf-serving', 'gateway']) {
          const before = await podsOf(run, app)
          const [victim] = before
          expect(victim !== undefined, `there is no pod of ${app}`)
          await writer.delete(serving.ref('Pod', victim.metadata.name))
          lost.push(victim.metadata.name)
          const old = new Set(before.map(({ metadata }) => metadata.uid))
          await until(run, `another pod of ${app}`, limitSeconds, async () => {
            const newPods = (await podsOf(run, app)).filter(({ metadata }) => !old.has(metadata.uid))
            return newPods.some(pod => podReadiness(pod).ready) ? true : `${newPods.length} are starting`
          })
        }
      }
      const load = await underLoad(run, await predictions(run), replacePods)
      return expectNoFailures(load, `${lost.join(' and ')} deleted and replaced`)
    },
  },
  {
    id: 'S5-L4',
    title: 'A model that does not exist is never served, and the old one still is',
    async look(run) {
      const writer = await writerOf(run)
      const target = serving.ref('Deployment', 'tf-serving')
      const before = await deployment(run)
      const old = new Set((await podsOf(run, 'tf-serving')).map(({ metadata }) => metadata.name))
      const newPods = async () => (await podsOf(run, 'tf-serving')).filter(({ metadata }) => !old.has(metadata.name))
      let why = ''
      const deployMissingModel = async () => {
        await writer.patch(target, withModel(before, 'missing'))
        await until(run, 'the new pod to fail', limitSeconds, async () => {
          const [pod] = await newPods()
          if (!pod) return 'there is no new pod yet'
          const { ready, why: reason } = podReadiness(pod)
          expect(!ready, `${pod.metadata.name} is ready without a model`)
          why = reason
          return (pod.status.containerStatuses?.[0]?.restartCount ?? 0) > 0 ? true : reason
        })
      }
      let load: Load
      try {
        load = await underLoad(run, await predictions(run), deployMissingModel)
      } finally {
        await writer.patch(target, { spec: { template: before.spec.template } })
        await until(run, 'the failed pod to be removed', limitSeconds, async () => {
          const left = await newPods()
          return left.length === 0 ? true : `${left.map(({ metadata }) => metadata.name).join(', ')} is still there`
        })
      }
      return expectNoFailures(load, `the new pod was never ready (${why})`)
    },
  },
]

function expectNoFailures(load: Load, summary: string): string {
  expect(load.requests > 0 && load.failed === 0, `${summary}; ${describeLoad(load)}`)
  return `${summary}; ${describeLoad(load)}`
}

/** Prediction requests with an image of a seven. A response with another digit is a failure. */
async function predictions(run: Run, answeredBy: (server: string) => void = () => undefined) {
  const { url, ...endpoint } = await ingressEndpoint(run, 'ml')
  return {
    ...endpoint,
    url: `${url}predict`,
    method: 'POST' as const,
    headers: { 'Content-Type': 'application/json' },
    body: JSON.stringify({ image: seven }),
    // Slow hosts serve fewer than ten requests a second, and a backlog would time out whether or not a pod is lost.
    concurrency: 4,
    answered(text: string) {
      const { digit, server } = JSON.parse(text) as { digit: number; server: string }
      expect(digit === 7, `a seven was read as ${digit}`)
      answeredBy(server)
    },
  }
}

/** The digit 7 as two strokes in a 28 x 28 image. */
const seven = Array.from({ length: 28 }, (_, y) =>
  Array.from({ length: 28 }, (_, x) => {
    const isTop = Math.abs(y - 5) <= 1 && x >= 8 && x <= 19
    const isLeg = y > 5 && y <= 23 && Math.abs(x - (19 - (y - 5) * 0.4)) <= 1.2
    return isTop || isLeg ? 1 : 0
  }),
)

const deployment = (run: Run): Promise<Deployment> => serving.get(run, 'Deployment', 'tf-serving')

const withModel = ({ spec: { template } }: Deployment, model: string) => {
  const containers = (template.spec?.containers ?? []).map(({ env = [], ...rest }) => ({
    ...rest,
    env: env.map(variable => (variable.name === 'MODEL_NAME' ? { name: 'MODEL_NAME', value: model } : variable)),
  }))
  return { spec: { template: { spec: { containers } } } }
}

/** A pod that the Service includes, and that belongs to no ReplicaSet. */
const standalonePod = ({ spec: { template } }: Deployment, name: string): AnyObject =>
  ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace, labels: { app: 'tf-serving' } },
    spec: template.spec,
  }) as unknown as AnyObject

/** Excludes terminating pods. */
const podsOf = async (run: Run, app: string): Promise<readonly Pod[]> =>
  (await serving.pods(run, app)).filter(({ metadata }) => metadata.deletionTimestamp === undefined)

/** Names of the pods to which the Service sends requests. */
async function readyTargets(run: Run): Promise<readonly string[]> {
  const slices = await (await clusterOf(run)).list<EndpointSlice>(
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice' },
    { namespace, labelSelector: 'kubernetes.io/service-name=tf-serving' },
  )
  return slices
    .flatMap(({ endpoints }) => endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready)
    .map(({ targetRef }) => targetRef?.name ?? '')
}
