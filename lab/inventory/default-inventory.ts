import { existsSync, lstatSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { commandFor, defaultInventory } from '../../engine/inventory/command-for.ts'
import { findMisnamed, misnamedError } from '../../engine/inventory/near-names.ts'
import type { Options } from '../../engine/play/arguments/options.ts'
import type { Read } from '../../engine/play/arguments/read-arguments.mjs'
import { decide, requireConsent } from '../../engine/play/consent/consent.ts'
import type { RunTraits } from '../../engine/play/context.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { Output } from '../../engine/report/failures.ts'
import { quote } from '../../engine/shell/quote.ts'
import { writeFileAtomically } from '../../engine/state/atomic.ts'
import { labsFolder, stateFolder } from '../../engine/state/folders.ts'
import { foldersIn, labLayout } from '../../engine/state/layout.ts'
import { submissionFolder } from '../../kube/manifest/read/submission.ts'
import { findNetworkObjects } from '../../providers/local/discovery.ts'
import { unsupportedMachine, whyUnsupported } from '../../providers/local/preflight.ts'
import { findProgram } from '../../providers/shared/call-tool.ts'
import { describeConflict, envCommand, isSameInventory } from './selected-inventory.ts'

export interface Machine {
  readonly platform: string
  /** Undefined if local hosts can run here. */
  readonly whyNotLocal: string | undefined
  /** A non-root user gets Docker hosts if Docker works, and local hosts otherwise. */
  readonly isRoot: boolean
  /** Whether this user has the local lab, or root runs it. */
  hasLocalLab(): Promise<boolean>
  /** Bytes of memory that Docker has. Throws an `AndamioError` if it cannot run hosts. */
  dockerMemory(): Promise<number>
}

/** What `init` writes; the default inventory in its folder and below it. */
export const projectInventory = 'andamio.yaml'

/** The lab name in local.yaml. The Docker labs are named after their inventory files. */
const localLab = 'lab'
const dockerInventories = ['docker', 'small']
/** Below this, the lab of docker.yaml has too little memory for its builds. */
const recommendedMemory = 5 * 2 ** 30

/** Marks the lab that a plain `up` chose, so that a plain `down` removes no other. Deleted with the state folder. */
const markerOf = (lab: string): string => join(stateFolder(lab), 'default')

const findMarkedInventory = (): string | undefined => dockerInventories.find(name => existsSync(markerOf(name)))

const markAsDefault = (inventory: string): void => writeFileAtomically(markerOf(inventory), '')

export interface Purpose extends RunTraits {
  readonly choosesAsUp?: boolean
  readonly changesLab?: boolean
}

/** Fills in the inventory if neither the command line nor a plan names one. Warns on native Windows. */
export async function applyDefaultInventory(
  options: Options,
  read: Read,
  stderr: Output,
  purpose: Purpose = {},
): Promise<Options> {
  if (process.platform === 'win32') stderr.write(`${windowsAdvice}\n`)
  if (options.plan !== undefined) return { ...options, isNamedInventory: true }
  const isNamed = 'values' in read && read.values.inventory !== undefined
  const chosen = isNamed ? options : await fillInInventory(options, stderr, purpose)
  return { ...chosen, isNamedInventory: isNamed, isImpliedInventory: chosen.isDefaultInventory || isImplied(chosen) }
}

async function fillInInventory(options: Options, stderr: Output, purpose: Purpose): Promise<Options> {
  const { ANDAMIO_INVENTORY: selected, ANDAMIO_ENV_DEFAULT: chosenByEnv } = process.env
  if (selected) {
    await confirmSelected(selected, stderr, purpose)
    const isMachineDefault = selected === chosenByEnv
    // A plain `env` and `up` leave the same default as a plain `up` does.
    const marks = isMachineDefault && purpose.buildsLab && !options.check && dockerInventories.includes(selected)
    if (marks && listLabsWithHosts().length === 0) markAsDefault(selected)
    return { ...options, inventory: selected, isFromVariable: true, isMachineDefault }
  }
  assertNoMisnamedInventory()
  const project = findProjectInventory()
  if (project) {
    const why = whyIgnored(project)
    if (!why) return { ...options, inventory: project }
    reportIgnored(project, why, stderr, purpose)
  }
  const { check, yes } = options
  const inventory = await chooseInventory({ ...purpose, check, yes }, text => stderr.write(text))
  return { ...options, inventory, isDefaultInventory: inventory === defaultInventory, isMachineDefault: true }
}

/** The user likely means that project, so a command must not change the default lab in its place. */
function reportIgnored(project: string, why: string, stderr: Output, { changesLab }: Purpose): void {
  const cause = `${project} is not used, because ${why}`
  const next = `Choose the lab with --inventory ${quote(project)}, or with another --inventory.`
  if (changesLab) throw usageError({ code: 'not-confirmed', message: 'Nothing was changed', cause, next })
  stderr.write(`${cause}. ${next}\n`)
}

/** In a project's folder, `down --yes` is likely meant for that project, whatever the terminal selected hours ago. */
async function confirmSelected(selected: string, stderr: Output, { changesLab }: Purpose): Promise<void> {
  const project = findProjectInventory()
  const conflict = project && (await describeConflict(selected, project))
  if (!project || !conflict) return
  const change = `For the project's lab: ${envCommand({ asked: { inventory: project } })}`
  if (!changesLab) return void stderr.write(`${conflict}. ${change}\n`)
  const next = `For the selected lab, add --inventory ${quote(selected)}\n${change}`
  await requireConsent(
    { options: {} },
    { about: 'which-lab', text: `${conflict}.`, prompt: 'Continue with the selected lab?' },
    { message: 'Nothing was changed', cause: conflict, next },
  )
}

/** Asks neither the user nor Docker, and is false in doubt. */
function isImplied({ inventory, isFromVariable, isMachineDefault }: Options): boolean {
  const is = (other: string): boolean => isSameInventory(inventory, other)
  const { ANDAMIO_INVENTORY: selected } = process.env
  if (selected && !is(selected)) return false
  const project = findProjectInventory()
  if (project) return is(project) && !whyIgnored(project)
  // A user who has typed the option keeps it, because the default may change.
  if (!isFromVariable && !isMachineDefault) return false
  if (isRoot() && whyUnsupported() === undefined) return is(defaultInventory)
  const marked = findMarkedInventory()
  if (marked) return is(marked)
  const isFirstLab = isMachineDefault === true && listLabsWithHosts().length === 0
  return is(defaultInventory) && (isFirstLab || existsSync(labLayout(stateFolder(localLab)).uplink))
}

/** Finds the nearest andamio.yaml in the working folder or above it. */
function findProjectInventory(folder: string = process.cwd()): string | undefined {
  const path = join(folder, projectInventory)
  if (existsSync(path)) return relative(process.cwd(), path)
  return dirname(folder) === folder ? undefined : findProjectInventory(dirname(folder))
}

/** The user means that file, and not the lab of a folder above it, or the default lab. */
function assertNoMisnamedInventory(folder: string = process.cwd()): void {
  if (existsSync(join(folder, projectInventory))) return
  const misnamed = findMisnamed(folder, [projectInventory])
  // Another user's file in /tmp must not stop every command below it.
  if (misnamed && (folder === process.cwd() || !whyIgnored(misnamed.path))) throw misnamedError(misnamed)
  if (dirname(folder) !== folder) assertNoMisnamedInventory(dirname(folder))
}

/** An inventory runs code. Like Git, trusts a parent folder only if it belongs to the user, or to the user of sudo. */
function whyIgnored(project: string): string | undefined {
  if (project === projectInventory) return undefined
  if (submissionFolder()) return 'a submission is being graded'
  const users = [process.getuid?.() ?? 0, ...(isRoot() ? [Number(process.env.SUDO_UID)] : [])]
  const isOwn = [lstatSync(project), statSync(dirname(project))].every(({ uid }) => users.includes(uid))
  return isOwn ? undefined : 'another user owns it or its folder'
}

/**
 * Chooses the inventory if none is given. Unless root can run local hosts or a lab exists, `up` uses Docker, and
 * later commands use that lab. If neither works, `up` throws `local-hosts-impossible` with the choices for this machine.
 */
export async function chooseInventory(
  { buildsLab, checksAll, choosesAsUp, check, yes }: Purpose & Pick<Options, 'check'> & Partial<Pick<Options, 'yes'>>,
  announce: (text: string) => void,
  machine: Machine = thisMachine(),
): Promise<string> {
  const { whyNotLocal } = machine
  if (whyNotLocal === undefined && machine.isRoot) return defaultInventory
  const chosen = findMarkedInventory()
  if (chosen) return chosen
  if (!(buildsLab || checksAll || choosesAsUp) || (await machine.hasLocalLab())) return defaultInventory
  const creates = buildsLab && !check
  const found = await findDockerInventory(machine)
  if ('obstacle' in found) {
    if (!creates) {
      if (isInstalled(found.docker))
        announce(
          whyNotLocal === undefined
            ? `${localHostsText} ${describeUnusableDocker(found.docker)}`
            : `${describeUnusableDocker(found.docker)}${found.docker.next ? `${found.docker.next}\n` : ''}`,
        )
      return defaultInventory
    }
    if (whyNotLocal !== undefined)
      throw new AndamioError({ ...unsupportedMachine(whyNotLocal), next: await listChoices(found.obstacle, machine) })
    if (listLabsWithHosts().length > 0)
      throw new AndamioError({
        ...unsupportedMachine('no inventory was named'),
        message: 'Without --inventory, up does not build a second lab',
        next: `${found.obstacle}\nFor a new lab of local hosts: ${commandFor({ asked: { inventory: defaultInventory } }, 'up')}`,
      })
    if (isInstalled(found.docker)) await confirmLocalHosts(found.docker, announce, yes)
    else announce(`${localHostsText} Docker is not installed.\n`)
    announce('If you made a lab with sudo, it still needs sudo.\n')
    return defaultInventory
  }
  const { inventory } = found
  const why = whyNotLocal ? 'Local hosts cannot run here' : 'Docker works and you are not root'
  announce(`${why}, so this lab uses Docker: --inventory ${inventory}\n`)
  if (creates) markAsDefault(inventory)
  return inventory
}

/** Chooses the provider of a new inventory by the same rules. Docker is the only choice where local hosts cannot run. */
export async function chooseProvider(
  announce: (text: string) => void,
  machine: Machine = thisMachine(),
): Promise<'local' | 'docker'> {
  if (machine.whyNotLocal !== undefined) return 'docker'
  if (machine.isRoot) return 'local'
  const found = await tryDocker(machine)
  if ('inventory' in found) return 'docker'
  if (isInstalled(found.docker)) await confirmLocalHosts(found.docker, announce)
  return 'local'
}

const isInstalled = (docker: Failure | undefined): docker is Failure =>
  docker !== undefined && docker.code !== 'tool-missing'

const localHostsText = 'This lab has local hosts, which need no Docker.'

const describeUnusableDocker = ({ message, cause }: Failure): string =>
  `Docker is installed, but cannot be used: ${cause ?? message}\n`

/** A stopped daemon takes seconds to fix, and a lab keeps its provider. So a user at a terminal decides. */
async function confirmLocalHosts(docker: Failure, announce: (text: string) => void, yes = false): Promise<void> {
  const options = { yes }
  if (decide(options, 'harmless') !== 'ask') return announce(`${localHostsText} ${describeUnusableDocker(docker)}`)
  announce(describeUnusableDocker(docker))
  await requireConsent(
    { options },
    { about: 'harmless', prompt: 'Use local hosts, which need no Docker? Their first start can take much longer.' },
    { message: 'No inventory was chosen', next: `${docker.next ?? 'Fix Docker.'}\nThen run the same command again.` },
  )
}

const listLabsWithHosts = (): readonly string[] =>
  foldersIn(labsFolder()).filter(lab => existsSync(join(stateFolder(lab), 'hosts')))

type DockerChoice = { readonly inventory: string } | { readonly obstacle: string; readonly docker?: Failure }

async function findDockerInventory(machine: Machine): Promise<DockerChoice> {
  if (machine.platform === 'win32') return { obstacle: windowsAdvice }
  const labs = listLabsWithHosts()
  if (labs.length > 0) return { obstacle: `You have a lab already (${labs.join(', ')}): give its --inventory.` }
  return tryDocker(machine)
}

async function tryDocker(machine: Machine): Promise<DockerChoice> {
  try {
    return { inventory: (await machine.dockerMemory()) < recommendedMemory ? 'small' : 'docker' }
  } catch (error) {
    if (!(error instanceof AndamioError)) throw error
    const { message, cause, next = '' } = error.failure
    return { obstacle: `Docker cannot be used either: ${cause ?? message}\n${next}`, docker: error.failure }
  }
}

const windowsAdvice = 'Native Windows is not supported. Run andamio in WSL2: `wsl --install`, then install Node there.'

async function listChoices(obstacle: string, { platform }: Machine): Promise<string> {
  if (platform === 'win32') return obstacle
  const installed = async (program: string) => ((await findProgram(program, [])) ? 'installed' : 'not installed')
  const choices = {
    docker: 'containers',
    multipass: `virtual machines; ${await installed('multipass')}`,
    vagrant: `virtual machines; ${await installed('vagrant')}`,
    ec2: 'AWS; costs money',
    academy: 'AWS Academy',
    static: 'existing hosts; copy and edit that file first',
  }
  const lines = Object.entries(choices).map(
    ([inventory, hosts]) => `${commandFor({ asked: { inventory } }, 'up')} (${hosts})`,
  )
  return [obstacle, 'The choices for a new lab:', ...lines].join('\n')
}

const thisMachine = (): Machine => ({
  platform: process.platform,
  whyNotLocal: whyUnsupported(),
  isRoot: isRoot(),
  hasLocalLab: async () =>
    existsSync(labLayout(stateFolder(localLab)).uplink) || (await findNetworkObjects(localLab)).namespace,
  dockerMemory: async () => (await (await import('../../providers/docker/provider.ts')).requireUsableEngine()).memory,
})
