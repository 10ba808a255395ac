import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { stringify } from 'yaml'
import { bindPort, findFreePort } from '../../../engine/connection/testing/port.ts'
import { runForText } from '../../../engine/process/testing/children.ts'
import type { Event, RunEnd } from '../../../engine/report/events.ts'
import { type PlaybookResult, project, runPlaybook } from '../run-playbook.ts'
import { step } from '../step.ts'
import { refused } from './refused.ts'

export const prepare = 'test/support/bad-input/prepare.mjs'

const keyIn = (folder: string): string => join(folder, 'key')

/** Creates a key, because a login needs one to try; no host accepts it. */
export const makeKey = (folder: string): Promise<unknown> =>
  promisify(execFile)('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', keyIn(folder)])

/** Writes an inventory with one existing host. */
export async function staticInventory(folder: string, host: Readonly<Record<string, unknown>>): Promise<string> {
  const file = join(folder, `static-${String(host.user ?? host.port ?? 'far')}.yaml`)
  const lab = `far-${String(host.user ?? host.port ?? 'hole')}`
  await writeFile(file, stringify({ lab, provider: 'static', hosts: { far: { agent: false, ...host } } }))
  return file
}

/** Unreachable hosts. Each one takes the whole timeout, so they are tried in parallel. */
export function reachingSteps(scratch: string, env: NodeJS.ProcessEnv): void {
  step('hosts that refuse connections, stay silent, or drop all packets are reported after 30 s', async () => {
    const silent = createServer(socket => socket.on('error', () => undefined))
    const silentPort = await bindPort(silent)
    const key = keyIn(scratch)
    const at = (address: string, port: number) => staticInventory(scratch, { address, port, key })
    const [refusing, mute, hole] = await Promise.all([
      runPlaybook(prepare, ['--inventory', await at('127.0.0.1', await findFreePort())], env),
      runPlaybook(prepare, ['--inventory', await at('127.0.0.1', silentPort)], env),
      inBlackHole(['--inventory', await at('192.0.2.10', 22)], env),
    ])
    silent.close()
    refused(refusing, { exit: 69, code: 'unreachable', names: /nothing listens/ })
    refused(mute, { exit: 69, code: 'unreachable', names: /does not answer/ })
    refused(hole, { exit: 69, code: 'unreachable', names: /does not answer/ })
  })
}

/**
 * A link that drops all packets. The neighbour's address is set, because an unanswered ARP request is an error at once.
 */
const hole = `ip link add hole type veth peer name deep
ip address add 192.0.2.1/24 dev hole
ip link set deep up; ip link set hole up
ip neighbour add 192.0.2.10 lladdr 02:00:00:00:00:01 dev hole
exec "$@"`

/** Runs the playbook in a network namespace whose only link drops all packets. */
async function inBlackHole(args: readonly string[], env: NodeJS.ProcessEnv): Promise<PlaybookResult> {
  const words = ['--net', 'sh', '-ec', hole, 'sh', 'npx', 'zx', prepare, '--json', ...args]
  const options = { cwd: project, env: { ...process.env, ...env }, timeoutSeconds: 120 }
  const began = performance.now()
  const { exit, stdout, stderr } = await runForText('unshare', words, options)
  const events = stdout.split('\n').flatMap(line => (line.startsWith('{') ? [JSON.parse(line) as Event] : []))
  const end = events.findLast((event): event is RunEnd => event.type === 'run.end')
  return { exit, seconds: (performance.now() - began) / 1000, events, end, stderr }
}
