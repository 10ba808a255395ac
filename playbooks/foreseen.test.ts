import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { RunEnd } from '../engine/report/events.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { type PlaybookResult, runInProcess } from '../lab/testing/in-process.ts'
import { findNetworkBlocker } from '../providers/local/network.ts'

suiteNeeds('linux')

const foreignLab = vi.hoisted(() => vi.fn<() => Promise<unknown>>(async () => undefined))
vi.mock('../providers/local/discovery.ts', async original => ({
  ...(await original<object>()),
  findNameConflict: foreignLab,
}))

const home = useEmptyFolder()
const inventory = join(home, 'my.yaml')
beforeEach(async () => {
  await inventoryWith('')
})
afterEach(() => {
  foreignLab.mockReset()
})

const inventoryWith = (more: string): Promise<void> =>
  writeFile(
    inventory,
    `lab: foreseen
provider: local
${more}
hosts:
  one: { groups: [control-plane, storage, registry], memory: 1G, cpus: 2 }
  other: { groups: [workers], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
`,
  )

const look = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> =>
  runInProcess(playbook, [...args, ...(playbook === 'ssh' ? [] : ['--json']), '--inventory', inventory], {
    XDG_STATE_HOME: join(home, 'state'),
    XDG_CACHE_HOME: join(home, 'cache'),
  })

const events = ({ stdout }: PlaybookResult) => eventsOf(stdout)

describe('a subnet that this machine routes to', () => {
  beforeEach(() => inventoryWith('local: { subnet: 127.0.0.0/24 }'))

  it('is reported by --check with its plan', async () => {
    const ended = await look('up', '--check')
    const warnings = events(ended).flatMap(event => (event.type === 'notice' ? [event.text] : []))
    expect(warnings.join('\n')).toMatch(/Without --check the run would fail immediately\..* 127\.0\.0\.0\/24 is in use/)
    expect(ended.exit).toBe(2)
  })

  it('ends an up before the mirror is built, with nothing created and nothing to resume', async () => {
    const ended = await look('up', '--yes')
    const end = events(ended).at(-1) as RunEnd
    expect(end.failure?.code).toBe('subnet-taken')
    expect([end.exit, end.resume]).toEqual([70, undefined])
    expect(await readdir(home)).not.toContain('cache')
    expect(await readdir(join(home, 'state')).catch(() => [])).toEqual([])
  })

  it('is a finding of doctor', async () => {
    const ended = await look('doctor')
    const provider = events(ended).find(event => event.type === 'check.end' && event.id === 'provider')
    expect(provider).toMatchObject({ passed: false, saw: expect.stringContaining('127.0.0.0/24 is in use') })
    expect(ended.exit).toBe(70)
  })

  it('is detected by the code that creates the network', async () => {
    const wish = { lab: 'foreseen', record: join(home, 'foreseen', 'network.json'), hosts: [] }
    expect(await findNetworkBlocker({ ...wish, subnet: '127.0.0.0/24' })).toMatchObject({ code: 'subnet-taken' })
    expect(await findNetworkBlocker(wish)).toBeUndefined()
  })
})

it('an address outside the subnet is refused by --check, too', async () => {
  await inventoryWith('local: { subnet: 10.201.0.0/28 }')
  expect((events(await look('up', '--check')).at(-1) as RunEnd).failure).toMatchObject({ code: 'subnet-small' })
})

describe('a lab of this name that belongs to other users', () => {
  const taken = { code: 'lab-name-taken', message: 'taken', next: 'Run the same command with sudo.' }
  beforeEach(() => void foreignLab.mockResolvedValue(taken))

  it.each([
    ['status', []],
    ['verify', []],
    ['ssh', ['one']],
    ['kubeconfig', []],
    ['diagnose', []],
    ['drift', []],
    ['up', ['--check']],
    ['up', ['--yes']],
    ['down', ['--yes']],
    ['down', ['--check']],
  ])('is not reported as absent by %s %s, and nothing is created', async (playbook, args) => {
    const { exit, stdout, stderr } = await look(playbook, ...args)
    expect(stdout + stderr).toContain('lab-name-taken')
    expect(stdout + stderr).toContain('Run the same command with sudo.')
    expect(stdout).not.toMatch(/absent|There is no lab|The lab \S+ does not exist/)
    expect(exit).toBe(70)
    expect(await readdir(join(home, 'state')).catch(() => [])).toEqual([])
  })

  it('is a finding of doctor, too', async () => {
    const ended = await look('doctor')
    const provider = events(ended).find(event => event.type === 'check.end' && event.id === 'provider')
    expect(provider).toMatchObject({ passed: false, saw: expect.stringContaining('taken') })
  })
})
