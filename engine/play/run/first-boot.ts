import type { Connection } from '../../connection/connection.ts'
import { lastLines } from '../../connection/failures.ts'
import { AndamioError } from '../../errors.ts'
import { notYet, pollUntil } from '../../process/poll.ts'
import { factsScript, readFacts } from '../../resource/facts.ts'
import type { HostFacts } from '../../resource/host.ts'
import { queryHost } from '../../resource/host-query.ts'
import type { RunDependencies } from '../context.ts'

interface PollOptions {
  /** Cloud images install packages and reboot for updates during the first boot. */
  readonly limitSeconds: number
  readonly everySeconds: number
}

export interface FirstBoot {
  readonly facts: HostFacts
  /** A `performance.now()` time. Earlier probe results may be outdated, because cloud-init was still running. */
  readonly since: number
}

/**
 * Returns a host's facts once its cloud-init has ended; before that it may still change names, users and packages.
 * Check mode does not wait. If there is nothing to wait for, this takes one round trip.
 *
 * Throws `cloud-init-failed`, or `cloud-init-unfinished` after the limit. Passes on cloud-init's warnings.
 */
export function factsAfterFirstBoot(
  connection: Connection,
  { options, emit, signal }: Pick<RunDependencies, 'options' | 'emit' | 'signal'>,
  { limitSeconds, everySeconds }: PollOptions = { limitSeconds: 900, everySeconds: 3 },
): Promise<FirstBoot> {
  const { host } = connection
  const onWait = (stage: string, seconds: number) =>
    emit({ type: 'wait', host, what: 'cloud-init to end', detail: `it is ${stage}`, limitSeconds, seconds })
  const timeoutError = (stage: string) => unfinished(host, limitSeconds, stage)
  return pollUntil({ limitSeconds, everySeconds, signal, onWait, timeoutError }, async () => {
    const since = performance.now()
    const facts = await gatherFacts(connection)
    const { cloudInit } = facts
    if (cloudInit.is === 'failed') throw failed(host, cloudInit.errors)
    if (cloudInit.is === 'done')
      for (const warning of cloudInit.warnings)
        emit({ type: 'notice', level: 'warning', text: `cloud-init on ${host}: ${warning}` })
    return cloudInit.is === 'running' && !options.check ? notYet(cloudInit.stage) : { facts, since }
  })
}

const failed = (host: string, errors: readonly string[]): AndamioError =>
  new AndamioError({
    code: 'cloud-init-failed',
    message: `The first boot of ${host}, by cloud-init, ended with errors`,
    place: host,
    cause: errors[0] ?? 'cloud-init reported no details',
    ...(errors.length > 1 ? { stderr: errors.slice(0, 15) } : {}),
    next: `Correct the user data and create the host again; or fix the host (its log is /var/log/cloud-init-output.log), create /etc/cloud/cloud-init.disabled there, and run again.`,
  })

const unfinished = (host: string, limitSeconds: number, stage: string): AndamioError =>
  new AndamioError({
    code: 'cloud-init-unfinished',
    message: `cloud-init on ${host} has not ended within ${limitSeconds / 60} minutes`,
    place: host,
    cause: `it is ${stage}`,
    next: 'Look at /var/log/cloud-init-output.log on the host; run again when it has ended.',
  })

/** Reads a host's facts, in one round trip with other pending requests. Throws `no-facts` if they are incomplete. */
async function gatherFacts(connection: Connection): Promise<HostFacts> {
  const [response] = await queryHost(connection, [{ script: factsScript, timeoutSeconds: 20 }])
  if (!response) {
    const { stdout, stderr } = await connection.exec('true', { reads: true, timeoutSeconds: 20 })
    throw noFacts(connection.host, 'the answer was incomplete', `${stdout}${stderr}`)
  }
  try {
    return readFacts(response)
  } catch (error) {
    throw noFacts(connection.host, (error as Error).message, response.stderr)
  }
}

function noFacts(host: string, cause: string, stderr: string): AndamioError {
  const lines = lastLines(stderr)
  return new AndamioError({
    code: 'no-facts',
    message: `${host} did not report its facts`,
    place: host,
    cause,
    ...(lines.length > 0 ? { stderr: lines } : {}),
    next: `Check that the login user may run commands: ssh to it with the command sh -c 'uname -a'.`,
  })
}
