import { type Check, expect } from '../../engine/play/checks.ts'
import type { Run } from '../../engine/play/run.ts'
import type { AnyObject } from '../../kube/api/objects.ts'
import { podReadiness } from '../../kube/api/readiness.ts'
import { clusterOf, until, writerOf } from '../../kube/checks/cluster-reader.ts'
import { needsSpareWorker, underPowerFailure } from '../../kube/checks/hosts.ts'
import { readBodyPrefix, sendRequest } from '../../kube/checks/http.ts'
import { describeLoad, noneLost, underLoad, underWrites } from '../../kube/checks/load.ts'
import { kindOf, limitSeconds, Namespace } from '../../kube/checks/namespace.ts'
import { followed, onMaster, scene } from '../../kube/checks/scene.ts'
import type { CheckedLab } from '../../kube/systems/system.ts'
import { siteOf } from '../site-address.ts'
import { inTrial } from '../trial.ts'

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
    title: 'The second read comes from the cache, and an emptied cache changes no answer',
    look: run =>
      withEntry(run, async ({ text }) => {
        const first = await read(run, text)
        const second = await read(run, text)
        await notebook.exec(run, 'deployment/redis', 'valkey-cli', 'flushall')
        const third = await read(run, text)
        const sources = [first, second, third].map(({ from }) => from).join(', ')
        const alike = new Set([first, second, third].map(({ entries }) => JSON.stringify(entries))).size === 1
        expect(
          alike && sources === 'database, cache, database',
          `read from ${sources}, ${alike ? 'same' : 'different'} entries`,
        )
        return `read from ${sources}; three times the same entry`
      }),
  },
  { id: 'S5-F4', title: 'The password of the database is in its Secret only', look: passwordHidden },
  {
    id: 'S5-F5',
    title: 'Pods of other namespaces cannot reach the database',
    look: run =>
      inTrial(run, 'fullstack', async trial => {
        await trial.pod('foreign')
        await trial.untilReady('foreign')
        const saw = await trial.inPod('foreign', 'dial', `postgres.${namespace}:5432`)
        // The address shows that the name was resolved; a NetworkPolicy drops packets instead of refusing them.
        expect(/dial tcp [\d.]+:5432: i\/o timeout/.test(saw), `Expected a timeout in ${trial.namespace}, got: ${saw}`)
        return withEntry(run, async () => `the API writes to it; from a pod in ${trial.namespace}: ${saw}`)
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
      const answers = new Map<string, number>()
      await until(run, 'answers of all replicas', 120, async () => {
        for (let count = 0; count < 10; count++) {
          const { servedBy } = await read(run, '')
          answers.set(servedBy, (answers.get(servedBy) ?? 0) + 1)
        }
        return answers.size >= replicas ? true : `${answers.size} of ${replicas} replicas have answered`
      })
      return [...answers].map(([pod, count]) => `${pod}: ${count}`).join(', ')
    },
  },
  { id: 'S5-G2', title: 'A backup is restored into an empty database', look: backupRestored },
]

export const disruptiveChecks = ({ run }: Lab): readonly Check[] => [
  scaledUp,
  rolledOut,
  replicaKilled,
  databaseKilled,
  needsSpareWorker(run, powerFailure),
]

export const demo = ({ run }: Lab): readonly Check[] => {
  const pods = () => onMaster(run, `-n ${namespace} get pods -o wide --no-headers`)
  return [
    scene('S5-G1', 'A notebook of several replicas, a database and a cache', pods),
    followed(databaseKilled, pods),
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
  look: async run => underPowerFailure(run, await notebook.nodeOf(run, 'postgres-0'), whileWriting),
}

/** Writes entries through a worker during a fault. The check fails unless the database has all acknowledged ones. */
async function whileWriting(run: Run, fault: () => Promise<unknown>, worker?: string): Promise<string> {
  const text = `verify ${new Date().toISOString()}`
  const { url, ...way } = await siteOf(run, 'fullstack', worker)
  const request = { ...way, url: `${url}api/entries`, body: JSON.stringify({ text }), rate: 5, limitMs: 60_000 }
  const load = await underWrites(run, { ...request, idOf: answer => String(JSON.parse(answer).number) }, fault)
  const kept = await sql(run, 'notebook', `DELETE FROM entries WHERE text = '${text}' RETURNING number`)
  await notebook.exec(run, 'deployment/redis', 'valkey-cli', 'flushall')
  return noneLost(load, kept.split('\n'))
}

const rolledOut: Check = {
  id: 'S5-F-rollout',
  title: 'All replicas are replaced under load, and no request fails',
  async look(run) {
    const writer = await writerOf(run)
    const { url, ...way } = await siteOf(run, 'fullstack')
    const before = new Set((await notebook.pods(run, 'api')).map(({ metadata }) => metadata.name))
    // An answer that takes long is none that fails: the hosts of a lab are small.
    const load = await underLoad(run, { url, ...way, limitMs: 60_000 }, async () => {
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
    notebook.grownUnder(run, 'api', { ...(await siteOf(run, 'fullstack')), rate: 30, limitMs: 30_000 }, limitSeconds),
}

/** F4: looks for the password wherever people or programs without access to Secrets could read it. */
async function passwordHidden(run: Run): Promise<string> {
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
      places.set(`log of ${pod.metadata.name}`, await reader.logs(namespace, pod.metadata.name, name, 10_000))
  const found = [...places].filter(([, text]) => forms.some(form => text.includes(form))).map(([place]) => place)
  expect(found.length === 0, `it is in ${found.join(', ')}`)
  return `not in ${places.size} objects and logs of the namespace ${namespace}`
}

/** G2: runs the nightly job now, and then the one that restores its newest file. */
async function backupRestored(run: Run): Promise<string> {
  return withEntry(run, async ({ number, text }) => {
    const saw: string[] = []
    for (const job of ['backup', 'restore']) saw.push((await notebook.runJob(run, `verify-${job}`, job)).log)
    const restored = await sql(run, 'restored', `SELECT text FROM entries WHERE number = ${number}`)
    await sql(run, 'notebook', 'DROP DATABASE restored')
    expect(restored === text, `entry ${number} is ${JSON.stringify(restored)} in the restored database`)
    return saw.join('; ')
  })
}

/** Calls `look` with a new entry, and deletes it afterwards. */
async function withEntry(run: Run, look: (entry: Entry) => Promise<string>): Promise<string> {
  const text = `verify ${new Date().toISOString()}`
  const { url, ...way } = await siteOf(run, 'fullstack')
  const options = { ...way, limitMs: 30_000, run }
  const answer = await sendRequest('POST', `${url}api/entries`, {
    ...options,
    body: [Buffer.from(JSON.stringify({ text }))],
  })
  const words = await readBodyPrefix(answer)
  expect(answer.statusCode === 201, `POST ${url}api/entries: ${answer.statusCode} ${words}`)
  const entry = JSON.parse(words) as Entry
  try {
    return await look(entry)
  } finally {
    await readBodyPrefix(await sendRequest('POST', `${url}entries/${entry.number}/delete`, options))
  }
}

/** Entries that contain these words, by the JSON interface. */
async function read(run: Run, words: string) {
  const { url, ...way } = await siteOf(run, 'fullstack')
  const query = new URLSearchParams({ q: words })
  const answer = await sendRequest('GET', `${url}api/entries?${query}`, { ...way, limitMs: 30_000, run })
  let text = ''
  for await (const chunk of answer) text += chunk
  expect(answer.statusCode === 200, `GET ${url}api/entries?${query}: ${answer.statusCode} ${text.slice(0, 200)}`)
  const { entries } = JSON.parse(text) as { readonly entries: readonly Entry[] }
  return { entries, from: answer.headers['x-read-from'], servedBy: String(answer.headers['x-served-by']) }
}

const sql = (run: Run, database: string, command: string): Promise<string> =>
  notebook.exec(run, 'postgres-0', 'psql', '-At', '-d', database, '-c', command)
