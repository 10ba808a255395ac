// A lab is identified by name, provider and place (docs/adr/0023-lab-identity.md).
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { AndamioError, exitCode } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { requireConsent } from '../../engine/play/consent/consent.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { Provider } from '../../engine/provider/provider.ts'
import type { Emit } from '../../engine/report/events.ts'
import { quote } from '../../engine/shell/quote.ts'
import { refuseUnreadable, stateFolder } from '../../engine/state/folders.ts'
import { refuseLaterFormat } from '../../engine/state/format.ts'
import { identityFileName, labLayout } from '../../engine/state/layout.ts'
import { displayPath } from '../../engine/state/text-file.ts'
import { moveToOwnFolder, separateLabs } from '../migrations/01-shared-folder.ts'
import { pathOf } from './project.ts'
import {
  describeLab,
  findFreeKey,
  listKeys,
  listLabs,
  listLabsNamed,
  readLabRecord,
  readLabs,
  type StoredLab,
  writeLabRecord,
} from './record.ts'

export interface Identity extends StoredLab {
  /** The lab has no state folder yet. */
  readonly isNew?: true
}

interface Search {
  readonly lab: LabHosts
  readonly emit: Emit
  /**
   * If the provider cannot report the place (AWS account, Docker daemon), `exact` fails, and `tolerant`, for read-only
   * runs, matches by provider and region. `offline` always matches that way.
   */
  readonly mode: 'exact' | 'tolerant' | 'offline'
  providerAt(stateFolder: string): Promise<Provider>
  dockerAt(stateFolder: string): Promise<Provider>
}

/** Finds the state folder of the inventory's lab, or an unused folder. Separates labs that share a folder. */
export async function identifyLab(search: Search): Promise<Identity> {
  const { lab, emit, mode } = search
  const { name, provider } = lab
  const region = lab.settings.region as string | undefined
  await refuseUnreadable(stateFolder(name))
  for (const key of listKeys()) if (key.split('.')[0] === name) refuseLaterFormat(stateFolder(key))
  await separateLabs(lab, emit, mode === 'exact' ? search.dockerAt : undefined)
  const sameNameLabs = listLabsNamed(name)
  const candidates = sameNameLabs.filter(one => one.provider === provider && (one.region ?? region) === region)
  let found = candidates[0]
  try {
    if (mode !== 'offline') found = await findByPlace(candidates, sameNameLabs, search)
  } catch (error) {
    if (mode === 'exact' || !(error instanceof AndamioError)) throw error
  }
  if (found === undefined) return { name, provider, region, key: findFreeKey(name, provider), isNew: true }
  refuseSudo(stateFolder(found.key))
  if (!candidates.includes(found)) return moveToOwnFolder({ name, provider, region, key: found.key }, emit)
  const record = join(stateFolder(found.key), identityFileName)
  if (existsSync(record) && !readLabRecord(stateFolder(found.key)))
    emit({ type: 'notice', level: 'warning', text: `${record} is damaged. The next up writes it again.` })
  return { ...found, region }
}

/** With `sudo -E`, root finds a user's local lab, and would leave files there that its owner cannot read. */
function refuseSudo(folder: string): void {
  if (!isRoot() || !existsSync(labLayout(folder).uplink)) return
  throw new AndamioError({
    code: 'local-hosts-impossible',
    message: "This is an ordinary user's lab",
    place: folder,
    next: 'Run the same command without sudo.',
  })
}

/** Also looks for the lab's hosts: old folders record no place, and a Docker daemon can have several addresses. */
async function findByPlace(
  candidates: readonly StoredLab[],
  sameNameLabs: readonly StoredLab[],
  { providerAt }: Search,
): Promise<StoredLab | undefined> {
  for (const lab of candidates) {
    const provider = await providerAt(stateFolder(lab.key))
    if (!provider.hasResources || lab.place === (await provider.place?.())) return lab
  }
  for (const lab of new Set([...candidates, ...sameNameLabs])) {
    if (await (await providerAt(stateFolder(lab.key))).hasResources?.()) return lab
  }
  return undefined
}

/** Records which lab owns the folder, before anything else is written there. The caller holds the lab's lock. */
export async function claimFolder(identity: Identity, provider: Provider): Promise<void> {
  const folder = stateFolder(identity.key)
  const [owner] = readLabs(identity.key)
  // Without a place, the next run looks for the hosts. A provider error is reported later, when it matters.
  const place = (await provider.place?.().catch(() => undefined)) ?? identity.place
  if (owner && (owner.provider !== identity.provider || ![identity.place, place].includes(owner.place))) {
    const message = `Another run has just created the lab ${describeLab(owner)} in this folder`
    throw new AndamioError(
      { code: 'lab-locked', message, place: folder, next: 'Run the command again.' },
      exitCode.locked,
    )
  }
  writeLabRecord(folder, { ...identity, place })
}

/** Warns if the user may have meant an existing lab in place of a new one, and says how to select it. */
export function wrongLabWarnings(identity: Identity, lab: LabHosts): readonly string[] {
  if (!identity.isNew) return []
  const path = pathOf(lab)
  const show = (file: string): string => displayPath(file, process.cwd())
  const isSimilar = (other: StoredLab): boolean =>
    other.name === lab.name && (other.provider === lab.provider || lab.asked?.inventory === undefined)
  return listLabs()
    .filter(other => other.inventory === path || isSimilar(other))
    .map(other => {
      const stays = `This command is not for your existing lab ${describeLab(other)}, which stays as it is.`
      if (other.inventory !== undefined && other.inventory !== path)
        return `${stays} If you meant that one, give --inventory ${quote(show(other.inventory))}`
      const settings = { ec2: 'name, provider, region and AWS account', docker: 'name, provider and Docker context' }
      const identifyingSettings = Reflect.get(settings, other.provider) ?? 'name and provider'
      return `${stays} To reach it, use the ${identifyingSettings} that built it. See: ${commandFor({}, 'list')}`
    })
}

/** Throws `not-confirmed` unless the user wants to go on. */
export async function confirmLab(
  identity: Identity,
  lab: LabHosts,
  warnings: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const text = warnings.join('\n')
  const prompt = `Continue with the lab ${describeLab(identity)} as ${lab.file} describes it?`
  await requireConsent(
    { options: {}, signal },
    { about: 'harmless', text, prompt },
    { message: 'Nothing was changed', next: text },
  )
}
