import assert from 'node:assert'
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chmod, chown, cp, mkdir } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, expect } from 'vitest'
import { bindPort } from '../../engine/connection/testing/port.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { say } from '../support/log.ts'
import { project } from '../support/run-playbook.ts'
import { step } from '../support/step.ts'
import { until } from '../support/until.ts'

/**
 * The notebook of images/fullstack with a real PostgreSQL, started by the image's own script, and a real Valkey or Redis,
 * all on loopback. Their programs must be in the PATH; `npm run e2e -- notebook`.
 */
const images = join(project, 'images/fullstack')
const scratch = useSharedFolder()
const [databasePort, cachePort, onePort, otherPort] = await freePorts(4)
/** PostgreSQL refuses to run as root. */
const isRoot = process.getuid?.() === 0
const nobody = 65534
/** As in a container: the server is process 1, and all of its processes end with it. */
const contained = [
  ...['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'],
  ...['setpriv', `--reuid=${nobody}`, `--regid=${nobody}`, '--clear-groups'],
]
const env = {
  ...process.env,
  PGHOST: '127.0.0.1',
  PGPORT: String(databasePort),
  PGDATABASE: 'notebook',
  PGUSER: 'notebook',
  PGPASSWORD: "it's secret",
  CACHE_PORT: String(cachePort),
}
const running = new Set<ChildProcess>()

function start(program: string, args: readonly string[], more: Readonly<Record<string, string>> = {}, options = {}) {
  const child = spawn(program, args, { env: { ...env, ...more }, stdio: 'inherit', ...options })
  running.add(child)
  child.once('exit', () => running.delete(child))
  return child
}

/** Ends a process, its whole group if it has one, and waits for it. */
async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (!running.has(child)) return
  const ended = once(child, 'exit')
  try {
    process.kill(-(child.pid ?? 0), signal)
  } catch {
    child.kill(signal)
  }
  await ended
}

const database = () => {
  const [program = '', ...args] = [...(isRoot ? contained : []), join(images, 'postgres/start.sh')]
  const settings = { PGDATA: join(scratch, 'data/database'), SETTINGS: join(images, 'postgres') }
  return start(program, args, settings, { detached: true, stdio: 'ignore' })
}
const cache = () => start(cacheProgram, ['--port', String(cachePort), '--save', '', '--bind', '127.0.0.1'])
const replica = (port = 0) =>
  start(
    process.execPath,
    ['server.ts'],
    {
      PORT: String(port),
      DRAIN_SECONDS: '1',
    },
    { cwd: join(scratch, 'api') },
  )

interface Answer {
  readonly status: number
  readonly from: string | undefined
  readonly text: string
}

const agent = new Agent({ keepAlive: true, maxSockets: 4 })

async function ask(port = 0, method: string, path: string, body?: unknown): Promise<Answer> {
  const question = request({ port, method, path, agent })
  question.end(body && JSON.stringify(body))
  const [answer] = await once(question, 'response')
  let text = ''
  for await (const chunk of answer) text += chunk
  return { status: answer.statusCode, from: answer.headers['x-read-from'], text }
}

const awaitStatus = (port = 0, path: string, status: number): Promise<void> =>
  until(
    `${path} answers ${status}`,
    60,
    async () => (await ask(port, 'GET', path).catch(() => undefined))?.status === status,
  )

const write = (port: number | undefined, text: string) => ask(port, 'POST', '/api/entries', { text, key: randomUUID() })

async function texts(port: number | undefined, from?: string): Promise<readonly string[]> {
  const answer = await ask(port, 'GET', '/api/entries')
  if (from) expect(answer.from, 'source of the answer').toEqual(from)
  return JSON.parse(answer.text).entries.map(({ text }: { text: string }) => text)
}

/** Writes one entry after the other until `act` has ended. Returns the failures and the longest wait. */
async function underLoad(port: number | undefined, act: () => Promise<void>) {
  const acting = act().then(() => 'ended')
  const acknowledged: number[] = []
  let [failures, longest] = [0, 0]
  while ((await Promise.race([acting, setTimeout(5, 'going on')])) !== 'ended') {
    const began = performance.now()
    const answer = await write(port, 'load').catch((error: Error) => ({ status: 0, text: error.message }))
    longest = Math.max(longest, (performance.now() - began) / 1000)
    if (answer.status === 201) acknowledged.push(JSON.parse(answer.text).number)
    else failures++
  }
  return { acknowledged, failures, longest }
}

const inDatabase = async (sql: string): Promise<string> =>
  (await promisify(execFile)('psql', ['-At', '-c', sql], { env })).stdout.trim()

step('the packages of the lock file can be installed', async () => {
  await cp(join(images, 'api'), join(scratch, 'api'), { recursive: true })
  await promisify(execFile)('npm', ['ci', '--omit=dev'], { cwd: join(scratch, 'api') })
})

let server: ChildProcess
step('a first start that is killed again and again still creates the database', async () => {
  server = database()
  for (let pause = 50; pause < 3000; pause *= 1.35) {
    await setTimeout(pause)
    await end(server, 'SIGKILL')
    server = database()
  }
})

let store: ChildProcess
let one: ChildProcess
let other: ChildProcess
step('two replicas share their pages by the cache', async () => {
  store = cache()
  one = replica(onePort)
  other = replica(otherPort)
  await Promise.all([awaitStatus(onePort, '/readyz', 200), awaitStatus(otherPort, '/readyz', 200)])
  expect((await write(onePort, 'first')).status, 'status').toBe(201)
  expect(await texts(otherPort, 'database'), 'entries').toEqual(['first'])
  expect(await texts(onePort, 'cache'), 'entries').toEqual(['first'])
  await write(otherPort, 'second')
  expect(await texts(onePort, 'database'), 'entries').toEqual(['second', 'first'])
})

step('an entry that is sent twice is stored once', async () => {
  const entry = { text: 'twice', key: randomUUID() }
  const answers = [
    await ask(onePort, 'POST', '/api/entries', entry),
    await ask(otherPort, 'POST', '/api/entries', entry),
  ]
  expect(answers[1]?.text, 'the second answer').toEqual(answers[0]?.text)
  expect(await inDatabase("SELECT count(*) FROM entries WHERE text = 'twice'"), 'entries').toBe('1')
  await ask(onePort, 'DELETE', `/api/entries/${JSON.parse(answers[0]?.text ?? '').number}`)
})

step('answers stay right while the cache hangs, is killed, and comes back', async () => {
  store.kill('SIGSTOP')
  await write(onePort, 'third')
  expect(await texts(otherPort, 'database'), 'entries').toEqual(['third', 'second', 'first'])
  store.kill('SIGCONT')
  expect(await texts(onePort), 'entries').toEqual(['third', 'second', 'first'])
  expect(await texts(otherPort), 'entries').toEqual(['third', 'second', 'first'])
  await end(store, 'SIGKILL')
  await write(onePort, 'fourth')
  expect((await texts(otherPort, 'database'))[0], 'newest entry').toBe('fourth')
  store = cache()
})

step('no acknowledged entry is lost when the database is killed', async () => {
  const { acknowledged, failures, longest } = await underLoad(onePort, async () => {
    for (let round = 0; round < 3; round++) {
      await setTimeout(1000)
      await end(server, 'SIGKILL')
      server = database()
    }
    await setTimeout(2000)
  })
  const kept = new Set((await inDatabase('SELECT number FROM entries')).split('\n').map(Number))
  expect(
    acknowledged.filter(number => !kept.has(number)),
    'lost entries',
  ).toEqual([])
  expect(failures, 'failed requests').toBe(0)
  say(`${acknowledged.length} entries, the longest wait ${longest.toFixed(1)} s`)
})

step('a replica that ends still answers until load balancers have noticed', async () => {
  const { acknowledged, failures } = await underLoad(otherPort, async () => {
    other.kill('SIGTERM')
    await awaitStatus(otherPort, '/readyz', 503)
    await setTimeout(500)
  })
  expect(failures, 'failed requests').toBe(0)
  assert(acknowledged.length > 0, 'requests were answered')
  if (running.has(other)) await once(other, 'exit')
  expect(other.exitCode, 'exit status').toBe(0)
})

step('a backup is restored into an empty database', async () => {
  const files = { ...env, BACKUPS: join(scratch, 'backups'), KEEP: '1' }
  const script = (name: string) => promisify(execFile)(join(images, 'postgres', name), [], { env: files })
  for (let count = 0; count < 2; count++) say((await script('backup.sh')).stdout.trim())
  const { stdout } = await script('restore.sh')
  expect(stdout.split(': ')[1]?.trim(), 'restored').toBe(`${await inDatabase('SELECT count(*) FROM entries')} entries`)
})

step('a changed password is valid after a restart', async () => {
  await end(server, 'SIGINT')
  env.PGPASSWORD = 'changed'
  server = database()
  await end(one, 'SIGTERM')
  one = replica(onePort)
  await awaitStatus(onePort, '/readyz', 200)
})

async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer())
  const ports = await Promise.all(servers.map(server => bindPort(server)))
  for (const server of servers) server.close()
  return ports
}

const cacheProgram = await promisify(execFile)('valkey-server', ['--version']).then(
  () => 'valkey-server',
  () => 'redis-server',
)
await chmod(scratch, 0o755)
for (const folder of ['data', 'backups']) {
  await mkdir(join(scratch, folder))
  if (isRoot) await chown(join(scratch, folder), nobody, nobody)
}

afterAll(async () => {
  agent.destroy()
  await Promise.all([...running].map(child => end(child, 'SIGKILL')))
})
