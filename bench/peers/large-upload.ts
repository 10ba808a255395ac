import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { knownHostLine } from '../../engine/connection/known-hosts.ts'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { startSshd } from '../../engine/connection/testing/sshd.ts'
import { upload } from '../../engine/connection/upload.ts'
import { say } from '../../test/support/log.ts'
import { processCpuSeconds, systemCpuSeconds, waitForChildren } from '../cpu-time.ts'
import type { Sample } from '../results.ts'
import { describeSample, rotate } from './rounds.ts'

const run = promisify(execFile)

/** Labels for docs/performance.md. */
export const uploaders = {
  'andamio-upload': {
    label: "andamio's upload",
    settings:
      'from the memory of a running program, as in a playbook, with a new login each time; verifies the checksum and syncs',
  },
  sftp: {
    label: "OpenSSH's `sftp`",
    settings: 'default settings, from a file; verifies no checksum and does not sync',
  },
  'sftp-aes': { label: "OpenSSH's `sftp -c`", settings: 'with the cipher that andamio requests, AES-128-GCM' },
  'sftp-synced': { label: "OpenSSH's `sftp -f -c`", settings: 'with that cipher and a sync at the end' },
}
export type UploaderName = keyof typeof uploaders

/**
 * Uploads one file of this size in MiB to a real sshd on loopback: with our upload, which verifies the checksum and
 * syncs, and with OpenSSH's sftp, which verifies none and syncs only on request. Each run has a new login, and the
 * received file is compared. Measures the CPU time of the client and of sshd's sessions.
 */
export async function largeUpload(rounds: number, mebibytes: number): Promise<Record<UploaderName, Sample[]>> {
  const folder = await mkdtemp(join(tmpdir(), 'andamio-bench-upload-'))
  const [hostKey, user] = [makeKey(folder, 'host'), makeKey(folder, 'user')]
  const sshd = await startSshd(folder, { host: [hostKey], user })
  try {
    const file = (name: string): string => join(folder, name)
    const content = randomBytes(mebibytes * 2 ** 20)
    await writeFile(file('source'), content)
    await run('sync', [file('source')])
    await writeFile(file('known_hosts'), knownHostLine(`[127.0.0.1]:${sshd.port}`, hostKey.publicKey))
    const sftp = async (name: string, ...flags: readonly string[]): Promise<void> => {
      await writeFile(file('batch'), `put ${file('source')} ${file(name)}\n`)
      const options = ['-F', 'none', '-o', `UserKnownHostsFile=${file('known_hosts')}`, '-o', 'IdentitiesOnly=yes']
      const target = ['-P', String(sshd.port), '-b', file('batch'), 'root@127.0.0.1']
      await run('sftp', [...options, ...flags, '-i', user.file, ...target])
    }
    const aes = ['-c', 'aes128-gcm@openssh.com']
    const uploads: Record<UploaderName, () => Promise<unknown>> = {
      'andamio-upload': async () => {
        const login = { port: sshd.port, identityFiles: [user.file], knownHostsFile: file('known_hosts') }
        const connection = await connectSsh('bench', sshEndpoint(login))
        await upload(connection, { path: file('andamio-upload'), content, mode: '0600', owner: 'root:root' })
        await connection.close()
      },
      sftp: () => sftp('sftp'),
      'sftp-aes': () => sftp('sftp-aes', ...aes),
      'sftp-synced': () => sftp('sftp-synced', '-f', ...aes),
    }
    const names = Object.keys(uploads) as UploaderName[]
    const samples: Record<UploaderName, Sample[]> = {
      'andamio-upload': [],
      sftp: [],
      'sftp-aes': [],
      'sftp-synced': [],
    }
    for (let round = 1; round <= rounds; round++)
      for (const name of rotate(names, round)) {
        const sample = await takeSample(uploads[name], sshd.pid)
        await run('cmp', [file('source'), file(name)])
        // Otherwise a later run with a sync would also write this file to the disk.
        await rm(file(name))
        say(describeSample(round, name, sample))
        samples[name].push(sample)
      }
    return samples
  } finally {
    await sshd.close()
    await rm(folder, { recursive: true, force: true })
  }
}

async function takeSample(act: () => Promise<unknown>, sshd: number): Promise<Sample> {
  const host = new Set([sshd])
  const [machineBefore, ownBefore, hostBefore] = [systemCpuSeconds(), ownSeconds(), processCpuSeconds(host)]
  const began = performance.now()
  await act()
  const seconds = (performance.now() - began) / 1000
  const machineCpuSeconds = systemCpuSeconds() - machineBefore
  const cpuSeconds = ownSeconds() - ownBefore
  await waitForChildren(sshd)
  const hostCpuSeconds = processCpuSeconds(host) - hostBefore
  const othersCpuSeconds = Math.max(0, machineCpuSeconds - cpuSeconds - hostCpuSeconds)
  return { seconds, cpuSeconds, hostCpuSeconds, othersCpuSeconds }
}

/** CPU seconds of this process and of all its ended children. */
function ownSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6 + processCpuSeconds(new Set([process.pid]))
}
