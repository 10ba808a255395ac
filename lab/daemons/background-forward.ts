// `forward --background`: the same command as a daemon, which `stop` ends and `up` starts again.

import { existsSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import type { Server } from 'node:net'
import { join, resolve } from 'node:path'
import { AndamioError, type ExitCode } from '../../engine/errors.ts'
import { cliFile } from '../../engine/inventory/called-as.mjs'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { loadExistingCa } from '../../engine/pki/authority.ts'
import { failureOf } from '../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../engine/play/plays/step.ts'
import { listenOnLoopback } from '../../engine/play/run/ports.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { type Daemon, daemonState, isDaemonRunning, startDaemon, stopDaemon } from '../../engine/process/daemon.ts'
import type { Event } from '../../engine/report/events.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { domainOf } from '../../roles/load-balancer/ingress-vars.ts'
import { type ClientPort, clientPorts } from '../inventory/client-ports.ts'
import { systemsIn } from '../inventory/lab-systems.ts'
import type { WebAccess } from '../inventory/web-names.ts'

export interface Forward extends ClientPort {
  readonly localPort: number
}

/** The `data` of the notice that `forward` emits when it listens, and after each change. */
export interface Listening {
  readonly forwards: readonly Forward[]
  /** Those whose local port another program has. */
  readonly taken: readonly Forward[]
  readonly web?: WebAccess
  /** The API has not answered yet, so the ports of Services are missing. */
  readonly awaitsApi?: true
}

const daemonId = ({ stateFolder }: Run): Pick<Daemon, 'name' | 'folder'> => ({
  name: 'forward',
  folder: join(stateFolder, 'forward'),
})
/** The arguments of the last `forward --background`. `up` starts it for as long as this file exists. */
const portsFile = (run: Run): string => join(daemonId(run).folder, 'ports.json')
const logFile = (run: Run): string => join(daemonId(run).folder, 'forward.log')

async function readEvents(run: Run): Promise<readonly Event[]> {
  const lines = (await readFile(logFile(run), 'utf8').catch(() => '')).split('\n').slice(0, -1)
  return lines.filter(line => /^\{".*\}$/.test(line)).map(line => JSON.parse(line))
}

async function readListening(run: Run): Promise<Listening | undefined> {
  const reports = (await readEvents(run)).flatMap(event =>
    event.type === 'notice' && event.data?.forwards ? [event.data] : [],
  )
  return reports.at(-1) as Listening | undefined
}

/** Undefined unless it runs. */
export const findBackgroundForward = async (run: Run): Promise<Listening | undefined> =>
  (await isDaemonRunning(daemonId(run))) ? readListening(run) : undefined

/** Leaves it running if nothing that it has read at its start has changed. Throws the daemon's own error. */
export async function startBackgroundForward(run: Run, ports: readonly string[]): Promise<Listening> {
  const hosts = [...run.hosts.found.values()].map(
    found => found.is === 'running' && [found.address, found.endpoint.address, found.endpoint.port],
  )
  const ca = (await loadExistingCa(run.stateFolder))?.certificate
  const args = ['--json', '--inventory', resolve(run.lab.file), ...(ports.length > 0 ? ports : ['--skip-taken'])]
  const daemon: Daemon = {
    ...daemonId(run),
    title: 'forward',
    command: [process.execPath, cliFile, 'forward', ...args],
    // Its advice has paths that are relative to this folder.
    cwd: process.cwd(),
    settings: [JSON.stringify([ports, hosts, ca, clientPorts(run, []), domainOf(run.view(sharedTarget))])],
    isReady: async () => (await readListening(run)) !== undefined,
  }
  // The API may be back, and the ports must be open when this returns.
  if ((await daemonState(daemon)) !== 'running' || (await readListening(run))?.awaitsApi) {
    await stopDaemon(daemon)
    await rm(logFile(run), { force: true })
  }
  await startDaemon(daemon, run.signal).catch(async (error: unknown) => {
    const end = (await readEvents(run)).find(event => event.type === 'run.end')
    await stopDaemon(daemon)
    throw end?.failure ? new AndamioError(end.failure, end.exit as ExitCode) : error
  })
  writeFileAtomically(portsFile(run), JSON.stringify(ports))
  return (await readListening(run)) as Listening
}

/** Ends it for good, and returns whether there was one. */
export async function removeBackgroundForward(run: Run): Promise<boolean> {
  const existed = existsSync(portsFile(run))
  await stopDaemon(daemonId(run))
  await rm(daemonId(run).folder, { recursive: true, force: true })
  return existed
}

export const pauseForward = (): Step =>
  defineStep({
    title: 'Stop forwarding ports',
    async perform(run: Run): Promise<void> {
      if (!run.options.check && !run.hosts.isPartial) await stopDaemon(daemonId(run))
    },
  })

/** The lab works without it, so a failure only warns. */
export const resumeForward = (): Step =>
  defineStep({
    title: 'Forward ports again',
    async perform(run: Run): Promise<void> {
      if (run.options.check || run.hosts.isPartial || !existsSync(portsFile(run))) return
      let ports: readonly string[] = []
      try {
        ports = readJsonIfIntact<string[]>(portsFile(run)) ?? []
        const { taken, awaitsApi } = await startBackgroundForward(run, ports)
        for (const forward of taken) run.ending.remind(describeTaken(run, forward))
        if (awaitsApi) run.ending.remind(describeMissingApi(run))
      } catch (error) {
        run.signal.throwIfAborted()
        const [again, giveUp] = [forwardCommand(run, ports), commandFor(run.lab, 'forward', '--stop')]
        run.ending.remind(
          `No port is forwarded: ${failureOf(error).message}. To try again: ${again}\nTo give up: ${giveUp}`,
        )
      }
    },
  })

export const otherLocalPort = (port: number): number => 10_000 + (port % 50_000)

export const describeTaken = ({ lab }: Run, { localPort, port, description }: Forward): string =>
  `The local port ${localPort} (${description}) is in use, and is forwarded once it is free. ` +
  `For another port: ${commandFor(lab, 'forward', `${otherLocalPort(localPort)}:${port}`)}`

export const describeMissingApi = ({ lab }: Run): string =>
  `The cluster's API does not answer. Services are forwarded once it does. For the cause: ${commandFor(lab, 'status')}`

export const forwardCommand = ({ lab }: Run, ports: readonly string[] = []): string =>
  commandFor(lab, 'forward', '--background', ...ports)

/** Whether the background forward has all ports. */
export const isForwardingAll = async (run: Run): Promise<boolean> =>
  (await isDaemonRunning(daemonId(run))) && readJsonIfIntact<string[]>(portsFile(run))?.length === 0

export const hasIngress = (run: Run): boolean => systemsIn(run).some(({ system }) => system.name === 'ingress')

/** Takes the first free port from 8800 on, so that several labs can be open in a browser. */
export async function listenForBrowsers<S extends Server>(
  create: () => S,
  port = 8800,
): Promise<{ readonly port: number; readonly servers: readonly S[] }> {
  try {
    return { port, servers: await listenOnLoopback(create, port) }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    return listenForBrowsers(create, port + 1)
  }
}
