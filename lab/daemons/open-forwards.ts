/** What each running `forward` of a lab has opened, so that other commands print those addresses. */
import { addAbortListener } from 'node:events'
import { existsSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { Run } from '../../engine/play/run/run.ts'
import { sharedTarget } from '../../engine/play/steps/hosts.ts'
import { isAlive, ownIdentity, type ProcessIdentity } from '../../engine/process/identity.ts'
import { readJsonIfIntact, writeFileAtomically } from '../../engine/state/atomic.ts'
import { foldersIn } from '../../engine/state/layout.ts'
import { domainOf } from '../../roles/load-balancer/ingress-vars.ts'
import type { WebAccess } from '../inventory/web-names.ts'
import {
  type Forward,
  findBackgroundForward,
  hasIngress,
  isForwardingAll,
  type Listening,
  listenForBrowsers,
} from './background-forward.ts'

interface OpenForward extends Listening {
  /** It was started without port arguments. */
  readonly isAll?: boolean
}

type OpenRecord = OpenForward & { readonly process: ProcessIdentity }

const folderOf = ({ stateFolder }: Run): string => join(stateFolder, 'open-ports')

/** Returns the function that records this process's ports. The record is removed when the run is interrupted. */
export async function startRecord(run: Run): Promise<(open: OpenForward) => void> {
  const identity = await ownIdentity()
  const file = join(folderOf(run), `${identity.pid}.json`)
  addAbortListener(run.signal, () => rmSync(file, { force: true }))
  return open => {
    // A forward outlives `down`, and must not bring the state folder back.
    if (existsSync(run.stateFolder) && !run.signal.aborted)
      writeFileAtomically(file, JSON.stringify({ ...open, process: identity } satisfies OpenRecord))
  }
}

/** The one in the background comes first, because it stays. */
async function listOpenForwards(run: Run): Promise<readonly OpenForward[]> {
  const records = foldersIn(folderOf(run))
    .filter(name => name.endsWith('.json'))
    .flatMap(name => readJsonIfIntact<OpenRecord>(join(folderOf(run), name)) ?? [])
  const alive = await Promise.all(records.map(async record => ((await isAlive(record.process)) ? record : [])))
  return [(await findBackgroundForward(run)) ?? [], ...alive].flat()
}

/** The local port that is open for the wanted forward. It is `usual` if that is, or if none is. */
export async function findLocalPort(run: Run, usual: number, isWanted: (forward: Forward) => boolean): Promise<number> {
  const open = (await listOpenForwards(run)).flatMap(({ forwards }) => forwards).filter(isWanted)
  return (open.find(({ localPort }) => localPort === usual) ?? open[0])?.localPort ?? usual
}

/** Whether a printed address needs no further step. A forward that began before the lab had an ingress lacks it. */
export const areAllPortsOpen = async (run: Run): Promise<boolean> =>
  (await isForwardingAll(run)) ||
  (await listOpenForwards(run)).some(({ isAll, web }) => isAll && (web || !hasIngress(run)))

/** Two searches at once would each find the other's port taken. */
const freePorts = new WeakMap<Run, Promise<number>>()

async function findFreeWebPort(): Promise<number> {
  const { port, servers } = await listenForBrowsers(() => createServer())
  for (const server of servers) server.close()
  return port
}

/** Where `forward` serves the ingress, or would if it were started now. */
export async function findWebAccess(run: Run): Promise<WebAccess | undefined> {
  if (!hasIngress(run)) return undefined
  const open = (await listOpenForwards(run)).find(({ web }) => web)
  if (open) return open.web
  const port = freePorts.get(run) ?? findFreeWebPort()
  freePorts.set(run, port)
  return { domain: domainOf(run.view(sharedTarget)), port: await port }
}
