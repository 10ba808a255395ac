import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stopChild } from '../../process/testing/children.ts'

export interface SshAgent {
  readonly socket: string
  /** Adds private keys, in this order. */
  add(...files: readonly string[]): void
  close(): Promise<void>
}

/** Starts a real ssh-agent. With `askpass`, that program must approve each use of a key. */
export async function startAgent(socket: string, askpass?: string): Promise<SshAgent> {
  const env = { ...process.env, SSH_ASKPASS: askpass, SSH_ASKPASS_REQUIRE: askpass && 'force' }
  const agent = spawn('ssh-agent', ['-D', '-a', socket], { env, stdio: ['ignore', 'pipe', 'ignore'] })
  await once(agent.stdout, 'data')
  return {
    socket,
    add: (...files) => {
      for (const file of files)
        execFileSync('ssh-add', [askpass ? '-qc' : '-q', file], { env: { ...process.env, SSH_AUTH_SOCK: socket } })
    },
    close: async () => {
      await stopChild(agent, 'SIGTERM')
    },
  }
}
