import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import { pickControlPlane } from '../../../kube/api/cluster.ts'
import type { Pod } from '../../../kube/api/objects.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import { clusterOf, until } from '../../../kube/checks/cluster-reader.ts'
import { readBodyPrefix, sendRequest } from '../../../kube/checks/http.ts'
import { describeLoad, underLoad } from '../../../kube/checks/load.ts'
import { kubectlScript, showCommand, showOutput } from '../../../kube/checks/scene.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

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
        const { url, ...endpoint } = await endpointOf(run, service as Service)
        const response = await readBodyPrefix(await sendRequest('GET', url, { ...endpoint, limitMs: 20_000, run }))
        expect(response.includes(text), `${url} is not routed to ${service}: ${response}`)
        return `${url} to ${service}`
      })
      return (await Promise.all(seen)).join(', ')
    },
  },
]

export const disruptiveChecks = (): readonly Check[] => strategies(false)
export const demo = (): readonly Check[] => strategies(true)

/** Tests each strategy under load with plain kubectl commands, which the demo prints. */
const strategies = (isDemo: boolean): readonly Check[] => {
  /** Runs kubectl for the examples, and returns its output. The check fails if the command does. */
  const kubectl = async (run: Run, args: string): Promise<string> => {
    if (isDemo) showCommand(run, `kubectl -n rollouts ${args}`, pickControlPlane(run))
    const { connection } = await run.hosts.session(pickControlPlane(run))
    const stdin = kubectlScript(`-n rollouts ${args}`)
    const { code, stdout, stderr } = await connection.exec('sh -s', { stdin, timeoutSeconds, signal: run.signal })
    const output = `${stdout}${stderr}`.trim()
    if (isDemo) showOutput(run, output)
    expect(code === 0, `kubectl ${args}: ${output}`)
    return output
  }
  const update = async (run: Run, deployment: string, change: string): Promise<void> => {
    await kubectl(run, change)
    await kubectl(run, `rollout status deployment/${deployment}`)
  }
  /** Sends requests while `act` runs, and passes it a growing list with the version of each response. */
  const watchVersions = async (run: Run, service: Service, act: (versions: readonly string[]) => Promise<unknown>) => {
    const versions: string[] = []
    const answered = (text: string) => versions.push(/<title>(.*?)<\/title>/.exec(text)?.[1] ?? text)
    // A long timeout, because slow responses are normal on a lab's small hosts.
    const request = { ...(await endpointOf(run, service)), answered, limitMs: 60_000 }
    const load = await underLoad(run, request, () => act(versions))
    const summary = `${describeLoad(load)}; ${describeVersions(versions)}`
    if (isDemo) showOutput(run, summary)
    return { load, versions, summary }
  }

  return [
    {
      id: 'S5-09-rolling',
      title: 'Rolling update: no request fails',
      async look(run) {
        const { load, versions, summary } = await watchVersions(run, 'rolling', async () => {
          try {
            await update(run, 'rolling', 'set env deployment/rolling VERSION=2')
          } finally {
            await update(run, 'rolling', 'set env deployment/rolling VERSION=1')
          }
          await untilReplicas(run, 'app=rolling', 2)
        })
        expect(load.failed === 0 && versions.includes('version 2'), summary)
        return summary
      },
    },
    {
      id: 'S5-09-recreate',
      title: 'Recreate: a gap, and never two versions at once',
      async look(run) {
        const { load, versions, summary } = await watchVersions(run, 'recreate', async versions => {
          await update(run, 'recreate', 'set env deployment/recreate VERSION=2')
          await untilVersion(run, versions, 'version 2')
        }).finally(() => update(run, 'recreate', 'set env deployment/recreate VERSION=1'))
        expect(load.failed > 0, `no gap: ${summary}`)
        expect(versions.lastIndexOf('version 1') < versions.indexOf('version 2'), `both at once: ${summary}`)
        return summary
      },
    },
    {
      id: 'S5-10-blue-green',
      title: 'Blue-green: the switch and the rollback lose no request',
      async look(run) {
        const { load, summary } = await watchVersions(run, 'blue-green', async versions => {
          try {
            await kubectl(run, 'set selector service blue-green app=green')
            await untilVersion(run, versions, 'version 2')
          } finally {
            await kubectl(run, 'set selector service blue-green app=blue')
          }
          await untilVersion(run, versions, 'version 1')
        })
        expect(load.failed === 0, summary)
        return summary
      },
    },
    {
      id: 'S5-10-canary',
      title: 'Canary: the new version gets traffic in proportion to its pods',
      async look(run) {
        const measure = async (expected: number): Promise<string> => {
          const { load, versions, summary } = await watchVersions(run, 'canary', versions =>
            until(run, 'a hundred answers', timeoutSeconds, async () =>
              versions.length >= 100 ? true : `${versions.length} answers`,
            ),
          )
          const share = versions.filter(version => version === 'version 2').length / versions.length
          expect(
            load.failed === 0 && Math.abs(share - expected) < 0.1,
            `${summary}, for ${percent(expected)} of the pods`,
          )
          return `${percent(share)} of the answers for ${percent(expected)} of the pods`
        }
        const first = await measure(1 / 4)
        try {
          await update(run, 'canary', 'scale deployment/canary --replicas=3')
          return `${first}, ${await measure(1 / 2)}`
        } finally {
          await update(run, 'canary', 'scale deployment/canary --replicas=1')
        }
      },
    },
    {
      id: 'S5-12',
      title: 'A broken image: the rollout fails, and is rolled back automatically',
      async look(run) {
        const { load, summary } = await watchVersions(run, 'rolling', async () => {
          await kubectl(run, 'set image deployment/rolling page=registry.lab.internal/page:broken')
          // What a pipeline runs after each change.
          const args = 'rollout status deployment/rolling || kubectl -n rollouts rollout undo deployment/rolling'
          const output = await kubectl(run, args)
          expect(output.includes('exceeded its progress deadline'), output)
          await untilReplicas(run, 'app=rolling', 2)
        })
        expect(load.failed === 0, summary)
        return summary
      },
    },
  ]
}

async function endpointOf(run: Run, service: Service) {
  const [name, path] = sites[service]
  const site = await ingressEndpoint(run, name)
  return { ...site, url: site.url + path }
}

/** Waits until only this number of pods is left, all of them ready. */
const untilReplicas = (run: Run, labelSelector: string, replicas: number): Promise<number> =>
  until(run, `${replicas} pods`, timeoutSeconds, async () => {
    const reader = await clusterOf(run)
    const pods = await reader.list<Pod>({ apiVersion: 'v1', kind: 'Pod' }, { namespace: 'rollouts', labelSelector })
    const ready = pods.filter(pod => podReadiness(pod).ready).length
    return pods.length === replicas && ready === replicas ? true : `${ready} of ${pods.length} pods are ready`
  })

const untilVersion = (run: Run, versions: readonly string[], expected: string): Promise<number> =>
  until(run, expected, timeoutSeconds, async () => {
    const last = versions.at(-1)
    return last === expected ? true : `the last response came from ${last}`
  })

/** `version 1 gave 40 answers, version 2 gave 30`. */
const describeVersions = (versions: readonly string[]): string =>
  [...new Set(versions)]
    .map(version => `${version} gave ${versions.filter(one => one === version).length} answers`)
    .join(', ')

const percent = (share: number): string => `${Math.round(share * 100)} %`
