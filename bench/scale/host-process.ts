/**
 * A process that simulates many hosts: `host-process.ts COUNT`. Its parent sends the recorded responses and receives
 * the hosts' ports. Ends with its parent.
 */
import { findResponse, type RecordedResponse } from './answers.ts'
import { startSshServer } from './ssh-server.ts'

export interface HostsSpec {
  readonly hostKey: string
  readonly userKey: string
  readonly count: number
  readonly answers: readonly RecordedResponse[]
}

process.once('disconnect', () => process.exit())
process.once('message', async (spec: HostsSpec) => {
  const ports: number[] = []
  for (let host = 0; host < spec.count; host++) {
    const { port } = await startSshServer({
      ...spec,
      answer: (_command, stdin) => {
        const found = findResponse(stdin, spec.answers)
        // A missing recording must fail the run with a clear reason.
        if (!found)
          return {
            status: 99,
            stdout: '',
            stderr: `no recorded answer (run npm run bench:scale -- --record) to: ${stdin}`,
          }
        return { status: 0, stdout: found.stdout, stderr: found.stderr }
      },
    })
    ports.push(port)
  }
  process.send?.(ports)
})
