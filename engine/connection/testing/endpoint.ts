import type { SshEndpoint } from '../connection.ts'

/** root on this machine, without any key; tests set what they need. */
export const sshEndpoint = (overrides: Partial<SshEndpoint> = {}): SshEndpoint => ({
  address: '127.0.0.1',
  port: 22,
  user: 'root',
  identityFiles: [],
  agent: false,
  knownHostsFile: '/none',
  jump: [],
  ...overrides,
})
