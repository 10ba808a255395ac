import { existsSync } from 'node:fs'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join, relative } from 'node:path'
import { AndamioError, usageError } from '../../engine/errors.ts'
import { commandFor, defaultInventory } from '../../engine/inventory/command-for.ts'
import { decodeTextFile } from '../../engine/inventory/text-file.ts'
import { promptYesNo } from '../../engine/play/confirm.ts'
import { labsFolder, stateFolder } from '../../engine/play/folders.ts'
import type { Options } from '../../engine/play/options.ts'
import type { Read } from '../../engine/play/read-arguments.mjs'
import type { RunTraits } from '../../engine/play/run-parts.ts'
import { RunStopped } from '../../engine/play/stop.ts'
import { isRoot } from '../../engine/process/identity.ts'
import type { Failure } from '../../engine/report/events.ts'
import type { Output } from '../../engine/report/failures.ts'
import { foldersIn, labLayout } from '../../engine/state/layout.ts'
import { findNetworkObjects } from '../../providers/local/discovery.ts'
import { unsupportedMachine, whyUnsupported } from '../../providers/local/preflight.ts'
import { findProgram } from '../../providers/shared/call-tool.ts'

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

/** What `init` writes; the default inventory in its folder. */
export const projectInventory = 'andamio.yaml'

/** The lab name in local.yaml. The Docker labs are named after their inventory files. */
const localLab = 'lab'
const dockerInventories = ['docker', 'small']
/** Below this, the lab of docker.yaml has too little memory for its builds. */
const recommendedMemory = 5 * 2 ** 30

/** Marks the lab that a plain `up` chose, so that a plain `down` removes no other. Deleted with the state folder. */
const markerOf = (lab: string): string => join(stateFolder(lab), 'default')

/** Fills in the inventory if neither the command line nor a plan names one. Warns on native Windows. */
export async function applyDefaultInventory(
  options: Options,
  read: Read,
  stderr: Output,
  traits: RunTraits = {},
): Promise<Options> {
  if (process.platform === 'win32') stderr.write(`${windowsAdvice}\n`)
  if (options.plan !== undefined || ('values' in read && read.values.inventory !== undefined)) return options
  if (await usesProjectInventory(options)) return { ...options, inventory: projectInventory }
  const { check, yes } = options
  const inventory = await chooseInventory({ ...traits, check, yes }, text => stderr.write(text))
  return {
    ...options,
    inventory,
    isDefaultInventory: inventory === defaultInventory,
    ignoredInventory: findProjectInventory(),
  }
}

/** A project inventory without `apps` must opt in, because scripts for earlier releases expect the default lab. */
async function usesProjectInventory({ yes }: Options): Promise<boolean> {
  const text = await readFile(projectInventory).then(decodeTextFile, () => '')
  if (/^(apps|default):/m.test(text)) return true
  // `down --yes` must not choose another lab than it does in a script.
  if (!/^roles:/m.test(text) || yes || !hasTerminal()) return false
  const question =
    `${projectInventory} has roles. With the line \`default: true\` in it, commands use it without asking.\n` +
    'Use it now, in place of the default lab? (yes/no) '
  return ask(question, 'Run again and answer, or give --inventory.')
}

const hasTerminal = (): boolean => Boolean(process.stdin.isTTY && process.stderr.isTTY)

const notChosen = (next: string): Failure => ({ code: 'not-confirmed', message: 'No inventory was chosen', next })

/** Asks a yes/no question before any run has started. `next` is the advice after Ctrl-C. */
const ask = (question: string, next: string): Promise<boolean> =>
  promptYesNo(question, new AbortController().signal).catch(error => {
    if (!(error instanceof RunStopped)) throw error
    process.stderr.write('\n')
    throw new AndamioError(notChosen(next), error.exit)
  })

/** Finds the nearest andamio.yaml in the working folder or above it. */
function findProjectInventory(folder: string = process.cwd()): string | undefined {
  const path = join(folder, projectInventory)
  if (existsSync(path)) return relative(process.cwd(), path)
  return dirname(folder) === folder ? undefined : findProjectInventory(dirname(folder))
}

export const describeIgnoredInventory = (ignored: string, used: string, lab: string): string =>
  `${ignored} is not used, because ${ignored === projectInventory ? 'it has no apps and no `default: true`' : 'it is in another folder'}: ` +
  `this command is for the lab ${lab}. Choose with --inventory ${ignored} or --inventory ${used}`

/**
 * Chooses the inventory if none is given. Unless root can run local hosts or a lab exists, `up` uses Docker, and
 * later commands use that lab. If neither works, `up` throws `local-hosts-impossible` with the choices for this machine.
 */
export async function chooseInventory(
  { buildsLab, checksAll, check, yes }: RunTraits & Pick<Options, 'check'> & Partial<Pick<Options, 'yes'>>,
  announce: (text: string) => void,
  machine: Machine = thisMachine(),
): Promise<string> {
  const { whyNotLocal } = machine
  if (whyNotLocal === undefined && machine.isRoot) return defaultInventory
  const chosen = dockerInventories.find(name => existsSync(markerOf(name)))
  if (chosen) return chosen
  if (!(buildsLab || checksAll) || (await machine.hasLocalLab())) return defaultInventory
  const creates = buildsLab && !check
  const found = await findDockerInventory(machine)
  if ('obstacle' in found) {
    if (!creates) {
      if (isInstalled(found.docker)) announce(describeUnusableDocker(found.docker))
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
    else announce('Docker is not installed. ')
    announce('This lab has local hosts, which need no Docker. If you made a lab with sudo, it still needs sudo.\n')
    return defaultInventory
  }
  const { inventory } = found
  const why = whyNotLocal ? 'Local hosts cannot run here' : 'Docker works and you are not root'
  announce(`${why}, so this lab uses Docker: --inventory ${inventory}\n`)
  if (creates) {
    await mkdir(stateFolder(inventory), { recursive: true, mode: 0o700 })
    await writeFile(markerOf(inventory), '')
  }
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

const describeUnusableDocker = ({ message, cause, next }: Failure): string =>
  `Docker is installed, but cannot be used: ${cause ?? message}\n${next ? `${next}\n` : ''}`

/** A stopped daemon takes seconds to fix, and a lab keeps its provider. So a user at a terminal decides. */
async function confirmLocalHosts(docker: Failure, announce: (text: string) => void, yes = false): Promise<void> {
  announce(describeUnusableDocker(docker))
  if (yes || !hasTerminal()) return
  const next = 'Fix Docker as described above, and run the same command again.'
  if (!(await ask('Use local hosts instead? Their first start can take much longer. (yes/no) ', next)))
    throw usageError(notChosen(next))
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
