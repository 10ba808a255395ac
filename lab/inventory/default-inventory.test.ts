import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import { AndamioError } from '../../engine/errors.ts'
import { commandFor } from '../../engine/inventory/command-for.ts'
import { optionsOf } from '../../engine/play/arguments/options.ts'
import type { Run } from '../../engine/play/run/run.ts'
import { typeAnswers } from '../../engine/play/testing/terminal.ts'
import { stateFolder } from '../../engine/state/folders.ts'
import { useStateHome } from '../../engine/testing/scratch.ts'
import { commandsByName } from '../program/commands.mjs'
import { runInProcess } from '../testing/in-process.ts'
import { stepOf } from '../testing/machine.ts'
import { applyDefaultInventory, chooseInventory, chooseProvider, type Machine } from './default-inventory.ts'

let announced: string[]
useStateHome()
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
  chooseInventory({ ...commandsByName.get(playbook)?.traits, check }, text => announced.push(text), {
    ...mac,
    ...machine,
  })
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

test.each([
  ['.', 'lab: shop', 'andamio.yaml is not used, because it has no apps'],
  ['src', 'apps: {}', '../andamio.yaml is not used, because it is in another folder'],
])(
  'in the folder %s of a project with `%s`, a command says that it means another lab',
  async (folder, text, warning) => {
    const project = process.env.XDG_STATE_HOME ?? ''
    mkdirSync(join(project, 'src'))
    writeFileSync(join(project, 'andamio.yaml'), text)
    const cwd = process.cwd()
    onTestFinished(() => process.chdir(cwd))
    process.chdir(join(project, folder))
    const run = (...args: string[]) =>
      runInProcess('status', ['--json', ...args], { XDG_STATE_HOME: project }, () => [stepOf(() => undefined)])
    expect((await run()).stdout).toContain(warning)
    expect((await run('-i', 'local')).stdout).not.toContain('is not used')
  },
)

test.each([
  ['roles: [./web]', 'in a script', undefined, false, false],
  ['roles: [./web]\ndefault: true', 'in a script', undefined, false, true],
  ['roles: [./web]', 'after the answer yes', 'yes', false, true],
  ['roles: [./web]', 'after the answer no', 'no', false, false],
  ['roles: [./web]', 'with --yes', 'yes', true, false],
])('an andamio.yaml with %j, %s', async (text, _, answer, yes, isUsed) => {
  const cwd = process.cwd()
  const { isTTY } = process.stderr
  onTestFinished(() => {
    process.chdir(cwd)
    process.stderr.isTTY = isTTY
  })
  process.chdir(process.env.XDG_STATE_HOME ?? '')
  writeFileSync('andamio.yaml', text)
  process.stderr.isTTY = answer !== undefined
  typeAnswers(answer ?? 'yes')
  const read = { values: { yes }, args: [] }
  const { inventory } = await applyDefaultInventory(optionsOf('status', read, { summary: '' }), read, process.stderr)
  expect(inventory).toBe(isUsed ? 'andamio.yaml' : 'local')
})
