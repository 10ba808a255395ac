// Repeats the last direct connection without loading the lab or logging in to a host, which take far longer than kubectl.
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { get } from 'node:https'
import type { ExitCode } from '../../../engine/errors.ts'
import { writePrivateFile } from '../../../engine/pki/authority.ts'
import type { Options } from '../../../engine/play/arguments/options.ts'
import { readJsonIfIntact } from '../../../engine/state/atomic.ts'
import { labsFolder, stateFolder } from '../../../engine/state/folders.ts'
import { hashOf } from '../../../engine/state/hash.ts'
import { foldersIn } from '../../../engine/state/layout.ts'
import { type ApiAccess, KubectlSettings } from '../../../kube/kubectl-settings.ts'
import { inventoryFile } from '../../inventory/selected-inventory.ts'
import { findInstalledKubectl } from '../../steps/access/installed-kubectl.ts'
import { type Call, callKubectl } from './call.ts'

interface Connection extends Pick<Call, 'api' | 'program'> {
  readonly fingerprint: string
}

/** Changes with the inventory and the installed kubectl, and in a copy of the state folder. Undefined for a pipe. */
async function fingerprintOf(inventory: string, { folder }: KubectlSettings): Promise<string | undefined> {
  if (!statSync(inventory, { throwIfNoEntry: false })?.isFile()) return undefined
  const installed = await findInstalledKubectl()
  const program = installed ? `${installed} ${statSync(installed).ctimeMs}` : ''
  return hashOf([folder, realpathSync(inventory), readFileSync(inventory, 'latin1'), program])
}

/** Only for a lab that its inventory alone identifies. */
export async function rememberConnection(inventory: string, { api, program, settings }: Call): Promise<void> {
  const fingerprint = await fingerprintOf(inventory, settings)
  if (fingerprint) await writePrivateFile(settings.connectionFile, JSON.stringify({ fingerprint, api, program }))
}

type Request = Pick<Options, 'inventory' | 'isDefaultInventory' | 'rest'>

/** Returns kubectl's exit status, or undefined if the playbook must find the cluster. */
export async function tryShortcut({ inventory, rest: args, ...options }: Request): Promise<ExitCode | undefined> {
  const found = await findConnection(inventoryFile(inventory)).catch(() => undefined)
  const asked = { inventory: options.isDefaultInventory ? undefined : inventory }
  return found && callKubectl({ ...found, args, asked })
}

async function findConnection(inventory: string): Promise<Omit<Call, 'args' | 'asked'> | undefined> {
  for (const key of foldersIn(labsFolder())) {
    const settings = new KubectlSettings(key.replace(/\..*/, ''), stateFolder(key))
    const last = existsSync(settings.connectionFile) && readJsonIfIntact<Connection>(settings.connectionFile)
    if (!last || last.fingerprint !== (await fingerprintOf(inventory, settings))) continue
    const { program, api } = last
    if (existsSync(program) && (await isReady(api))) return { program, settings, api }
  }
  return undefined
}

/** False also if the server has another CA by now, or rejects the certificate. */
const isReady = (api: ApiAccess): Promise<boolean> =>
  new Promise(resolve => {
    const options = { ...api, path: '/readyz/etcd', agent: false, signal: AbortSignal.timeout(2000) }
    get(options, response => resolve(response.resume().statusCode === 200)).on('error', () => resolve(false))
  })
