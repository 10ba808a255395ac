import { type Check, expect } from '../../engine/play/checks.ts'
import type { Run } from '../../engine/play/run.ts'
import { pickControlPlane } from '../../kube/api/cluster.ts'
import type { Pod } from '../../kube/api/objects.ts'
import { podReadiness } from '../../kube/api/readiness.ts'
import { clusterOf, until } from '../../kube/checks/cluster-reader.ts'
import { readBodyPrefix, sendRequest } from '../../kube/checks/http.ts'
import { describeLoad, underLoad } from '../../kube/checks/load.ts'
import { kubectlScript, printed, typed } from '../../kube/checks/scene.ts'
import { siteOf } from '../site-address.ts'

const timeoutSeconds = 300

/** The Service behind each URL, as manifests/rollouts/54-ingress.yaml says. */
const sites = {
  rolling: ['updates', ''],
  recreate: ['updates', 'recreate'],
  'blue-green': ['releases', ''],
  canary: ['releases', 'canary'],
} as const
type Service = keyof typeof sites

export const checks = (): readonly Check[] => [
  {
    id: 'S5-07',
    title: 'Two hostnames and two paths route to four Services',
    async look(run) {
      const texts = {
        rolling: 'one after the other',
        recreate: 'replaced at once',
        'blue-green': 'This is',
        canary: 'One of the',
      }
      const seen = Object.entries(texts).map(async ([service, text]) => {
        const { url, ...way } = await wayTo(run, service as Service)
        const answer = await readBodyPrefix(await sendRequest('GET', url, { ...way, limitMs: 20_000, run }))
        expect(answer.includes(text), `${url} is not routed to ${service}: ${answer}`)
        return `${url} to ${service}`
      })
      return (await Promise.all(seen)).join(', ')
    },
  },
]

export const disruptiveChecks = (): readonly Check[] => strategies(false)
export const demo = (): readonly Check[] => strategies(true)

/** Each strategy under load, by the commands that people type; the demo shows them. */
const strategies = (shown: boolean): readonly Check[] => {
  /** Runs kubectl for the examples, and returns its output. The check fails if the command does. */
  const kubectl = async (run: Run, words: string): Promise<string> => {
    if (shown) typed(run, `kubectl -n rollouts ${words}`, pickControlPlane(run))
    const { connection } = await run.session(pickControlPlane(run))
    const stdin = kubectlScript(`-n rollouts ${words}`)
    const { code, stdout, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds, signal: run.signal })
    const output = `${stdout}${stderr}`.trim()
    if (shown) printed(run, output)
    expect(code === 0, `kubectl ${words}: ${output}`)
    return output
  }
  const update = async (run: Run, deployment: string, change: string): Promise<void> => {
    await kubectl(run, change)
    await kubectl(run, `rollout status deployment/${deployment}`)
  }
  /** Sends requests while `act` runs. It can see which version gave each answer, in their order. */
  const watched = async (run: Run, service: Service, act: (versions: readonly string[]) => Promise<unknown>) => {
    const versions: string[] = []
    const answered = (text: string) => versions.push(/<title>(.*?)<\/title>/.exec(text)?.[1] ?? text)
    // An answer that takes long is none that fails: the hosts of a lab are small.
    const request = { ...(await wayTo(run, service)), answered, limitMs: 60_000 }
    const load = await underLoad(run, request, () => act(versions))
    const saw = `${describeLoad(load)}; ${describeVersions(versions)}`
    if (shown) printed(run, saw)
    return { load, versions, saw }
  }

  return [
    {
      id: 'S5-09-rolling',
      title: 'Rolling update: no request fails',
      async look(run) {
        const { load, versions, saw } = await watched(run, 'rolling', async () => {
          try {
            await update(run, 'rolling', 'set env deployment/rolling VERSION=2')
          } finally {
            await update(run, 'rolling', 'set env deployment/rolling VERSION=1')
          }
          await untilGone(run, 'app=rolling', 2)
        })
        expect(load.failed === 0 && versions.includes('version 2'), saw)
        return saw
      },
    },
    {
      id: 'S5-09-recreate',
      title: 'Recreate: a gap, and never two versions at once',
      async look(run) {
        const { load, versions, saw } = await watched(run, 'recreate', async versions => {
          await update(run, 'recreate', 'set env deployment/recreate VERSION=2')
          await untilAnswer(run, versions, 'version 2')
        }).finally(() => update(run, 'recreate', 'set env deployment/recreate VERSION=1'))
        expect(load.failed > 0, `no gap: ${saw}`)
        expect(versions.lastIndexOf('version 1') < versions.indexOf('version 2'), `both at once: ${saw}`)
        return saw
      },
    },
    {
      id: 'S5-10-blue-green',
      title: 'Blue-green: the switch and the rollback lose no request',
      async look(run) {
        const { load, saw } = await watched(run, 'blue-green', async versions => {
          await kubectl(run, 'set selector service blue-green app=green')
          await untilAnswer(run, versions, 'version 2')
          await kubectl(run, 'set selector service blue-green app=blue')
          await untilAnswer(run, versions, 'version 1')
        })
        expect(load.failed === 0, saw)
        return saw
      },
    },
    {
      id: 'S5-10-canary',
      title: 'Canary: the new version gets the share of its pods',
      async look(run) {
        const measure = async (wanted: number): Promise<string> => {
          const { load, versions, saw } = await watched(run, 'canary', versions =>
            until(run, 'a hundred answers', timeoutSeconds, async () =>
              versions.length >= 100 ? true : `${versions.length} answers`,
            ),
          )
          const share = versions.filter(version => version === 'version 2').length / versions.length
          expect(load.failed === 0 && Math.abs(share - wanted) < 0.1, `${saw}, for ${percent(wanted)} of the pods`)
          return `${percent(share)} of the answers for ${percent(wanted)} of the pods`
        }
        const first = await measure(1 / 4)
        await update(run, 'canary', 'scale deployment/canary --replicas=3')
        const second = await measure(1 / 2)
        await update(run, 'canary', 'scale deployment/canary --replicas=1')
        return `${first}, ${second}`
      },
    },
    {
      id: 'S5-12',
      title: 'A broken image: the rollout fails, and is rolled back automatically',
      async look(run) {
        const { load, saw } = await watched(run, 'rolling', async () => {
          await kubectl(run, 'set image deployment/rolling page=registry.lab.internal/page:broken')
          // What a pipeline runs after each change.
          const words = 'rollout status deployment/rolling || kubectl -n rollouts rollout undo deployment/rolling'
          const output = await kubectl(run, words)
          expect(output.includes('exceeded its progress deadline'), output)
          await untilGone(run, 'app=rolling', 2)
        })
        expect(load.failed === 0, saw)
        return saw
      },
    },
  ]
}

async function wayTo(run: Run, service: Service) {
  const [name, path] = sites[service]
  const site = await siteOf(run, name)
  return { ...site, url: site.url + path }
}

/** Waits until only this number of pods is left, all of them ready. */
const untilGone = (run: Run, labelSelector: string, replicas: number): Promise<number> =>
  until(run, `${replicas} pods`, timeoutSeconds, async () => {
    const reader = await clusterOf(run)
    const pods = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace: 'rollouts', labelSelector })
    const ready = pods.filter(pod => podReadiness(pod).ready).length
    return pods.length === replicas && ready === replicas ? true : `${ready} of ${pods.length} pods are ready`
  })

const untilAnswer = (run: Run, versions: readonly string[], wanted: string): Promise<number> =>
  until(run, wanted, timeoutSeconds, async () => {
    const last = versions.at(-1)
    return last === wanted ? true : `${last} answers`
  })

/** `version 1 gave 40 answers, version 2 gave 30`. */
const describeVersions = (versions: readonly string[]): string =>
  [...new Set(versions)]
    .map(version => `${version} gave ${versions.filter(one => one === version).length} answers`)
    .join(', ')

const percent = (share: number): string => `${Math.round(share * 100)} %`
