import { appendFile, readdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import type { RunEnd } from '../engine/report/events.ts'
import { suiteNeeds } from '../engine/testing/needs.ts'
import { useSharedFolder, writeFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { type PlaybookResult, runInProcess } from '../lab/testing/in-process.ts'
import { writeUniqueInventory } from '../lab/testing/own-inventory.ts'

suiteNeeds('linux')

const home = useSharedFolder()
// Not Node's own folder, which may be /usr/bin or have nothing else.
const bin = useSharedFolder()
await symlink(process.execPath, join(bin, 'node'))
await symlink('/bin/sh', join(bin, 'sh'))

/** The same with an inventory whose lab does not exist. */
const bareOf = async (playbook: string, ...args: readonly string[]) =>
  bare(playbook, '--inventory', (await writeUniqueInventory()).file, ...args)

/** Runs a playbook as on a bare machine: no root, only Node and sh in the PATH, no cache, no state. */
async function bare(playbook: string, ...args: readonly string[]): Promise<PlaybookResult> {
  const user = vi.spyOn(process, 'getuid').mockReturnValue(65534)
  try {
    return await runInProcess(playbook, args, {
      PATH: bin,
      HOME: home,
      XDG_CACHE_HOME: join(home, 'cache'),
      XDG_STATE_HOME: join(home, 'state'),
    })
  } finally {
    user.mockRestore()
  }
}

it('a check reports insufficient memory on this machine, and missing user data', async () => {
  const folder = writeFolder()
  const inventory = join(folder, 'large.yaml')
  const up = async (host: string) => {
    const groups = 'groups: { cluster: { children: [control-plane] } }'
    const text = `lab: large-${process.pid}\nprovider: local\nhosts: { cp: { groups: [control-plane, storage, registry], cpus: 1, ${host} } }\n${groups}`
    await writeFile(inventory, text)
    return bare('up', '--check', '--verbose', '--inventory', inventory)
  }
  const [large, unread] = [await up('memory: 9999G'), await up('memory: 1G, image: cloud, userData: gone.yaml')]
  const message = /BLOCKED .* This machine has no room for the lab's hosts: memory: [^.]*\./
  expect([large.exit, large.stdout.replaceAll(/\s+/g, ' ')]).toEqual([2, expect.stringMatching(message)])
  expect(large.stdout).toContain('kubeadm-init cp')
  expect([unread.exit, unread.stdout]).toEqual([64, expect.stringContaining('user-data-unreadable')])
})

it('plans no worker if the cluster does not exist', async () => {
  const { exit, stdout } = await bareOf('up', '--check', '--limit', 'worker1')
  expect(exit).toBe(64)
  expect(stdout).toContain('worker1 needs cp, which does not exist and is outside --limit')
  expect(await readdir(home)).toEqual([])
})

describe('refuses invalid input before anything is done', () => {
  it.each([
    ['a mistyped flag', ['--chekc'], 'usage', '--check'],
    ['a missing inventory', ['--inventory', 'nowhere'], 'inventory-not-found', 'local'],
    ['an unknown host', ['--inventory', 'local', '--limit', 'worker9'], 'limit-unknown', 'worker'],
    ['a missing key file', ['--inventory', 'static'], 'inventory-invalid', 'static.yaml:10:8'],
    ['an unknown host to take over', ['--check', '--take-over', 'worker9'], 'unknown-host', 'worker'],
  ])('%s', async (_, args, code, hint) => {
    const { exit, stdout, stderr } = await bare('up', ...args)
    expect(exit).toBe(64)
    expect(stdout).toBe('')
    expect(stderr).toContain(code)
    expect(stderr).toContain(hint)
    expect(await readdir(home)).toEqual([])
  })

  it.each([
    ['a mistyped flag', ['--json', '--chekc'], 'usage'],
    ['a missing inventory', ['--inventory', 'nowhere', '--json'], 'inventory-not-found'],
  ])('%s, as a `run.end` event with --json', async (_, args, code) => {
    const { exit, stdout, stderr } = await bare('up', ...args)
    expect(exit).toBe(64)
    expect(eventsOf(stdout)).toMatchObject([{ type: 'run.end', exit: 64, hosts: {}, failure: { code } }])
    expect(stderr).toContain(code)
  })

  it.each(['--html', '--junit', '--exec-log'])('an unwritable file for %s', async flag => {
    const { exit, stdout, stderr } = await bare('up', '--check', flag, '/proc/x')
    expect(exit).toBe(64)
    expect(stdout).toBe('')
    expect(stderr).toMatch(/\/proc\/x cannot be written[\s\S]*file-unwritable/)
    expect(stderr).not.toContain('.tmp')
  })

  it('an unwritable file for a kubeconfig', async () => {
    const { exit, stdout } = await bareOf('kubeconfig', '--out', '/proc/x')
    expect(exit).toBe(64)
    expect(stdout).toContain('file-unwritable')
  })

  it('an unknown host for ssh', async () => {
    const { exit, stderr } = await bareOf('ssh', 'worker9')
    expect(exit).toBe(64)
    expect(stderr).toContain('unknown-host')
  })

  it.each([[['--yes']], [['--check']], [[]]])('a down of static hosts: %s', async args => {
    const folder = writeFolder()
    const inventory = join(folder, 'own.yaml')
    await writeFile(inventory, 'lab: own\nprovider: static\nhosts: { cp: { address: 192.0.2.10 } }\n')
    const { exit, stdout } = await bare('down', '--inventory', inventory, ...args)
    expect(stdout).toContain('hosts-stay')
    expect(stdout).not.toContain('no terminal')
    expect(exit).toBe(64)
  })
})

describe('without a lab', () => {
  it.each([[[]], [['--check']], [['--yes']]])('down does not ask, and reports that there is none: %s', async args => {
    const { lab, file } = await writeUniqueInventory()
    const { exit, stdout } = await bare('down', '--inventory', file, ...args)
    expect(stdout).toContain(`There is no lab ${lab} on this machine.`)
    expect(exit).toBe(0)
    expect((await readdir(home, { recursive: true })).filter(path => path.endsWith('lock'))).toEqual([])
  })

  it('up needs root to admit other machines, and creates nothing without it', async () => {
    const { file } = await writeUniqueInventory()
    await appendFile(file, 'local: { clients: [192.0.2.0/24] }\n')
    const { exit, stdout } = await bare('up', '--inventory', file)
    expect([exit, stdout]).toEqual([70, expect.stringContaining('local.clients admits other machines')])
    const left = await readdir(home, { recursive: true, withFileTypes: true })
    expect(left.filter(entry => !entry.isDirectory())).toEqual([])
  })

  it('verify reports once that there is none, and how to build it', async () => {
    const { exit, stdout } = await bareOf('verify', '--json')
    const events = stdout.trim().split('\n')
    const end = JSON.parse(events.at(-1) ?? '') as RunEnd
    expect(end.failure).toMatchObject({ code: 'no-cluster', next: expect.stringContaining('up.mjs') })
    expect(events.filter(line => line.includes('check.end'))).toEqual([])
    expect(exit).toBe(69)
  })
})
