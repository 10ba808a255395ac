import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { connectSsh } from '../../engine/connection/ssh.ts'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { compose } from '../../engine/resource/host-query.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { useSharedFolder } from '../../engine/testing/scratch.ts'
import { renderAndamio } from '../peers/render/andamio.ts'
import { createWorkload } from '../peers/work.ts'
import { findResponse, nonceOf, type RecordedResponse, withoutNonce } from './answers.ts'
import { runWork } from './run-work.ts'
import { writeInventory as describeHosts, makeKeys, simulateHosts } from './simulated-hosts.ts'
import { startSshServer } from './ssh-server.ts'

suiteNeeds('ssh-keygen')

const folder = useSharedFolder()

const fragments = [{ script: 'echo hello', timeoutSeconds: 5 }]
const recorded = (): readonly RecordedResponse[] => {
  const batch = compose(fragments, false)
  const nonce = nonceOf(batch.script) ?? ''
  return [{ script: withoutNonce(batch.script, nonce), stdout: 'NONCE 0 0 5\nhello\n', stderr: 'NONCE 0\n' }]
}

describe('a recorded answer', () => {
  it('matches the same script of another run, and gets its nonce', () => {
    const batch = compose(fragments, false)
    const found = findResponse(batch.script, recorded())
    expect(batch.parse(Buffer.from(found?.stdout ?? ''), found?.stderr ?? '')).toEqual([
      { status: 0, stdout: 'hello', stderr: '' },
    ])
  })

  it('matches no other script', () => {
    expect(
      findResponse(compose([{ script: 'echo other', timeoutSeconds: 5 }], false).script, recorded()),
    ).toBeUndefined()
    expect(findResponse('rm -rf /', recorded())).toBeUndefined()
  })
})

describe('a simulated host', () => {
  it('accepts only the right key, and answers', async () => {
    const { hostKey, userKey, identity } = makeKeys(folder)
    const commands: string[] = []
    const server = await startSshServer({
      hostKey,
      userKey,
      answer: (command, stdin) => {
        commands.push(`${command} < ${stdin}`)
        return { status: 7, stdout: 'out', stderr: 'err' }
      },
    })
    describeHosts([server.port], identity, folder)
    const endpoint = sshEndpoint({ port: server.port, knownHostsFile: join(folder, '.ssh/known_hosts') })
    const connection = await connectSsh('sim', { ...endpoint, identityFiles: [identity] })
    const { code, stdout, stderr } = await connection.exec('sh -s', { stdin: 'in', timeoutSeconds: 5 })
    expect([code, stdout.toString(), stderr, commands]).toEqual([7, 'out', 'err', ['timeout -k 2 5 sh -s < in']])
    await connection.close()
    const wrongKey = { ...endpoint, identityFiles: [join(folder, '.ssh/host')] }
    await expect(connectSsh('sim', wrongKey, { retrySeconds: 0 })).rejects.toMatchObject({
      failure: { code: 'login-refused' },
    })
    server.close()
  })
})

it('has answers to all current scripts of a run; if not, run `npm run bench:scale -- --record`', async () => {
  const home = join(folder, 'home')
  const recorded = JSON.parse(
    readFileSync(new URL('./answers.json', import.meta.url), 'utf8'),
  ) as readonly RecordedResponse[]
  mkdirSync(home)
  const hosts = await simulateHosts(1, recorded, home)
  try {
    writeFiles(home, renderAndamio(createWorkload(20), [], ''))
    const { end } = await runWork(hosts.inventory, { home, playbook: join(home, 'andamio/work.mjs') })
    expect(Object.values(end.hosts)).toMatchObject([{ ok: 20, changed: 0 }])
  } finally {
    await hosts.close()
  }
})
