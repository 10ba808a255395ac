// Commands on a lab whose firewall drops this machine's packets, for a reason that its provider knows.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connectSsh } from '../../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../../engine/connection/testing/endpoint.ts'
import { makeKey } from '../../../engine/connection/testing/keys.ts'
import { findFreePort } from '../../../engine/connection/testing/port.ts'
import { defineStep, type Step } from '../../../engine/play/plays/step.ts'
import { stopChild, waitForOutput } from '../../../engine/process/testing/children.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { backup } from '../backup/backup.ts'
import { doctor } from './doctor.ts'

suiteNeeds('linux', 'ssh-keygen')

const folder = useEmptyFolder()
const lockout = { cause: 'it admits 198.51.100.1, not 198.51.100.2', next: 'Run up.' }

/** Linux drops the packets of new connections while a server's queue is full. */
async function openDroppingPort(): Promise<number> {
  const port = await findFreePort()
  const listen = `net.createServer().listen({ host: '127.0.0.1', port: ${port}, backlog: 1 }, () => {
    fs.writeSync(1, 'listening')
    process.kill(process.pid, 'SIGSTOP')
  })`
  const server = spawn(process.execPath, ['-e', listen])
  onTestFinished(() => stopChild(server))
  await waitForOutput(server, /listening/)
  for (let queued = 0; queued < 2; queued++) {
    const socket = connect(port, '127.0.0.1').on('error', () => undefined)
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
  }
  return port
}

async function runLockedOut(playbook: string, step: Step) {
  const login = `address: 127.0.0.1, port: ${await openDroppingPort()}, key: ${makeKey(folder, 'key').file}, agent: false`
  const inventory = join(folder, 'lab.yaml')
  writeFileSync(
    inventory,
    `lab: moved\nprovider: static\nhosts:\n  cp: { groups: [control-plane, storage], ${login} }\n`,
  )
  const explain = defineStep({
    title: 'Stand in for the provider',
    async perform({ hosts: { found } }) {
      for (const host of found.values())
        if (host.is === 'running') Object.assign(host.endpoint, { findLockout: async () => lockout })
    },
  })
  const env = { XDG_STATE_HOME: join(folder, 'state'), XDG_CACHE_HOME: join(folder, 'cache'), HOME: folder }
  return runInProcess(playbook, ['--inventory', inventory], env, () => [explain, step])
}

test('a connection fails with the reason, and is not tried again', async () => {
  const endpoint = sshEndpoint({ port: await openDroppingPort(), identityFiles: [makeKey(folder, 'key').file] })
  const onRetry = vi.fn()
  await expect(connectSsh('cp', { ...endpoint, findLockout: async () => lockout }, { onRetry })).rejects.toMatchObject({
    exit: 69,
    failure: { code: 'unreachable', ...lockout },
  })
  expect(onRetry).not.toHaveBeenCalled()
})

test('doctor gives the reason, and does not say that it would stop up', async () => {
  const { exit, stdout } = await runLockedOut('doctor', doctor([]))
  expect(stdout).toMatch(/not checked: it admits 198.51.100.1, not 198.51.100.2.\s+Run up.\s+Nothing would block `up`/)
  expect(exit).toBe(0)
})

test('backup gives the reason instead of blaming etcd', async () => {
  const { exit, stdout, stderr } = await runLockedOut('backup', backup({ volumes: true }))
  expect(stdout + stderr).toContain(lockout.cause)
  expect(stdout + stderr).not.toContain('quorum')
  expect(exit).toBe(69)
})
