// Keeps the files valid through which terminals reach a lab after `andamio env`. kube/terminal.ts describes them.
import { existsSync } from 'node:fs'
import { chmod, rm, symlink } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { findProxy } from '../../../engine/connection/proxy.ts'
import { writePrivateFile } from '../../../engine/pki/authority.ts'
import { failureOf } from '../../../engine/play/ending/stop.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { loopback } from '../../../engine/play/run/ports.ts'
import type { Run } from '../../../engine/play/run/run.ts'
import { type Answer, absent, present } from '../../../engine/resource/resource.ts'
import { readStored } from '../../../engine/state/atomic.ts'
import { labsFolder } from '../../../engine/state/folders.ts'
import { hashOf } from '../../../engine/state/hash.ts'
import { foldersIn } from '../../../engine/state/layout.ts'
import { type AdminAccess, apiPort, controlPlaneGroup, fetchAdminConf, serverName } from '../../../kube/api/cluster.ts'
import { KubectlSettings, serverAt } from '../../../kube/kubectl-settings.ts'
import { isLinkedTo, type TerminalLayout, terminalLayout } from '../../../kube/terminal.ts'
import { forwardCommand } from '../../daemons/background-forward.ts'
import { areAllPortsOpen } from '../../daemons/open-forwards.ts'
import { readLabRecord } from '../../identity/record.ts'
import { envCommand } from '../../inventory/selected-inventory.ts'
import { findInstalledKubectl } from './installed-kubectl.ts'
import { chooseKubectl, type KubectlChoice } from './kubectl-program.ts'

const terminalsFolder = (): string => resolve(`${labsFolder()}-env`)

/** Named by the lab's identity, because the name of its state folder may pass to another lab. */
export async function locateTerminal({ lab, stateFolder, provider }: Run): Promise<TerminalLayout> {
  const place = readLabRecord(stateFolder)?.place ?? (await provider.place?.())
  const name = [lab.name, lab.provider, ...(place ? [hashOf([place])] : [])].join('.')
  return terminalLayout(join(terminalsFolder(), name))
}

/** Needs no lab, and creates no state folder. */
export async function createTerminal(run: Run, terminal: TerminalLayout): Promise<void> {
  // Clients refuse an unknown context, and a server with a path but no scheme. They print both as they are.
  const reason = `none/the lab ${run.lab.name} is not running; see: andamio status`
  const fallback = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: settingsOf(run).clusters.map(name => ({ name, cluster: { server: reason } })),
    'current-context': 'none; see: andamio status',
  }
  // Without a lab, `kubectl config` and tools such as kind write to this file. They must fail, and what root writes stays.
  if (!existsSync(terminal.fallback)) await writePrivateFile(terminal.fallback, JSON.stringify(fallback))
  await chmod(terminal.fallback, 0o400)
  const [program = ''] = readStored(terminal.program)?.split('\n') ?? []
  if (!existsSync(program)) await writeProgram(terminal, await findInstalledKubectl())
}

/** Does nothing unless `env` has been used for this lab. The lab works without these files, so a failure only warns. */
export const updateTerminals = (): Step =>
  defineStep({
    title: 'Update the access of terminals',
    async perform(run: Run): Promise<void> {
      if (run.options.check || !listTerminals(run).length) return
      try {
        const advice = await connectTerminal(run, await locateTerminal(run))
        if (advice.is === 'present') for (const text of advice.state) run.ending.remind(text)
      } catch (error) {
        run.signal.throwIfAborted()
        run.ending.remind(
          `kubectl may not reach the lab: ${failureOf(error).message}. To try again: ${envCommand(run.lab)}`,
        )
      }
    },
  })

/** Points the terminal at the cluster, or at none. If there is one, returns what else the user must do to reach it. */
export async function connectTerminal(run: Run, terminal: TerminalLayout): Promise<Answer<readonly string[]>> {
  // An earlier lab of this name may have had this state folder.
  for (const other of listTerminals(run))
    if (other.folder !== terminal.folder && isLinkedTo(other, run.stateFolder)) await rm(other.link, { force: true })
  if (!existsSync(terminal.folder)) return absent
  const found = isControlPlaneOff(run) ? absent : await fetchAdminConf(run.reach())
  if (found.is === 'absent') await rm(settingsOf(run).credentialsFile, { force: true })
  if (found.is !== 'present') return found
  return present(await publish(run, terminal, found.state, await chooseKubectl(run, found.state.host)))
}

async function publish(
  run: Run,
  terminal: TerminalLayout,
  { host, conf }: AdminAccess,
  { program, problem }: KubectlChoice,
): Promise<readonly string[]> {
  const isDirect = await run.ports.isDirect(host, conf.port)
  const address = isDirect ? await run.ports.expose(host, conf.port) : { host: loopback, port: apiPort }
  await settingsOf(run).share({ ...conf, ...address, servername: serverName })
  await writeProgram(terminal, program, address.host)
  if (!isLinkedTo(terminal, run.stateFolder)) await link(terminal, resolve(run.stateFolder))

  const advice = problem ? [problem] : []
  if (!isDirect && !(await areAllPortsOpen(run)))
    advice.push(`Only SSH reaches the API, so kubectl and Helm need: ${forwardCommand(run)}`)
  if (await findProxy(new URL(serverAt(address))))
    advice.push(`For Helm and k9s to bypass your proxy: export NO_PROXY=$NO_PROXY,${address.host}`)
  return advice
}

async function link({ link }: TerminalLayout, stateFolder: string): Promise<void> {
  // Before the lab exists, `kubectl config` creates folders in its place, for its locks.
  await rm(link, { force: true, recursive: true })
  await symlink(stateFolder, link).catch((error: NodeJS.ErrnoException) => {
    // Another terminal was faster.
    if (error.code !== 'EEXIST') throw error
  })
}

/** Those of all labs with this name. */
const listTerminals = ({ lab }: Run): readonly TerminalLayout[] =>
  foldersIn(terminalsFolder())
    .filter(name => name.startsWith(`${lab.name}.`))
    .map(name => terminalLayout(join(terminalsFolder(), name)))

const isControlPlaneOff = ({ lab, hosts: { found } }: Run): boolean =>
  (lab.groups.get(controlPlaneGroup) ?? []).every(host => ['absent', 'stopped'].includes(found.get(host)?.is ?? ''))

const settingsOf = ({ lab, stateFolder }: Run): KubectlSettings => new KubectlSettings(lab.name, stateFolder)

const writeProgram = (terminal: TerminalLayout, program = '', host = ''): Promise<void> =>
  writePrivateFile(terminal.program, `${program}\n${host}\n`)
