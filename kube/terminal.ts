// The variables and files through which `andamio env` gives a terminal its lab
// (docs/adr/0037-kubectl-keeps-its-settings.md). The shell's side is in playbooks/terminal/.
import { lstatSync, readlinkSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'

/** What the variables of a lab's terminals point to. It has no secrets, and exists before and after the lab. */
export interface TerminalLayout {
  readonly folder: string
  /** A symbolic link to the lab's state folder. */
  readonly link: string
  /** Two lines: the path of kubectl, and the API's host. Either may be empty. */
  readonly program: string
  /** The last kubeconfig. It makes clients fail while there is no cluster; without any, they would try localhost:8080. */
  readonly fallback: string
  /** The value of `KUBECONFIG`. */
  readonly kubeconfig: string
}

export function terminalLayout(folder: string): TerminalLayout {
  const [link, fallback] = [join(folder, 'lab'), join(folder, 'fallback')]
  const kubeconfig = [join(link, 'kubectl/config'), join(link, 'kubectl/credentials'), fallback].join(delimiter)
  return { folder, link, program: join(folder, 'program'), fallback, kubeconfig }
}

/** Also if that state folder does not exist. */
export const isLinkedTo = ({ link }: TerminalLayout, stateFolder: string): boolean =>
  lstatSync(link, { throwIfNoEntry: false })?.isSymbolicLink() === true && readlinkSync(link) === resolve(stateFolder)

/** Whether a plain `kubectl` in this terminal means the lab of that state folder. */
export function isTerminalLab(stateFolder: string): boolean {
  const { ANDAMIO_ENV, KUBECONFIG } = process.env
  if (!ANDAMIO_ENV) return false
  const terminal = terminalLayout(ANDAMIO_ENV)
  return KUBECONFIG === terminal.kubeconfig && isLinkedTo(terminal, stateFolder)
}

const without = (list: string | undefined, isOurs: (entry: string) => boolean): string =>
  (list ?? '')
    .split(delimiter)
    .filter(entry => !isOurs(entry))
    .join(delimiter)

/** `PATH` without the programs of `env`. */
export const ownPath = (): string => without(process.env.PATH, folder => folder.endsWith('/playbooks/terminal/bin'))

/** `KUBECONFIG` as it would be without `env`. */
export function ownKubeconfig(): string | undefined {
  const { ANDAMIO_ENV, ANDAMIO_ENV_OWN_KUBECONFIG, KUBECONFIG } = process.env
  if (!ANDAMIO_ENV) return KUBECONFIG
  return without(KUBECONFIG, file => file.startsWith(`${ANDAMIO_ENV}/`)) || ANDAMIO_ENV_OWN_KUBECONFIG
}

/** Undoes `env` for this process and its children, which work on labs of their own. */
export function leaveTerminalLab(): void {
  const { env } = process
  if (env.ANDAMIO_ENV) {
    Object.assign(env, { PATH: ownPath(), KUBECONFIG: ownKubeconfig() ?? '' })
    if (!env.KUBECONFIG) delete env.KUBECONFIG
  }
  for (const name of Object.keys(env)) if (/^ANDAMIO_(INVENTORY$|ENV)/.test(name)) delete env[name]
}
