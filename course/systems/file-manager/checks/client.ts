import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { withTimeout } from '../../../../engine/connection/failures.ts'
import { labKey } from '../../../../engine/inventory/lab.ts'
import { type Check, expect } from '../../../../engine/play/steps/checks.ts'
import { brokerPort, serverPort } from '../../../../images/file-manager/protocol/limits.ts'
import type { FileManagerFixture } from './fixture.ts'

const program = fileURLToPath(new URL('../../../../images/file-manager/client/clienteFileManager.mjs', import.meta.url))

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

interface ClientResult {
  readonly exit: number | null
  readonly events: readonly ClientEvent[]
  readonly stdout: string
  readonly stderr: string
}

/** Timeout for one run of the client. */
const limitMs = 120_000

interface ClientOptions {
  /** Commands for stdin, one per line; with `args` there are none. */
  readonly commands?: readonly string[]
  /** One command as arguments. */
  readonly args?: readonly string[]
  /** Working folder within the fixture's folder. */
  readonly subfolder?: string
  /** Default: true. */
  readonly json?: boolean
}

/** Starts the real client through a node, as a user would. */
export async function startClient(
  fixture: FileManagerFixture,
  node: string,
  { commands = [], args = [], subfolder = 'client', json = true }: ClientOptions,
): Promise<ClientResult> {
  const { run } = fixture
  const flags = ['--lab', labKey(run.lab), ...(json ? ['--json'] : [])]
  const child = spawn(process.execPath, [program, ...flags, ...(await addressArguments(fixture, node)), ...args], {
    cwd: await fixture.ensureSubfolder(subfolder),
    // The client's state is temporary; the credentials are the user's own.
    env: { ...process.env, XDG_STATE_HOME: join(fixture.folder, 'state') },
    stdio: 'pipe',
    signal: withTimeout(run.signal, limitMs),
  })
  const failed = new Promise<never>((_, reject) => child.once('error', reject))
  child.stdin.on('error', () => undefined) // EPIPE: a client that has exited reports its own error
  child.stdin.end(commands.map(command => `${command}\n`).join(''))
  const result = Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  const [stdout, stderr] = await Promise.race([result, failed])
  return { exit: child.exitCode, events: json ? eventsOf(stdout) : [], stdout, stderr }
}

/** The node's address, or forwarded local ports if the node is reachable only over SSH. */
async function addressArguments({ run: { ports } }: FileManagerFixture, node: string): Promise<readonly string[]> {
  const [broker, server] = await Promise.all([ports.expose(node, brokerPort), ports.expose(node, serverPort)])
  if (broker.port === brokerPort && server.port === serverPort) return [broker.host]
  return ['--server', `${server.host}:${server.port}`, `${broker.host}:${broker.port}`]
}

/** Like `startClient`, but the check fails unless all commands succeeded. */
export async function expectClientSuccess(
  fixture: FileManagerFixture,
  node: string,
  commands: readonly string[],
  subfolder?: string,
): Promise<ClientResult & { readonly server: string }> {
  const result = await startClient(fixture, node, { commands, ...(subfolder !== undefined && { subfolder }) })
  expect(
    result.exit === 0,
    `clienteFileManager ${node}, ${commands.join(', ')}: status ${result.exit}; ${describeClientFailure(result)}`,
  )
  const server = result.events.find(({ type }) => type === 'connected')?.server
  expect(server !== undefined, `clienteFileManager ${node} did not report its server`)
  return { ...result, server }
}

/** File names in the last listing of the server. */
export const remoteFileNames = ({ events }: Pick<ClientResult, 'events'>): readonly string[] =>
  events.flatMap(({ type, where, name }) => (type === 'file' && where === 'remote' && name !== undefined ? [name] : []))

export const describeClientFailure = ({ events, stderr }: ClientResult): string =>
  events.find(({ problem }) => problem)?.problem?.message ?? stderr.trim().split('\n').at(-1) ?? ''

/** Skips a line that was cut off when the program ended. */
const eventsOf = (stdout: string): readonly ClientEvent[] =>
  stdout.split('\n').flatMap(line => (line.endsWith('}') ? [JSON.parse(line) as ClientEvent] : []))

/** A10 to A14: the real client, as a user runs it on this machine. */
export function clientChecks(fixture: FileManagerFixture): readonly Check[] {
  const [first, ...others] = fixture.files.map(({ name }) => name)
  return [
    {
      id: 'S1-A10',
      title: 'A client connects through every node',
      async look() {
        const summary: string[] = []
        for (const address of fixture.nodes)
          summary.push(`${address} -> ${(await expectClientSuccess(fixture, address, [])).server}`)
        return summary.join(', ')
      },
    },
    {
      id: 'S1-A11',
      title: 'ls lists the files of this machine',
      async look() {
        const { events } = await expectClientSuccess(fixture, fixture.node, ['ls'])
        const localFiles = events.flatMap(({ type, where, name }) =>
          type === 'file' && where === 'here' ? [name] : [],
        )
        expect(sameNames(localFiles, [first, ...others]), localFiles.join(', ') || 'nothing is listed')
        return localFiles.join(', ')
      },
    },
    {
      id: 'S1-A12',
      title: 'lls lists the files of the server',
      async look() {
        const remoteFiles = remoteFileNames(await expectClientSuccess(fixture, fixture.node, ['lls']))
        return remoteFiles.length === 0 ? 'none yet' : abbreviateNames(remoteFiles)
      },
    },
    {
      id: 'S1-A13',
      title: 'A file is uploaded, and listed then',
      look: () => uploadAndList(fixture, [first ?? '']),
    },
    {
      id: 'S1-A14',
      title: 'Several files can be uploaded',
      look: () => uploadAndList(fixture, others),
    },
  ]
}

/** Uploads files, then expects the server to list them and all earlier test files. */
async function uploadAndList(fixture: FileManagerFixture, names: readonly string[]): Promise<string> {
  const result = await expectClientSuccess(fixture, fixture.node, [
    ...names.map(name => `upload ${name}`),
    'lls',
    'exit',
  ])
  const done = result.events.filter(({ type, outcome }) => type === 'transfer.end' && outcome === 'done')
  expect(
    sameNames(
      done.map(({ name }) => name),
      names,
    ),
    `uploaded ${done.map(({ name }) => name).join(', ')}`,
  )
  const all = fixture.files.map(({ name }) => name)
  const expected = all.slice(0, all.indexOf(names.at(-1) ?? '') + 1)
  const remoteFiles = remoteFileNames(result)
  expect(
    expected.every(name => remoteFiles.includes(name)),
    `${expected.join(', ')} should be listed; found: ${abbreviateNames(remoteFiles)}`,
  )
  return `${names.join(', ')} by ${result.server}; listed: ${abbreviateNames(remoteFiles)}`
}

const sameNames = (a: readonly (string | undefined)[], b: readonly (string | undefined)[]): boolean =>
  JSON.stringify([...a].sort()) === JSON.stringify([...b].sort())

/** Shortens a long list of names. */
export const abbreviateNames = (names: readonly string[]): string =>
  names.length <= 6 ? names.join(', ') || 'none' : `${names.slice(-5).join(', ')} and ${names.length - 5} more`
