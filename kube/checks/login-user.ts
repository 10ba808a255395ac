import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { asUser } from '../../engine/shell/as-user.ts'

/** Debian's default, which lacks the folders named sbin. */
const userPath = '/usr/local/bin:/usr/bin:/bin'

/** Output of a read-only command as the host's login user would type it, without sudo. Undefined if it fails. */
export async function readAsLoginUser(run: Run, host: string, command: string): Promise<string | undefined> {
  const found = run.hosts.found.get(host)
  if (found?.is !== 'running') return undefined
  const { user } = found.endpoint
  const script = user === 'root' ? command : asUser(user, `PATH=${userPath}\n${command}`)
  const answer = await run.reach().readOn(host, script)
  return answer.is === 'present' ? answer.state : undefined
}

/** Ends the result of a check that only root could run. Existing machines get no tools, so that is no failure. */
export function describeRootOnly({ lab, provider }: Run, host: string, program: string): string {
  const advice = provider.hostsStay ? '' : `; to install the tools: ${commandFor(lab, 'up')}`
  return ` (checked as root, because ${program} fails for the login user of ${host}${advice})`
}
