/**
 * Ends a host cleanly when its user logs out or this machine shuts down. systemd would send SIGTERM to all processes of
 * the terminal, which is a power cut for a hypervisor. So each host gets a scope of its own, which is stopped with a
 * signal that only its supervisor heeds.
 */
import { fileURLToPath } from 'node:url'
import { isRoot } from '../../engine/process/identity.ts'
import { notYet, pollUntil } from '../../engine/process/poll.ts'
import { runProgram } from '../../engine/process/run.ts'
import { foldersIn, type LabLayout, labLayout } from '../../engine/state/layout.ts'
import { readRecord } from '../../engine/state/subnet.ts'
import { labEndpoint } from '../shared/keys.ts'
import { isHostRunning, type Machine, type Supervision } from './host-process.ts'
import { loginUser } from './seed.ts'

/** Pods get 30 s to end, and the storage host waits for the nodes. */
const waitSeconds = 60

/** `isLast` is for the storage host: nodes unmount its volumes as they shut down. */
export async function planSupervision(machine: Machine, stateFolder: string, isLast = false): Promise<Supervision> {
  const program = fileURLToPath(new URL('./shut-down.mjs', import.meta.url))
  return {
    scope: await findScopeCommand(machine),
    shutDown: [process.execPath, program, stateFolder, machine.host, ...(isLast ? ['last'] : [])],
  }
}

/** Empty where systemd starts no scope for this user, as in a container. */
async function findScopeCommand({ lab, host }: Machine): Promise<readonly string[]> {
  // A process ignores SIGURG unless it asks for it.
  const properties = ['KillSignal=SIGURG', 'SendSIGHUP=no', `TimeoutStopSec=${2 * waitSeconds}`, 'TasksMax=infinity']
  const args = [
    ...[isRoot() ? '--system' : '--user', '--scope', '--quiet', '--collect', '--no-ask-password'],
    `--description=andamio: host ${host} of the lab ${lab}`,
    ...properties.map(property => `--property=${property}`),
  ]
  const { code } = await runProgram('systemd-run', [...args, 'true'], { timeoutSeconds: 10 })
  return code === 0 ? ['systemd-run', ...args] : []
}

/** Runs in the lab's namespaces, where a host answers at its own address: the uplink may have ended already. */
export async function shutDownHost(stateFolder: string, host: string, isLast: boolean): Promise<void> {
  const lab = labLayout(stateFolder)
  const address = readRecord(lab.network)?.addresses[host]
  if (!address) throw new Error(`${lab.network} has no address for ${host}`)
  const { connectSsh } = await import('../../engine/connection/ssh.ts')
  const endpoint = labEndpoint(host, lab.host(host), address, { user: loginUser, identityFiles: [lab.loginKey] })
  const connection = await connectSsh(host, endpoint, { retrySeconds: 10 })
  // Some distributions give a user's programs only five seconds.
  await connection.exec('sync', { timeoutSeconds: waitSeconds })
  if (isLast)
    await awaitEnd(
      lab,
      foldersIn(lab.hosts).filter(other => other !== host),
    )
  // The connection may end before the response arrives.
  await connection.exec('systemctl --no-block poweroff', { timeoutSeconds: waitSeconds }).catch(() => undefined)
  await connection.close()
}

async function awaitEnd(lab: LabLayout, hosts: readonly string[]): Promise<void> {
  await pollUntil({ limitSeconds: waitSeconds, everySeconds: 0.25 }, async () => {
    const running = await Promise.all(hosts.map(host => isHostRunning(lab.host(host))))
    return running.includes(true) ? notYet() : undefined
  })
}
