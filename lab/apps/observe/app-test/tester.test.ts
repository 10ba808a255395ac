// An app's own test at the end of `up` and `restore`, against real servers and programs. The cluster is a double.
import { existsSync, readFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import { connect, createServer as createTcpServer, type Server } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { describe, expect, test, vi } from 'vitest'
import { listen } from '../../../../engine/connection/testing/http.ts'
import { findFreePort } from '../../../../engine/connection/testing/port.ts'
import { AndamioError } from '../../../../engine/errors.ts'
import { Ending } from '../../../../engine/play/ending/ending.ts'
import { Ports } from '../../../../engine/play/run/ports.ts'
import { Results } from '../../../../engine/play/run/results.ts'
import { sharedTarget } from '../../../../engine/play/steps/hosts.ts'
import { runProgram } from '../../../../engine/process/run.ts'
import { present } from '../../../../engine/resource/resource.ts'
import { writeProgram } from '../../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../../engine/testing/needs.ts'
import { cluster } from '../../../../kube/api/cluster.ts'
import { deployment, documentsOf, objectOf, service } from '../../../../kube/manifest/testing/objects.ts'
import { expectPresent } from '../../../../kube/nodes/target.ts'
import { selectedAppFact, systemsFact } from '../../../../kube/systems/system.ts'
import { viewOf } from '../../../../roles/testing/role-fixture.ts'
import { FakeLab } from '../../../testing/fake-lab.ts'
import { checkApps } from '../../deploy/report.ts'

vi.setConfig({ testTimeout: 30_000 })

interface Trial {
  readonly server?: Server
  readonly nodePort?: number
  readonly isRestore?: boolean
  /** Of the pod. */
  readonly openPorts?: number[]
  readonly env?: readonly object[]
  /** The run has changed something, and waits for the app. */
  readonly isStarting?: boolean
}

/** As kubectl reports a status (`CodeExitError` of client-go), and as runc starts a process: in a session of its own. */
const kubectl = `while [ "$1" != -- ]; do shift; done; shift
exec 3>&2 2>/dev/null
(exec setsid "$@" 2>&3) || { status=$?; echo "command terminated with exit code $status" >&3; exit $status; }`

const password = 'tiger-lily'

/** The app has one pod, behind the port 5000, which nothing declares as HTTP. */
async function up(checks: readonly object[] | undefined, { server = createServer(), isRestore, ...trial }: Trial = {}) {
  const lab = new FakeLab({ 'control-plane': ['cp'], workers: ['worker1'], cluster: ['cp', 'worker1'] })
  const [port, nodePort] = [await listen(server), trial.nodePort ?? (await findFreePort())]
  lab.edit('Service', 'web', {
    spec: { type: 'NodePort', ports: [{ port: 5000, targetPort: 5000, nodePort, protocol: 'TCP' }] },
  })
  lab.edit('Deployment', 'web', { spec: { selector: { matchLabels: { app: 'web' } } } })
  lab.openPorts = trial.openPorts ?? [5000]
  writeProgram(lab.folder, 'bin/kubectl', kubectl)
  const db = objectOf('v1', 'Secret', 'db', { data: { password: btoa(`${password}\n`) } })
  const documents = documentsOf([deployment('web', { container: { env: trial.env ?? [] } }), service('web', 30001), db])
  const facts = {
    [systemsFact]: [{ name: 'shop', summary: '', vars: {}, use: () => ({ documents }) }],
    [selectedAppFact]: undefined,
  }
  const manifests = { folders: [], readySeconds: trial.isStarting ? 20 : 1 }
  const run = lab.run()
  const reader = {
    ...expectPresent(await run.hosts.api(cluster), 'The cluster').reader,
    now: async () => new Date(),
    logs: async () => `ERROR: no login with ${password}\n`,
  }
  const connection = {
    forward: async () => connect(port, '127.0.0.1'),
    exec: (_: string, { stdin }: { stdin: string }) =>
      runProgram('sh', ['-s'], { stdin, cwd: lab.folder, env: { PATH: `${lab.folder}/bin:${process.env.PATH}` } }),
  }
  // Hosts that share an address are reached only through SSH.
  const endpoint = { address: '127.0.0.1', jump: [] }
  const found = new Map(
    ['cp', 'worker1'].map((name, i) => [name, { is: 'running', address: `192.0.2.${i + 1}`, endpoint }]),
  )
  const { readOn } = run.reach()
  Object.assign(run.hosts, {
    found,
    readOn,
    api: async () => present({ reader }),
    session: async () => ({ connection }),
  })
  Object.assign(run, {
    lab: {
      ...run.lab,
      file: join(lab.folder, 'lab.yaml'),
      apps: { shop: { folder: '.', ...(checks && { test: checks }) } },
    },
    view: () => viewOf({ host: sharedTarget, facts, others: { manifests } }),
    results: new Results(),
    ending: new Ending(run),
    ports: new Ports(run.hosts),
  })
  if (trial.isStarting) run.results.count(cluster.name, 'changed')
  run.ending.conclude('the lab is up')
  const thrown = await checkApps({ isRestore })
    .perform(run)
    .catch(error => (error instanceof AndamioError ? error.failure : Promise.reject(error)))
  const [failure = thrown] = lab.events.flatMap(event => ('failure' in event && event.failure) || [])
  const lastLine = lab.events
    .flatMap(event => (event.type === 'notice' && event.entry?.kind === 'outcome' ? event.text : []))
    .at(-1)
  return { failure, lastLine, text: lab.text, folder: lab.folder }
}

/** Keeps the bodies that are posted to it, and records each request. */
function guestbook(intercept?: (...exchange: Parameters<RequestListener>) => unknown) {
  const [guests, requests] = [[] as string[], [] as string[]]
  const server = createServer(async (request, response) => {
    requests.push(`${request.method} ${request.url}`)
    if (intercept?.(request, response)) return
    if (request.method === 'POST') guests.push(`${request.headers['content-length']} ${await text(request)}`)
    response.end(guests.join())
  })
  return { server, requests }
}

const sign = { http: 'service/web', method: 'POST', path: '/guests', body: { name: 'Ada' } }
const read = { http: 'service/web', path: '/guests', expect: { body: { contains: '14 {"name":"Ada"}' } } }

test('up sends each request once, in order', async () => {
  const { server, requests } = guestbook()
  const result = await up([sign, read], { server })
  expect(result).toMatchObject({ failure: undefined, lastLine: 'the lab is up' })
  expect(result.text).toContain('2 checks passed')
  expect(requests).toEqual(['POST /guests', 'GET /guests'])
})

test('a failure shows both answers and the log, without secrets, and an old app is not asked again', async () => {
  const { server, requests } = guestbook((_, response) => response.writeHead(500).end(`refused:\n${password}`))
  expect((await up([read, sign], { server })).failure).toMatchObject({
    code: 'app-failed',
    message: 'The app shop does not work: GET /guests on service/web fails the test',
    place: expect.stringMatching(/lab.yaml: apps.shop.test\[0\]$/),
    cause: 'expected status 200 and body { contains: 14 {"name":"Ada"} }; got status 500 and this body',
    stderr: ['body: refused: ***', 'log web: ERROR: no login with ***'],
  })
  expect(requests).toHaveLength(1)
})

test('while the app may be starting, only the check that has failed is repeated', async () => {
  const { server, requests } = guestbook((_, response) => requests.length === 2 && response.writeHead(503).end())
  expect((await up([sign, read], { server, isStarting: true })).failure).toBeUndefined()
  expect(requests).toEqual(['POST /guests', 'GET /guests', 'GET /guests'])
})

test('restore sends only GET requests, and does not fail for data that it has not written', async () => {
  const { server, requests } = guestbook()
  const result = await up([sign, { run: 'touch ran' }, read], { server, isRestore: true })
  expect(result).toMatchObject({
    failure: undefined,
    lastLine: 'the lab is up; 2 checks that may change data did not run',
  })
  expect(result.text).toContain('left out, to change no data: POST /guests on service/web, `touch ran`')
  expect(result.text).toContain('perhaps because `touch ran` was left out')
  expect([requests, existsSync(join(result.folder, 'ran'))]).toEqual([['GET /guests'], false])
})

test.each([
  ['a server error', [sign, read], 500],
  ['a wrong answer that depends on no other check', [read, sign], 200],
])('restore fails for %s', async (_, checks, status) => {
  const { server } = guestbook((_, response) => response.writeHead(status).end())
  expect((await up(checks, { server, isRestore: true })).failure?.code).toBe('app-failed')
})

test('a request without a response ends at its limit', async () => {
  const { failure } = await up(
    [{ ...read, timeout: 1 }],
    guestbook(() => true),
  )
  expect(failure?.cause).toMatch(/expected status 200.*; it timed out after 1/)
})

test('without a test, the last line says so, and there is a line to paste', async () => {
  const result = await up(undefined)
  expect(result.lastLine).toBe('the lab is up; shop has no test')
  expect(result.text).toContain('\nshop: { folder: ., test: [{ http: service/web, path: / }] }')
  expect((await up([])).lastLine).toBe('the lab is up')
})

test('a pod that listens only on another port fails the app, unless its test passes', async () => {
  const trials = [undefined, [{ run: 'exit 1' }], [{ run: 'true' }]].map(checks => up(checks, { openPorts: [9] }))
  const [untested, failing, passing] = await Promise.all(trials)
  const ofService = { message: expect.stringContaining('Service default/web leads to no listener') }
  expect([untested?.failure, failing?.failure, passing?.failure]).toMatchObject([ofService, ofService, undefined])
  expect(passing?.text).toContain('the program listens on 9')
})

test('a test of which nothing has run does not excuse a NodePort without a listener', async () => {
  const { failure } = await up([{ run: 'true' }], { openPorts: [9], isRestore: true })
  expect(failure).toMatchObject({ code: 'state-unknown', message: expect.stringContaining('leads to no listener') })
})

test('a failure names a variable with the address of a Service that the app lacks', async () => {
  const { failure } = await up([{ run: 'exit 1' }], { env: [{ name: 'API_URL', value: 'http://api:8080' }] })
  expect(failure?.next).toMatch(/^This may be the cause: Deployment default\/web refers to Service default\/api/)
})

test("a submission's test never runs", async () => {
  const { server, requests } = guestbook()
  vi.stubEnv('ANDAMIO_SUBMISSION', '/')
  const { folder } = await up([{ run: 'touch ran' }, sign], { server })
  expect([requests, existsSync(join(folder, 'ran'))]).toEqual([[], false])
})

test('a client finds the app at its NodePort and by variables, and nothing else connects', async () => {
  const connections: Promise<string>[] = []
  const server = createTcpServer({ allowHalfOpen: true }, socket => connections.push(text(socket.end('stored\n'))))
  const nodePort = await findFreePort()
  const client = (port: unknown) => `exec 3<>/dev/tcp/$WEB_SERVICE_HOST/${port}; echo put >&3; cat <&3`
  const checks = [nodePort, '$WEB_SERVICE_PORT'].map(port => ({ run: client(port), expect: { output: 'stored' } }))

  expect((await up(checks, { server, nodePort })).failure).toBeUndefined()
  expect(await Promise.all(connections)).toEqual(['put\n', 'put\n'])
})

test("a command does not run while another program has one of the app's ports", async () => {
  const { failure, folder } = await up([{ run: 'touch ran' }], { nodePort: await listen(createServer()) })
  expect(failure).toMatchObject({ code: 'state-unknown', cause: expect.stringContaining('EADDRINUSE') })
  expect(existsSync(join(folder, 'ran'))).toBe(false)
})

describe.each([{}, { in: 'deployment/web' }])('a command with %j', place => {
  suiteNeeds('linux')

  test('passes by its status and output', async () => {
    const checks = [
      { run: 'yes | head -1', expect: { output: 'y' } },
      { run: "echo 'a b'; exit 3", expect: { status: 3 } },
    ]
    expect((await up(checks.map(check => ({ ...check, ...place })))).failure).toBeUndefined()
  })

  test('fails in the middle of a pipe, and shows its output without secrets', async () => {
    const { failure } = await up([{ run: `(echo ${btoa(password)} | base64 -d; exit 4) | cat`, ...place }])
    expect(failure?.cause).toBe('expected status 0; got status 4 and this output')
    expect(failure?.stderr).toEqual([
      '***',
      'In a pipe, part 1 ended with status 4.',
      'log web: ERROR: no login with ***',
    ])
  })

  test('says nothing about the app if its program is missing', async () => {
    const { failure } = await up([{ run: './client', ...place }])
    expect(failure).toMatchObject({ code: 'state-unknown', cause: expect.stringContaining('./client') })
  })

  test('is ended at its limit, with a child that ignores TERM', async () => {
    const { failure, folder } = await up([
      { run: "(trap '' TERM; sleep 600) & echo $! >pid; wait", timeout: 1, ...place },
    ])
    expect(failure?.cause).toMatch(/timed out after 1/)
    const stat = `/proc/${Number(readFileSync(join(folder, 'pid'), 'utf8'))}/stat`
    await expect.poll(() => existsSync(stat) && !readFileSync(stat, 'utf8').includes(') Z ')).toBe(false)
  })
})
