import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, describe, expect, it } from 'vitest'
import { lockLab } from '../engine/play/locks/lab-lock.ts'
import type { RunEnd } from '../engine/report/events.ts'
import { useEmptyFolder } from '../engine/testing/scratch.ts'
import { eventsOf } from '../lab/testing/events-of.ts'
import { type PlaybookResult, runInProcess } from '../lab/testing/in-process.ts'

const text = `lab: seen
provider: local
hosts:
  one: { groups: [control-plane, storage, registry], memory: 1G, cpus: 1 }
  other: { groups: [workers], memory: 1G, cpus: 1 }
groups:
  cluster: { children: [control-plane, workers] }
`

const home = useEmptyFolder()
const inventory = join(home, 'my lab.yaml')
beforeEach(async () => {
  await writeFile(inventory, text)
})

/** Runs a playbook on this inventory. */
const look = (playbook: string, ...args: readonly string[]): Promise<PlaybookResult> =>
  runInProcess(playbook, [...args, '--inventory', inventory], {
    XDG_STATE_HOME: join(home, 'state'),
    XDG_CACHE_HOME: join(home, 'cache'),
  })

const events = ({ stdout }: PlaybookResult) => eventsOf(stdout)

const failureOf = (ended: PlaybookResult) => (events(ended).at(-1) as RunEnd).failure

/** Creates the disk of a host, so that the provider reports it as stopped. */
async function createStopped(host: string): Promise<void> {
  const folder = join(home, 'state/andamio/seen/hosts', host)
  await mkdir(folder, { recursive: true })
  await writeFile(join(folder, 'disk.img'), '')
}

describe('the suggested next command', () => {
  it.each([
    ['verify', [], 'no-cluster'],
    ['kubeconfig', [], 'no-cluster'],
    ['diagnose', [], 'nothing-to-gather'],
    ['ssh', ['one'], 'host-not-running'],
  ])('of %s has the same inventory', async (playbook, args, code) => {
    const { exit, stdout, stderr } = await look(playbook, ...args)
    const output = (stdout + stderr).replaceAll(/\s+/g, ' ')
    expect(output).toContain(`: npx zx playbooks/up.mjs --inventory '${inventory}'`)
    expect(output).toContain(code)
    expect(output).not.toContain('To resume')
    expect(exit).toBe(69)
  })
})

describe('verify of an incomplete lab', () => {
  it('reports the missing hosts once, instead of a failure of each check', async () => {
    await createStopped('one')
    const ended = await look('verify', '--json')
    expect(failureOf(ended)).toMatchObject({
      code: 'host-not-running',
      message: 'other is not built; one is stopped',
      next: `Start it: npx zx playbooks/up.mjs --inventory '${inventory}'`,
    })
    expect(events(ended).filter(({ type }) => type === 'check.end')).toEqual([])
    expect(ended.exit).toBe(69)
  })
})

describe('while a run holds the lab', () => {
  const holding = async (work: () => Promise<void>) => {
    const lock = await lockLab(join(home, 'state/andamio/seen'), 'up')
    await work().finally(() => lock.release())
  }

  it.each([
    ['verify', []],
    ['status', []],
    ['diagnose', []],
    ['up', ['--check']],
  ])('%s %s reports which run, since when and by whom', (playbook, args) =>
    holding(async () => {
      const ended = await look(playbook, '--json', ...args)
      const notices = events(ended).flatMap(event => (event.type === 'notice' ? [event] : []))
      // From some date on, warnings about the end of support come first.
      expect(notices.find(({ text }) => !text.startsWith('Support for '))).toMatchObject({
        level: 'warning',
        text: expect.stringMatching(
          `^A run is changing this lab: up by \\S+, process ${process.pid}, since 20\\S+Z\\. `,
        ),
        data: { heldBy: { playbook: 'up', process: process.pid } },
      })
    }),
  )

  it('verify suggests waiting, not another up', () =>
    holding(async () => {
      const next = expect.stringMatching(`^Wait for the end of the run that holds this lab: up by `)
      expect(failureOf(await look('verify', '--json'))).toMatchObject({ code: 'no-cluster', next })
    }))

  it('a lock of a killed process is ignored', async () => {
    await mkdir(join(home, 'state/andamio/seen'), { recursive: true })
    const dead = { pid: process.pid, startTime: '0', bootId: 'another' }
    const holder = { process: dead, playbook: 'up', who: 'someone@somewhere', since: 'then' }
    await writeFile(join(home, 'state/andamio/seen/lock'), JSON.stringify(holder))
    const ended = await look('verify', '--json')
    expect(ended.stdout).not.toContain('heldBy')
    expect(failureOf(ended)?.next).toContain('up.mjs')
  })
})
