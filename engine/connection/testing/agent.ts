import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { stopChild } from '../../process/testing/children.ts'

export interface SshAgent {
  readonly socket: string
  /** Adds private keys, in this order. */
  add(...files: readonly string[]): void
  close(): Promise<void>
}

/** Starts a real ssh-agent. */
export async function startAgent(socket: string): Promise<SshAgent> {
  const agent = spawn('ssh-agent', ['-D', '-a', socket], { stdio: ['ignore', 'pipe', 'ignore'] })
  await once(agent.stdout, 'data')
  return {
    socket,
    add: (...files) => {
      for (const file of files)
        execFileSync('ssh-add', ['-q', file], { env: { ...process.env, SSH_AUTH_SOCK: socket } })
    },
    close: async () => {
      await stopChild(agent, 'SIGTERM')
    },
  }
}
