import { createServer } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { Redis } from 'ioredis'
import pg from 'pg'
import { Notebook } from './notebook.ts'
import { respond } from './routes.ts'

const { PORT = '3000', CACHE_HOST = '127.0.0.1', CACHE_PORT = '6379', DRAIN_SECONDS = '0' } = process.env

// Address and credentials are in the variables PGHOST, PGDATABASE, PGUSER and PGPASSWORD, as for psql.
// PostgreSQL forks a process for each connection, which takes seconds on a busy node. With short timeouts, replicas drop
// connections that are almost open and ask for new ones, and the database never catches up.
const database = new pg.Pool({ min: 1, max: 5, connectionTimeoutMillis: 30_000, query_timeout: 15_000 })
// An unused connection has ended. The pool opens another one when it needs it.
database.on('error', ({ message }) => console.error(`database: ${message}`))

// Commands fail at once while there is no connection: the database answers then.
const cache = new Redis({
  host: CACHE_HOST,
  port: Number(CACHE_PORT),
  commandTimeout: 500,
  connectTimeout: 2000,
  enableOfflineQueue: false,
  autoResendUnfulfilledCommands: false,
  retryStrategy: attempts => Math.min(attempts * 200, 2000),
})
cache.on('ready', () => console.log('cache: connected'))
cache.on('error', ({ message }) => console.error(`cache: ${message}`))

const notebook = new Notebook(database, cache)
let state: 'starting' | 'ready' | 'ending' = 'starting'
const requests = new Map<number, number>()

const server = createServer((request, response) => {
  if (request.url === '/healthz') return response.end('ok\n')
  // Ready once the database has answered. Later it may be away: the cache still answers, and writes wait for a while.
  if (request.url === '/readyz') return response.writeHead(state === 'ready' ? 200 : 503).end(`${state}\n`)
  if (request.url === '/metrics') return response.end(metrics())
  // Asks clients to send the next request to another replica.
  if (state === 'ending') response.setHeader('Connection', 'close')
  response.on('finish', () => requests.set(response.statusCode, (requests.get(response.statusCode) ?? 0) + 1))
  return respond(notebook, request, response)
})
// Longer than a proxy keeps an unused connection, so that it never sends a request while we close one.
server.keepAliveTimeout = 120_000

/** In the format of Prometheus. */
const metrics = (): string =>
  [
    ...[...requests].map(([status, count]) => `notebook_requests_total{status="${status}"} ${count}`),
    ...Object.entries(notebook.reads).map(([from, count]) => `notebook_reads_total{from="${from}"} ${count}`),
    '',
  ].join('\n')

/** Answers requests until load balancers have noticed that this replica ends, then finishes the last ones. */
async function end(): Promise<void> {
  state = 'ending'
  await setTimeout(Number(DRAIN_SECONDS) * 1000)
  server.close(() => process.exit())
}
process.once('SIGTERM', end)
process.once('SIGINT', end)

server.listen(Number(PORT), () => console.log(`listening on port ${PORT}`))
await notebook.open()
if (state === 'starting') state = 'ready'
console.log('ready')
