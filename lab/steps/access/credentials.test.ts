import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { labOf, runningOnLocalhost, strictProvider } from '../../../engine/play/testing/lab.ts'
import { createRun } from '../../../engine/play/testing/runs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { ingressAddressesFact } from '../../../kube/systems/credentials.ts'
import { nodesFact } from '../../../roles/clients/role.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { publishAddresses } from './credentials.ts'

const text = `lab: entered
provider: local
source: upstream
hosts:
  one: { groups: [control-plane], memory: 1G, cpus: 1 }
  other: { groups: [workers], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
`

const folder = useEmptyFolder()
const file = join(folder, 'config/andamio/entered/file-manager.json')
beforeEach(async () => {
  await writeFile(join(folder, 'lab.yaml'), text)
  await mkdir(join(folder, 'config/andamio/entered'), { recursive: true })
  await writeFile(file, '{ "token": "a token of clients" }')
})

const down = (...args: readonly string[]) => run('down', ...args)

async function run(playbook: string, ...args: readonly string[]): Promise<{ exit: number; output: string }> {
  const homes = { XDG_STATE_HOME: 'state', XDG_CACHE_HOME: 'cache', XDG_CONFIG_HOME: 'config' }
  const env = Object.fromEntries(Object.entries(homes).map(([name, home]) => [name, join(folder, home)]))
  const { exit, stdout, stderr } = await runInProcess(playbook, ['--inventory', join(folder, 'lab.yaml'), ...args], env)
  return { exit, output: stdout + stderr }
}

it('down revokes client credentials, announces it, and does not print them', async () => {
  const check = await down('--check')
  expect([check.exit, existsSync(file)]).toEqual([2, true])
  const real = await down('--yes')
  expect([real.exit, existsSync(file), existsSync(join(folder, 'config/andamio/entered'))]).toEqual([0, false, false])
  for (const { output } of [check, real]) {
    expect(output).toMatch(/removed?\s[^:]*file-manager\.json/)
    expect(output).not.toContain('a token of clients')
  }
})

it('a down with --limit keeps client credentials', async () => {
  const { exit } = await down('--yes', '--limit', 'one')
  expect([exit, existsSync(file)]).toEqual([0, true])
})

it.each([
  ['demo', [], 'nothing-to-show'],
  ['verify', ['--disturb'], 'nothing-to-disturb'],
])(
  '%s %s refuses a lab without the system, and asks for confirmation if the lab has it',
  async (playbook, args, code) => {
    const none = await run(playbook, ...args, '--yes')
    expect([none.exit, none.output]).toEqual([64, expect.stringContaining(code)])
    await writeFile(join(folder, 'lab.yaml'), `${text}vars: { file-manager: { variant: basic } }\n`)
    expect(await run(playbook, ...args, '--yes')).toEqual({ exit: 64, output: expect.stringContaining(code) })
    await writeFile(join(folder, 'lab.yaml'), `${text}vars: { file-manager: { variant: advanced2 } }\n`)
    expect(await run(playbook, ...args)).toEqual({ exit: 64, output: expect.stringContaining('cannot-ask') })
  },
)

it.each([
  [['one'], ['127.0.0.1']],
  [['one', 'other'], undefined],
])('with a stopped node and --limit %j, clients get the addresses %j', async (selected, addresses) => {
  const hosts = ['one', 'other']
  const run = createRun({
    lab: { ...labOf(hosts, { cluster: hosts, workers: hosts }), selected },
    provider: strictProvider({ one: runningOnLocalhost, other: { is: 'stopped' } }),
  })
  await run.hosts.find()
  publishAddresses(run)
  expect([run.facts.get(nodesFact), run.facts.get(ingressAddressesFact)]).toEqual([addresses, addresses])
})

it('with --limit to a host that is no node, clients get no address of a node that does not exist yet', async () => {
  const run = createRun({
    lab: { ...labOf(['nfs', 'node'], { cluster: ['node'], workers: ['node'] }), selected: ['nfs'] },
    provider: strictProvider({ nfs: runningOnLocalhost, node: { is: 'absent' } }),
  })
  await run.hosts.find()
  publishAddresses(run)
  expect([run.facts.get(nodesFact), run.facts.get(ingressAddressesFact)]).toEqual([[], []])
})
