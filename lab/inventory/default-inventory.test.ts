import { chownSync, existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { typeAnswers } from '../../engine/play/testing/terminal.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { writeFiles } from '../../engine/testing/files.ts'
import { needs } from '../../engine/testing/needs.ts'
import { useStateHome } from '../../engine/testing/scratch.ts'
import { runInProcess } from '../testing/in-process.ts'
import { chooseInventory, chooseProvider, type Machine } from './default-inventory.ts'

let announced: string[]
const home = useStateHome()
beforeEach(() => {
  announced = []
})

const mac: Machine = {
  platform: 'darwin',
  whyNotLocal: 'they need Linux, and this is darwin',
  isRoot: false,
  hasLocalLab: async () => false,
  dockerMemory: async () => 8 * 2 ** 30,
}
const noDocker = {
  dockerMemory: () => Promise.reject(new AndamioError({ code: 'tool-missing', message: 'no docker' })),
}

const choose = (playbook: string, machine: Partial<Machine> = {}, check = false) =>
  chooseInventory(
    { buildsLab: playbook === 'up', checksAll: playbook === 'doctor', choosesAsUp: playbook === 'env', check },
    text => announced.push(text),
    {
      ...mac,
      ...machine,
    },
  )
const refusal = (next: RegExp) => ({ failure: { code: 'local-hosts-impossible', next: expect.stringMatching(next) } })

test('stays local where local hosts can run, or where root runs them', async () => {
  expect(await choose('up', { whyNotLocal: undefined, isRoot: true })).toBe('local')
  expect(await choose('up', { hasLocalLab: async () => true })).toBe('local')
  expect(announced).toEqual([])
})

test('an ordinary user of Linux gets local hosts unless Docker works', async () => {
  expect(await choose('up', { whyNotLocal: undefined, ...noDocker })).toBe('local')
  expect(await choose('up', { whyNotLocal: undefined })).toBe('docker')
})

test('env chooses as up --check does, and leaves the default as it is', async () => {
  expect([await choose('env'), await choose('down')]).toEqual(['docker', 'local'])
})

const cause = 'permission denied while trying to connect to the Docker daemon socket'
const outsideGroup: Machine = {
  ...mac,
  whyNotLocal: undefined,
  dockerMemory: () => Promise.reject(new AndamioError({ code: 'tool-failed', message: '', cause, next: 'usermod' })),
}
const chooseForInit = (machine: Machine) => chooseProvider(text => announced.push(text), machine)

test.each([
  ['up', () => choose('up', outsideGroup)],
  ['a check', () => choose('up', outsideGroup, true)],
  ['doctor', () => choose('doctor', outsideGroup)],
  ['init', () => chooseForInit(outsideGroup)],
])('without a terminal, %s says that the lab needs no Docker, and gives no advice on it', async (_, run) => {
  expect(await run()).toBe('local')
  expect(announced[0]).toMatch(/^This lab has local hosts, which need no Docker/)
  expect(announced[0]).toContain(cause)
  expect(announced.join()).not.toContain('usermod')
})

test('where local hosts cannot run, doctor says how to fix Docker', async () => {
  await choose('doctor', { ...outsideGroup, whyNotLocal: mac.whyNotLocal })
  expect(announced[0]).toContain(`${cause}\nusermod`)
})

test('on a terminal, the user can fix Docker first', async () => {
  const { isTTY } = process.stderr
  onTestFinished(() => {
    process.stderr.isTTY = isTTY
  })
  process.stderr.isTTY = true
  typeAnswers('no')
  await expect(choose('up', outsideGroup)).rejects.toMatchObject({
    failure: { code: 'not-confirmed', next: expect.stringContaining('usermod') },
  })
  expect(await chooseInventory({ buildsLab: true, check: false, yes: true }, () => {}, outsideGroup)).toBe('local')
  expect(await choose('up', { ...outsideGroup, ...noDocker })).toBe('local')
})

test('init takes Docker if it works for an ordinary user, or if local hosts cannot run', async () => {
  expect(await chooseForInit({ ...mac, whyNotLocal: undefined })).toBe('docker')
  expect(await chooseForInit({ ...mac, ...noDocker })).toBe('docker')
  expect(await chooseForInit({ ...mac, whyNotLocal: undefined, isRoot: true })).toBe('local')
})

test('up uses Docker and says so; later commands find that lab, also while Docker is off', async () => {
  expect(await choose('up')).toBe('docker')
  expect(await choose('status', noDocker)).toBe('docker')
  expect(announced).toEqual([expect.stringContaining('uses Docker')])
})

test('a Docker of 4 GiB gets the small lab, and a check records nothing', async () => {
  expect(await choose('up', { dockerMemory: async () => 4 * 2 ** 30 }, true)).toBe('small')
  expect(await choose('status')).toBe('local')
})

test('a lab that was made with --inventory is neither removed nor joined by a second one', async () => {
  mkdirSync(join(stateFolder('docker'), 'hosts'), { recursive: true })
  expect(await choose('down')).toBe('local')
  for (const machine of [mac, { whyNotLocal: undefined }])
    await expect(choose('up', machine)).rejects.toMatchObject(refusal(/a lab already \(docker\)/))
})

test('without Docker, up lists the choices, and a check still shows the local plan', async () => {
  await expect(choose('up', noDocker)).rejects.toMatchObject(
    refusal(/no docker.*--inventory multipass.*--inventory ec2/s),
  )
  expect(await choose('up', noDocker, true)).toBe('local')
})

test('names WSL2 on Windows', async () => {
  await expect(choose('up', { platform: 'win32' })).rejects.toMatchObject(refusal(/WSL2/))
})

test('a suggested command names `local` if the user did: a plain one may mean andamio.yaml or Docker', async () => {
  const env = { XDG_STATE_HOME: process.env.XDG_STATE_HOME ?? '' }
  const suggested = async (...args: readonly string[]) => {
    let command = ''
    const perform = async (run: Run) => {
      command = commandFor(run.lab, 'up')
    }
    // With `anyLab`, a default lab that runs on this machine does not end the run.
    await runInProcess('status', args, env, () => [{ title: 'Suggest', roles: [], groups: [], anyLab: true, perform }])
    return command
  }
  expect(await suggested('-i', 'local')).toBe('npx zx playbooks/up.mjs --inventory local')
  expect(await suggested()).toBe('npx zx playbooks/up.mjs')
})

describe('in the subfolder of a project', { timeout: 60_000 }, () => {
  const cwd = process.cwd()
  const shop = `shop-${process.pid}`
  const inventoryOf = (lab: string): string =>
    `lab: ${lab}\nprovider: local\nhosts: { cp: { groups: [control-plane], memory: 2G, cpus: 2 } }\n`
  beforeEach(() => {
    writeFiles(home, { 'andamio.yaml': inventoryOf('outer'), 'shop/andamio.yaml': inventoryOf(shop), 'shop/src/a': '' })
    process.chdir(join(home, 'shop/src'))
  })
  afterEach(() => process.chdir(cwd))

  /** Runs the command line with one step in place of the command's own, which only notes the lab. */
  async function run(name: string, ...args: readonly string[]) {
    let lab: string | undefined
    const perform = async (run: Run): Promise<void> => {
      lab = `${run.lab.name}: ${commandFor(run.lab, 'up')}`
    }
    const result = await runInProcess(name, args, {}, () => [
      { title: '', roles: [], groups: [], anyLab: true, perform },
    ])
    return { ...result, lab, stderr: result.stderr.replace(/\s+/g, ' ') }
  }

  test('a command uses the nearest andamio.yaml, and suggests commands without --inventory', async () => {
    expect(await run('down', '--yes')).toMatchObject({ exit: 0, lab: expect.stringMatching(/^shop.*up.mjs'?$/) })
  })

  test('a file above a submission is not used, and down changes nothing', async () => {
    vi.stubEnv('ANDAMIO_SUBMISSION', process.cwd())
    expect(await run('down', '--yes')).toMatchObject({ exit: 64, lab: undefined })
    expect(existsSync(stateFolder('lab'))).toBe(false)
  })

  test.runIf(needs('root')).each(['../andamio.yaml', '..'])('if another user owns %s, it is not used', async path => {
    chownSync(path, 4321, 4321)
    const stderr = expect.stringContaining('../andamio.yaml is not used, because another user owns it')
    expect(await run('down', '--yes')).toMatchObject({ exit: 64, lab: undefined, stderr })
    expect(await run('status')).toMatchObject({ lab: expect.stringMatching(/^lab:/), stderr })
    expect((await run('status', '-i', '../andamio.yaml')).lab).toMatch(/^shop.* --inventory/)
    vi.stubEnv('SUDO_UID', '4321')
    expect((await run('status')).lab).toMatch(/^shop/)
  })
})
