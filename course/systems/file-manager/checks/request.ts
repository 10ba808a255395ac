import { labKey } from '../../../../engine/inventory/lab.ts'
import type { Run } from '../../../../engine/play/run/run.ts'
import { type Access, findAccess } from '../../../../images/file-manager/client/access.ts'
import { Problem } from '../../../../images/file-manager/client/problem.ts'
import { brokerPort, serverPort, times } from '../../../../images/file-manager/protocol/limits.ts'
import { connect } from '../../../../images/file-manager/protocol/session.ts'

/** What every client does first: asks the broker for a server, and logs in there. Throws if either fails. */
export async function request(run: Pick<Run, 'lab' | 'ports'>, node: string): Promise<void> {
  const access = readAccess(run)
  if (access?.token === undefined) return
  const { authority, token } = access
  async function logIn(port: number, isBroker: boolean): Promise<void> {
    const address = await run.ports.expose(node, port)
    const session = await connect({ ...address, authority, hello: { role: 'client', host: address.host, token } })
    try {
      if (isBroker) await session.request({ type: 'locate' }, { signal: AbortSignal.timeout(times.firstFrame) })
    } finally {
      await session.close()
    }
  }
  await Promise.all([logIn(brokerPort, true), logIn(serverPort, false)])
}

/** Undefined on a machine where `up` has not written the client's credentials. */
function readAccess({ lab }: Pick<Run, 'lab'>): Access | undefined {
  try {
    return findAccess('', { lab: labKey(lab) }, process.env, () => undefined)
  } catch (error) {
    if (error instanceof Problem) return undefined
    throw error
  }
}
