import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { withTimeout } from '../../../engine/connection/failures.ts'
import { labKey } from '../../../engine/inventory/lab.ts'
import { type Check, expect } from '../../../engine/play/checks.ts'
import { brokerPort, serverPort } from '../../../images/file-manager/protocol/limits.ts'
import type { Visit } from './visit.ts'

const program = fileURLToPath(new URL('../../../images/file-manager/client/clienteFileManager.mjs', import.meta.url))

/** Fields of the client's JSON events that the checks use; all are in the client's events.ts. */
interface ClientEvent {
  readonly type: string
  /** In `connected`. */
  readonly server?: string
  /** In `file` and `transfer.end`. */
  readonly name?: string
  readonly where?: 'here' | 'remote'
  readonly size?: number
  readonly outcome?: 'done' | 'same' | 'failed'
  /** In `problem`, and in a failed transfer. */
  readonly problem?: { readonly message: string }
}

interface Ended {
  readonly exit: number | null
  readonly events: readonly ClientEvent[]
  readonly stdout: string
  readonly stderr: string
}

/** One run of the client. */
const limitMs = 120_000

interface Call {
  /** Commands for stdin, one per line; with `words` there are none. */
  readonly commands?: readonly string[]
  /** One command as arguments. */
  readonly words?: readonly string[]
  /** Working folder within the visit. */
  readonly place?: string
  /** Default: true. */
  readonly json?: boolean
}

/** Starts the real client through a node, as a user would. */
export async function startClient(
  visit: Visit,
  node: string,
  { commands = [], words = [], place = 'client', json = true }: Call,
): Promise<Ended> {
  const { run } = visit
  const flags = ['--lab', labKey(run.lab), ...(json ? ['--json'] : [])]
  const child = spawn(process.execPath, [program, ...flags, ...(await addressArguments(visit, node)), ...words], {
    cwd: await visit.place(place),
    // The identity belongs to the visit; the credentials are the user's own.
    env: { ...process.env, XDG_STATE_HOME: join(visit.folder, 'state') },
    stdio: 'pipe',
    signal: withTimeout(run.signal, limitMs),
  })
  const failed = new Promise<never>((_, reject) => child.once('error', reject))
  child.stdin.on('error', () => undefined) // one that has ended reads nothing more, and says why
  child.stdin.end(commands.map(command => `${command}\n`).join(''))
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  const [stdout, stderr] = await Promise.race([ended, failed])
  return { exit: child.exitCode, events: json ? eventsOf(stdout) : [], stdout, stderr }
}

/** The node's address, or local ports that lead to it if only SSH does. */
async function addressArguments({ run: { ports } }: Visit, node: string): Promise<readonly string[]> {
  const [broker, server] = await Promise.all([ports.expose(node, brokerPort), ports.expose(node, serverPort)])
  if (broker.port === brokerPort && server.port === serverPort) return [broker.host]
  return ['--server', `${server.host}:${server.port}`, `${broker.host}:${broker.port}`]
}

/** The same, but the check fails unless all commands succeeded. */
export async function expectClientSuccess(
  visit: Visit,
  node: string,
  commands: readonly string[],
  place?: string,
): Promise<Ended & { readonly server: string }> {
  const ended = await startClient(visit, node, { commands, ...(place !== undefined && { place }) })
  expect(
    ended.exit === 0,
    `clienteFileManager ${node}, ${commands.join(', ')}: status ${ended.exit}; ${trouble(ended)}`,
  )
  const server = ended.events.find(({ type }) => type === 'connected')?.server
  expect(server !== undefined, `clienteFileManager ${node} did not say who serves it`)
  return { ...ended, server }
}

/** File names in the last listing of the server. */
export const listed = ({ events }: Pick<Ended, 'events'>): readonly string[] =>
  events.flatMap(({ type, where, name }) => (type === 'file' && where === 'remote' && name !== undefined ? [name] : []))

export const trouble = ({ events, stderr }: Ended): string =>
  events.find(({ problem }) => problem)?.problem?.message ?? stderr.trim().split('\n').at(-1) ?? ''

/** Skips a line that was cut off when the program ended. */
const eventsOf = (stdout: string): readonly ClientEvent[] =>
  stdout.split('\n').flatMap(line => (line.endsWith('}') ? [JSON.parse(line) as ClientEvent] : []))

/** A10 to A14: the real client, as a user runs it on this machine. */
export function clientChecks(visit: Visit): readonly Check[] {
  const [first, ...others] = visit.files.map(({ name }) => name)
  return [
    {
      id: 'S1-A10',
      title: 'A client connects through every node',
      async look() {
        const summary: string[] = []
        for (const address of visit.nodes)
          summary.push(`${address} -> ${(await expectClientSuccess(visit, address, [])).server}`)
        return summary.join(', ')
      },
    },
    {
      id: 'S1-A11',
      title: 'ls lists the files of this machine',
      async look() {
        const { events } = await expectClientSuccess(visit, visit.node, ['ls'])
        const here = events.flatMap(({ type, where, name }) => (type === 'file' && where === 'here' ? [name] : []))
        expect(sameNames(here, [first, ...others]), here.join(', ') || 'nothing is listed')
        return here.join(', ')
      },
    },
    {
      id: 'S1-A12',
      title: 'lls lists the files of the server',
      async look() {
        const there = listed(await expectClientSuccess(visit, visit.node, ['lls']))
        return there.length === 0 ? 'none yet' : some(there)
      },
    },
    {
      id: 'S1-A13',
      title: 'A file is uploaded, and listed then',
      look: () => uploads(visit, [first ?? '']),
    },
    {
      id: 'S1-A14',
      title: 'Several files can be uploaded',
      look: () => uploads(visit, others),
    },
  ]
}

/** Uploads some files, then expects all files of the visit up to these in the list. */
async function uploads(visit: Visit, names: readonly string[]): Promise<string> {
  const ended = await expectClientSuccess(visit, visit.node, [...names.map(name => `upload ${name}`), 'lls', 'exit'])
  const done = ended.events.filter(({ type, outcome }) => type === 'transfer.end' && outcome === 'done')
  expect(
    sameNames(
      done.map(({ name }) => name),
      names,
    ),
    `uploaded ${done.map(({ name }) => name).join(', ')}`,
  )
  const all = visit.files.map(({ name }) => name)
  const wanted = all.slice(0, all.indexOf(names.at(-1) ?? '') + 1)
  const there = listed(ended)
  expect(
    wanted.every(name => there.includes(name)),
    `${wanted.join(', ')} should be listed; what is: ${some(there)}`,
  )
  return `${names.join(', ')} by ${ended.server}; listed: ${some(there)}`
}

const sameNames = (a: readonly (string | undefined)[], b: readonly (string | undefined)[]): boolean =>
  JSON.stringify([...a].sort()) === JSON.stringify([...b].sort())

/** Shortens a long list of names. */
export const some = (names: readonly string[]): string =>
  names.length <= 6 ? names.join(', ') || 'none' : `${names.slice(-5).join(', ')} and ${names.length - 5} more`
