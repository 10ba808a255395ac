import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { knownHostLine } from '../../../engine/connection/known-hosts.ts'
import { makeKey } from '../../../engine/connection/testing/keys.ts'
import { type Sshd, startSshd } from '../../../engine/connection/testing/sshd.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useSharedFolder } from '../../../engine/testing/scratch.ts'
import { runInProcess } from '../../testing/in-process.ts'

suiteNeeds('root', '/usr/sbin/sshd', 'ssh-keygen')

const home = useSharedFolder()
const inventory = join(home, 'lab.yaml')
let sshd: Sshd

beforeAll(async () => {
  const hostKey = makeKey(home, 'host')
  sshd = await startSshd(home, { host: [hostKey], user: makeKey(home, 'user') })
  mkdirSync(join(home, '.ssh'))
  writeFileSync(join(home, '.ssh/known_hosts'), knownHostLine(`[127.0.0.1]:${sshd.port}`, hostKey.publicKey))
  const host = `{ address: 127.0.0.1, port: ${sshd.port}, key: ./user, agent: false }`
  writeFileSync(inventory, `lab: near\nprovider: static\nhosts:\n  a: ${host}\n`)
})
afterAll(() => sshd.close())

async function exec(...args: readonly string[]): Promise<{ code: number | null; output: string }> {
  const env = { HOME: home, XDG_STATE_HOME: join(home, 'state') }
  const { stdout } = await runInProcess('exec', ['-i', inventory, '--json', '--timeout', '30', 'a', ...args], env)
  const events = stdout
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line))
  return events.find(({ data }) => data?.hosts)?.data
}

it.each([
  [['--', 'echo out; false; echo err >&2; exit 3'], 3, 'out\nerr\n'],
  [['--', 'printf', 'no newline'], 0, 'no newline'],
  [['--', 'true'], 0, ''],
  [['--user', 'nobody', '--', 'id -un # comment'], 0, 'nobody\n'],
  [['--', 'echo )'], 2, expect.stringMatching(/syntax error/i)],
  [['--', "cat /proc/$PPID/cmdline | tr '\\0' '\\n'; echo last"], 0, expect.stringMatching(/\nlast\n$/)],
])('reports the status and the exact output of %j', async (args, code, output) => {
  expect(await exec(...args)).toMatchObject({ code, output })
})

it('ends with its command, and leaves a daemon running that has its output open', async () => {
  const daemon = `until [ -e go ] || [ ! -e lab.yaml ]; do sleep 0.02; done; echo late && touch survived`
  expect(await exec('--', `cd ${home}; (${daemon}) & echo started`)).toMatchObject({ code: 0, output: 'started\n' })
  writeFileSync(join(home, 'go'), '')
  await expect.poll(() => existsSync(join(home, 'survived')), { timeout: 30_000 }).toBe(true)
})
