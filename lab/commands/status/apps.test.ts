// `status` and the end of `up` give the same verdict on an app. kube/manifest/judge/verdict.test.ts has its rules.
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { expect, test } from 'vitest'
import { listen } from '../../../engine/connection/testing/http.ts'
import { AndamioError } from '../../../engine/errors.ts'
import { Ending } from '../../../engine/play/ending/ending.ts'
import type { Step } from '../../../engine/play/plays/step.ts'
import { Results } from '../../../engine/play/run/results.ts'
import { sharedTarget } from '../../../engine/play/steps/hosts.ts'
import { present, unknown } from '../../../engine/resource/resource.ts'
import { cluster } from '../../../kube/api/cluster.ts'
import { deployment, documentsOf, labelledBy, objectOf, service } from '../../../kube/manifest/testing/objects.ts'
import { crashed } from '../../../kube/manifest/testing/pods.ts'
import { expectPresent } from '../../../kube/nodes/target.ts'
import { selectedAppFact, systemsFact } from '../../../kube/systems/system.ts'
import { viewOf } from '../../../roles/testing/role-fixture.ts'
import { checkApps } from '../../apps/deploy/report.ts'
import { FakeLab } from '../../testing/fake-lab.ts'
import { status } from './status.ts'

interface Trial {
  readonly change?: (lab: FakeLab) => unknown
  readonly answer?: number
  readonly isSilent?: boolean
  /** The names of further Services of the app. */
  readonly services?: readonly string[]
  readonly isForwarded?: boolean
}

const clusterIP = '10.96.0.20'

async function perform(step: Step, { change, answer = 200, isSilent, services = [], isForwarded }: Trial) {
  const lab = new FakeLab({ 'control-plane': ['cp'], workers: ['worker1'], cluster: ['cp', 'worker1'] })
  lab.edit('Service', 'kube-dns', { spec: { clusterIP: '10.96.0.10' } })
  const endpoints = [{ addresses: ['10.244.0.2'], conditions: { ready: true } }]
  lab.objects.set('slice', objectOf('discovery.k8s.io/v1', 'EndpointSlice', 'kube-dns', { endpoints }))
  const ports = [{ port: 80, targetPort: 8080, nodePort: 30001, protocol: 'TCP' }]
  lab.edit('Service', 'web', { spec: { type: 'NodePort', ports } })
  lab.edit('Deployment', 'web', { spec: { selector: { matchLabels: { app: 'web' } } } })
  change?.(lab)
  const documents = documentsOf([deployment('web'), service('web', 30001), ...services.map(name => service(name))])
  const facts = {
    [systemsFact]: [{ name: 'shop', summary: '', vars: {}, use: () => ({ documents }) }],
    [selectedAppFact]: undefined,
  }
  // With no time to wait, the second look of `up` is its last.
  const shared = viewOf({ host: sharedTarget, facts, others: { manifests: { folders: [], readySeconds: 0 } } })
  const port = await listen(createServer((_, response) => response.writeHead(answer).end()))
  const run = lab.run()
  const reader = {
    ...expectPresent(await run.hosts.api(cluster), 'The cluster').reader,
    dryRunCreate: async () => undefined,
    now: async () => new Date(),
    logs: async () => 'panic: boom\n',
  }
  Object.assign(run.hosts, {
    takesPart: () => true,
    inGroup: (group: string) => run.lab.groups.get(group) ?? [],
    api: async () => present({ reader }),
    readOn: isSilent ? async () => unknown('it timed out') : run.reach().readOn,
  })
  const { view } = run
  Object.assign(run, {
    lab: { ...run.lab, apps: { shop: {} } },
    view: (host: string) => (host === sharedTarget ? shared : view(host)),
    facts: { set: () => undefined },
    results: new Results(),
    ending: new Ending(run),
    ports: {
      hasOwnAddress: () => !isForwarded,
      addressOf: (host: string) => (host === 'cp' ? '192.0.2.1' : '192.0.2.2'),
      connect: async () => connect(port, '127.0.0.1'),
      tunnel: async (_: string, __: number, address: string) =>
        address === clusterIP ? connect(port, '127.0.0.1') : Promise.reject(new Error('refused')),
    },
  })
  const error = await step.perform(run).catch(error => (error instanceof AndamioError ? error : Promise.reject(error)))
  const [reported] = lab.events.flatMap(event => ('failure' in event && event.failure) || [])
  const [verdict] = lab.events.flatMap(event => (event.type === 'notice' && event.data?.verdict) || [])
  const exit = error?.exit ?? (run.results.counts.get(cluster.name)?.failed ? 70 : 0)
  return { exit, failure: error?.failure ?? reported, verdict, text: lab.text, events: lab.events }
}

function crash(lab: FakeLab): void {
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web-1', uid: 'set', controller: true }]
  const metadata = {
    namespace: 'default',
    name: 'web-1',
    uid: 'set',
    ownerReferences: [{ kind: 'Deployment', name: 'web', uid: 'web' }],
  }
  lab.objects.set('set', objectOf('apps/v1', 'ReplicaSet', 'web-1', { metadata }))
  lab.edit('Deployment', 'web', { metadata: { uid: 'web' }, status: { readyReplicas: 0, availableReplicas: 0 } })
  lab.edit('Pod', 'web-1', {
    metadata: { ownerReferences, labels: { 'pod-template-hash': '1' } },
    status: { conditions: [], containerStatuses: [{ name: 'web', ready: false, ...crashed() }] },
  })
}

/** As of a CronJob, which the verdict does not wait for. */
function addFailedPod(lab: FakeLab): void {
  const metadata = { namespace: 'default', name: 'report', ...labelledBy('test.shop') }
  lab.objects.set(
    'report',
    objectOf('v1', 'Pod', 'report', { metadata, spec: { containers: [] }, status: { phase: 'Failed' } }),
  )
}

test.each<[string, Trial, number, string, RegExp?]>([
  ['works', {}, 0, 'works'],
  [
    'crashes',
    { change: crash },
    70,
    'fails',
    /shop does not work: Deployment default\/web keeps crashing.*panic: boom/s,
  ],
  [
    'listens elsewhere',
    { change: lab => lab.openPorts.fill(3000) },
    70,
    'fails',
    /Service default\/web .* listens on 3000.*panic: boom/s,
  ],
  ['answers with 500', { answer: 500 }, 70, 'fails', /GET http:\/\/192.0.2.1:30001 failed: 500.*panic: boom/s],
  ['has a failed pod beside one that serves', { change: addFailedPod }, 0, 'works'],
  ['is on a node that does not answer', { isSilent: true }, 69, 'unknown', /worker1 does not show the ports/],
])('an app that %s', async (_, trial, exit, state, cause) => {
  const [ofStatus, ofUp] = await Promise.all([
    perform(
      status(() => []),
      trial,
    ),
    perform(checkApps(), trial),
  ])
  for (const result of [ofStatus, ofUp]) {
    expect(result, result.text).toMatchObject({ exit, verdict: { app: 'shop', state } })
    expect(
      Object.values(result.failure ?? {})
        .flat()
        .join('\n'),
    ).toMatch(cause ?? /^$/)
  }
  expect(ofUp.failure).toEqual(ofStatus.failure)
  expect(ofStatus.text.match(/^(CAUSE|WARN) /gm) ?? [], ofStatus.text).toEqual(
    cause ? ['CAUSE '] : trial.change ? ['WARN '] : [],
  )
})

test('up prints the numbers under which forward opens two LoadBalancers with the port 80', async () => {
  const services = ['first', 'second']
  function change(lab: FakeLab): void {
    for (const [index, name] of services.entries()) {
      const ports = [{ port: 80, targetPort: 8080, nodePort: 30002 + index, protocol: 'TCP' }]
      const spec = { type: 'LoadBalancer', selector: { app: 'web' }, ports }
      lab.objects.set(name, objectOf('v1', 'Service', name, { metadata: { name, namespace: 'default' }, spec }))
    }
  }
  const { events } = await perform(checkApps(), { change, services, isForwarded: true })
  const summary = events.flatMap(event =>
    event.type === 'notice' && event.entry?.kind === 'summary' ? event.text : [],
  )
  expect(summary.join()).toMatch(/127.0.0.1:8080 for default\/first.*127.0.0.1:8081 for default\/second/s)
})

test('a NodePort with externalTrafficPolicy: Local is printed at the node of its pod', async () => {
  const change = (lab: FakeLab) => lab.edit('Service', 'web', { spec: { externalTrafficPolicy: 'Local' } })
  expect((await perform(checkApps(), { change })).text).toContain('http://192.0.2.2:30001')
})

test('an HTTP port without a NodePort is requested at its cluster IP, and is not printed', async () => {
  const ports = [{ port: 80, targetPort: 8080, protocol: 'TCP' }]
  const change = (lab: FakeLab) => lab.edit('Service', 'web', { spec: { type: 'ClusterIP', clusterIP, ports } })
  const [works, fails] = [await perform(checkApps(), { change }), await perform(checkApps(), { change, answer: 500 })]
  expect([works.exit, works.text]).toEqual([0, expect.not.stringContaining('http://web')])
  expect([fails.exit, fails.failure?.cause]).toEqual([70, 'GET http://web:80 failed: 500 Internal Server Error'])
})
