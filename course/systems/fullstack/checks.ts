import type { Run } from '../../../engine/play/run/run.ts'
import { type Check, expect } from '../../../engine/play/steps/checks.ts'
import type { AnyObject } from '../../../kube/api/objects.ts'
import { podReadiness } from '../../../kube/api/readiness.ts'
import { clusterOf, until, writerOf } from '../../../kube/checks/cluster-reader.ts'
import { skipWithoutSpareWorker, writeDuringPowerFailure } from '../../../kube/checks/hosts.ts'
import { readBodyPrefix, sendRequest } from '../../../kube/checks/http.ts'
import { describeLoad, expectNoLostWrites, underLoad, writeDuringFault } from '../../../kube/checks/load.ts'
import { kindOf, limitSeconds, Namespace } from '../../../kube/checks/namespace.ts'
import { scene, showKubectl, withCommands } from '../../../kube/checks/scene.ts'
import type { CheckedLab } from '../../../kube/systems/system.ts'
import { inSandbox } from '../../../systems/sandbox.ts'
import { ingressEndpoint } from '../../../systems/site-address.ts'

type Lab = CheckedLab<{ readonly replicas: number }>

const namespace = 'fullstack'
const notebook = new Namespace(namespace)

interface Entry {
  readonly number: number
  readonly text: string
}

export const checks = ({ vars: { replicas } }: Lab): readonly Check[] => [
  {
    id: 'S5-F1',
    title: 'An entry that is written through the ingress is read again',
    look: run =>
      withEntry(run, async ({ number, text }) => {
        const { entries, servedBy } = await read(run, text)
        expect(entries.length === 1 && entries[0]?.number === number, `found ${JSON.stringify(entries)}`)
        return `entry ${number}, read from ${servedBy}`
      }),
  },
  {
    id: 'S5-F3',
    title: 'The second read comes from the cache, and flushing the cache does not change the result',
    look: run =>
      withEntry(run, async ({ text }) => {
        const first = await read(run, text)
        const second = await read(run, text)
        await notebook.exec(run, 'deployment/redis', 'valkey-cli', 'flushall')
        const third = await read(run, text)
        const sources = [first, second, third].map(({ from }) => from).join(', ')
        const areEqual = new Set([first, second, third].map(({ entries }) => JSON.stringify(entries))).size === 1
        expect(
          areEqual && sources === 'database, cache, database',
          `read from ${sources}, ${areEqual ? 'same' : 'different'} entries`,
        )
        return `read from ${sources}; three times the same entry`
      }),
  },
  { id: 'S5-F4', title: 'The password of the database is in its Secret only', look: checkPasswordHidden },
  {
    id: 'S5-F5',
    title: 'Pods of other namespaces cannot reach the database',
    look: run =>
      inSandbox(run, 'fullstack', async sandbox => {
        await sandbox.createPod('foreign')
        await sandbox.untilReady('foreign')
        const summary = await sandbox.exec('foreign', 'dial', `postgres.${namespace}:5432`)
        // The address shows that the name was resolved; a NetworkPolicy drops packets instead of refusing them.
        expect(
          /dial tcp [\d.]+:5432: i\/o timeout/.test(summary),
          `Expected a timeout in ${sandbox.namespace}, got: ${summary}`,
        )
        return withEntry(run, async () => `the API can write; from a pod in ${sandbox.namespace}: ${summary}`)
      }),
  },
  {
    id: 'S5-F6',
    title: 'The application resolves the database and the cache by DNS',
    async look(run) {
      const script = `for (const name of ['postgres', 'redis'])
        console.log(name, (await require('node:dns/promises').lookup(name)).address)`
      return (await notebook.exec(run, 'deployment/api', 'node', '-e', `(async () => { ${script} })()`)).replace(
        '\n',
        ', ',
      )
    },
  },
  {
    id: 'S5-G1',
    title: 'Requests are spread over the replicas',
    async look(run) {
      const responseCounts = new Map<string, number>()
      await until(run, 'responses from all replicas', 120, async () => {
        for (let count = 0; count < 10; count++) {
          const { servedBy } = await read(run, '')
          responseCounts.set(servedBy, (responseCounts.get(servedBy) ?? 0) + 1)
        }
        return responseCounts.size >= replicas ? true : `${responseCounts.size} of ${replicas} replicas have answered`
      })
      return [...responseCounts].map(([pod, count]) => `${pod}: ${count}`).join(', ')
    },
  },
  { id: 'S5-G2', title: 'A backup is restored into an empty database', look: checkBackupRestore },
]

export const disruptiveChecks = ({ run }: Lab): readonly Check[] => [
  scaledUp,
  rolledOut,
  replicaKilled,
  databaseKilled,
  skipWithoutSpareWorker(run, powerFailure),
]

export const demo = ({ run }: Lab): readonly Check[] => {
  const pods = () => showKubectl(run, `-n ${namespace} get pods -o wide --no-headers`)
  return [
    scene('S5-G1', 'A notebook of several replicas, a database and a cache', pods),
    withCommands(databaseKilled, pods),
  ]
}

const replicaKilled: Check = {
  id: 'S5-F-pod',
  title: 'A replica is killed under load, and no acknowledged entry is lost',
  async look(run) {
    const [victim] = await notebook.pods(run, 'api')
    expect(victim !== undefined, 'there is no replica')
    return whileWriting(run, () => notebook.kill(run, victim.metadata.name))
  },
}

const databaseKilled: Check = {
  id: 'S5-F2',
  title: 'The database is killed under load, and no acknowledged entry is lost',
  look: run => whileWriting(run, () => notebook.replacePod(run, 'postgres-0')),
}

const powerFailure: Check = {
  id: 'S5-F-node',
  title: 'The worker of the database loses power under load, and no acknowledged entry is lost',
  look: async run => writeDuringPowerFailure(run, await notebook.nodeOf(run, 'postgres-0'), whileWriting),
}

/** Writes entries through a worker during a fault. The check fails unless the database has all acknowledged ones. */
async function whileWriting(run: Run, fault: () => Promise<unknown>, worker?: string): Promise<string> {
  const text = `verify ${new Date().toISOString()}`
  const { url, ...endpoint } = await ingressEndpoint(run, 'fullstack', worker)
  const request = { ...endpoint, url: `${url}api/entries`, body: JSON.stringify({ text }), rate: 5, limitMs: 60_000 }
  const load = await writeDuringFault(run, { ...request, idOf: response => String(JSON.parse(response).number) }, fault)
  const kept = await sql(run, 'notebook', `DELETE FROM entries WHERE text = '${text}' RETURNING number`)
  await notebook.exec(run, 'deployment/redis', 'valkey-cli', 'flushall')
  return expectNoLostWrites(load, kept.split('\n'))
}

const rolledOut: Check = {
  id: 'S5-F-rollout',
  title: 'All replicas are replaced under load, and no request fails',
  async look(run) {
    const writer = await writerOf(run)
    const { url, ...endpoint } = await ingressEndpoint(run, 'fullstack')
    const before = new Set((await notebook.pods(run, 'api')).map(({ metadata }) => metadata.name))
    // A long timeout, because slow responses are normal on a lab's small hosts.
    const load = await underLoad(run, { url, ...endpoint, limitMs: 60_000 }, async () => {
      const annotations = { 'kubectl.kubernetes.io/restartedAt': new Date().toISOString() }
      await writer.patch(notebook.ref('Deployment', 'api'), { spec: { template: { metadata: { annotations } } } })
      await until(run, 'new replicas', limitSeconds, async () => {
        const pods = await notebook.pods(run, 'api')
        const old = pods.filter(({ metadata }) => before.has(metadata.name))
        const ready = pods.filter(pod => podReadiness(pod).ready)
        return old.length === 0 && ready.length >= before.size
          ? true
          : `${old.length} old replicas, ${ready.length} ready ones`
      })
    })
    expect(load.failed === 0, describeLoad(load))
    return `${before.size} replicas replaced; ${describeLoad(load)}`
  },
}

const scaledUp: Check = {
  id: 'S5-G4',
  title: 'Load adds replicas, and no request fails',
  look: async run =>
    notebook.scaleUpUnderLoad(
      run,
      'api',
      { ...(await ingressEndpoint(run, 'fullstack')), rate: 30, limitMs: 30_000 },
      limitSeconds,
    ),
}

/** F4: looks for the password wherever people or programs without access to Secrets could read it. */
async function checkPasswordHidden(run: Run): Promise<string> {
  const reader = await clusterOf(run)
  const secret = (await reader.get(notebook.ref('Secret', 'db-credentials'))) as
    | { data?: Record<string, string> }
    | undefined
  const password = secret?.data?.PGPASSWORD
  expect(password !== undefined, 'there is no password in the Secret db-credentials')
  const forms = [password, Buffer.from(password, 'base64').toString()]
  const places = new Map<string, string>()
  for (const kind of ['ConfigMap', 'Pod', 'Deployment', 'StatefulSet', 'CronJob'])
    for (const object of await reader.list<AnyObject>(kindOf(kind), { namespace }))
      places.set(`${kind} ${object.metadata.name}`, JSON.stringify(object))
  for (const pod of await notebook.pods(run))
    for (const { name } of pod.status.containerStatuses ?? [])
      places.set(`log of ${pod.metadata.name}/${name}`, await reader.logs(namespace, pod.metadata.name, name, 10_000))
  const found = [...places].filter(([, text]) => forms.some(form => text.includes(form))).map(([place]) => place)
  expect(found.length === 0, `the password appears in ${found.join(', ')}`)
  return `not in ${places.size} objects and logs of the namespace ${namespace}`
}

/** G2: runs the nightly job now, and then the one that restores its newest file. */
async function checkBackupRestore(run: Run): Promise<string> {
  return withEntry(run, async ({ number, text }) => {
    const summary: string[] = []
    for (const job of ['backup', 'restore']) summary.push((await notebook.runJob(run, `verify-${job}`, job)).log)
    const restored = await sql(run, 'restored', `SELECT text FROM entries WHERE number = ${number}`)
    await sql(run, 'notebook', 'DROP DATABASE restored')
    expect(restored === text, `entry ${number} is ${JSON.stringify(restored)} in the restored database`)
    return summary.join('; ')
  })
}

/** Calls `work` with a new entry, and deletes it afterwards. */
async function withEntry(run: Run, work: (entry: Entry) => Promise<string>): Promise<string> {
  const text = `verify ${new Date().toISOString()}`
  const { url, ...endpoint } = await ingressEndpoint(run, 'fullstack')
  const options = { ...endpoint, limitMs: 30_000, run }
  const response = await sendRequest('POST', `${url}api/entries`, {
    ...options,
    body: [Buffer.from(JSON.stringify({ text }))],
  })
  const body = await readBodyPrefix(response)
  expect(response.statusCode === 201, `POST ${url}api/entries: ${response.statusCode} ${body}`)
  const entry = JSON.parse(body) as Entry
  try {
    return await work(entry)
  } finally {
    await readBodyPrefix(await sendRequest('POST', `${url}entries/${entry.number}/delete`, options))
  }
}

/** Searches the entries through the JSON API. */
async function read(run: Run, search: string) {
  const { url, ...endpoint } = await ingressEndpoint(run, 'fullstack')
  const query = new URLSearchParams({ q: search })
  const response = await sendRequest('GET', `${url}api/entries?${query}`, { ...endpoint, limitMs: 30_000, run })
  let text = ''
  for await (const chunk of response) text += chunk
  expect(response.statusCode === 200, `GET ${url}api/entries?${query}: ${response.statusCode} ${text.slice(0, 200)}`)
  const { entries } = JSON.parse(text) as { readonly entries: readonly Entry[] }
  return { entries, from: response.headers['x-read-from'], servedBy: String(response.headers['x-served-by']) }
}

const sql = (run: Run, database: string, command: string): Promise<string> =>
  notebook.exec(run, 'postgres-0', 'psql', '-At', '-d', database, '-c', command)
