// The command on a lab whose disks are small files, and whose hosts cannot boot.

import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { lockLab } from '../../../engine/play/locks/lab-lock.ts'
import { typeAnswers } from '../../../engine/play/testing/terminal.ts'
import { identify, isAlive } from '../../../engine/process/identity.ts'
import { stopChild } from '../../../engine/process/testing/children.ts'
import { readJson } from '../../../engine/state/atomic.ts'
import { freeBytesAt } from '../../../engine/state/free-space.ts'
import { labLayout, listCheckpoints } from '../../../engine/state/layout.ts'
import { write, writeFiles } from '../../../engine/testing/files.ts'
import { suiteNeeds } from '../../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../../engine/testing/scratch.ts'
import { readLabParts } from '../../../mirror/lab-parts.ts'
import { findStaleParts } from '../../../mirror/prune.ts'
import { CheckpointStore } from '../../state/checkpoint-store/store.ts'
import { writeEncryptedFile } from '../../testing/backups.ts'
import { runInProcess } from '../../testing/in-process.ts'
import { abandonBackupsAfter, newestBackup, recordBackup } from '../backup/history.ts'

suiteNeeds('linux')
vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
vi.mock('../../../engine/state/free-space.ts', () => ({ freeBytesAt: vi.fn(async () => 1e12) }))
vi.mock('./power.ts', async original => ({
  ...(await original<object>()),
  requireStartable: vi.fn(),
  findBootBlocker: vi.fn(),
  start: vi.fn(async () => undefined),
}))

const home = useEmptyFolder()
const [inventory, state] = [join(home, 'lab.yaml'), join(home, 'andamio/rewind')]
const disk = join(state, 'hosts/a/disk.img')
const kernel = 'kernel/0123456789abcdef'

function describeLab(more = '', names = ['a', 'b']): void {
  const hosts = names.map(name => `${name}: { memory: 1G, cpus: 1 }`).join(', ')
  write(inventory, `lab: rewind\nprovider: local\nhosts: { ${hosts} }\nroles: []\n${more}`)
}

/** The exit status, then the output in one line. */
async function run(line: string): Promise<string> {
  const [command = '', ...args] = line.split(' ')
  const env = { XDG_STATE_HOME: home, XDG_CACHE_HOME: join(home, 'cache'), XDG_CONFIG_HOME: join(home, 'config') }
  const { exit, stdout, stderr } = await runInProcess(command, ['--inventory', inventory, ...args], env)
  return `${exit} ${stdout} ${stderr}`.replace(/\s+/g, ' ')
}

const expectUntouched = () => expect([readFileSync(disk, 'utf8'), listCheckpoints(state)]).toEqual(['new', ['día-1']])

beforeEach(async () => {
  describeLab()
  writeFiles(state, { 'hosts/a/disk.img': 'old', 'hosts/b/disk.img': 'old', [`kept/mirror/${kernel}/linux`]: '' })
  expect(await run('checkpoint save día-1')).toMatch(
    /^0 (?=.*checkpoint.* revert).*stopped and saved as the checkpoint día-1/,
  )
  write(disk, 'new')
})

test('bad input, a missing consent and --check change nothing', async () => {
  const answers = {
    'save día-1': /^64 .*already has a checkpoint/,
    'save ../x': /^64 .*cannot be the name/,
    'delete .. --yes': /^64 .*cannot be the name/,
    save: /^64 .*needs a name/,
    'restore día-1': /^64 .*no action.*revert/,
    'revert dia-1 --yes': /^64 .*mean día-1/,
    'revert día-1': /^64 .*give --yes/,
    'delete día-1': /^64 .*give --yes/,
    'save two --check': /^2 .*would take up to/,
    'revert día-1 --check --yes': /^2 .*all changes to its disk/,
    'delete día-1 --check --yes': /^2 .*the checkpoint día-1/,
  }
  for (const [args, answer] of Object.entries(answers)) expect(await run(`checkpoint ${args}`)).toMatch(answer)
  expectUntouched()
})

test.each(['revert', 'delete'])('a declined %s keeps the disks and the checkpoint', async action => {
  const questions = typeAnswers('no')
  expect(await run(`checkpoint ${action} día-1`)).toMatch(/^64 .*the data was kept/)
  expect(questions).toHaveLength(1)
  expectUntouched()
})

test.each(['save two', 'revert día-1 --yes'])('%s needs room before it does anything', async args => {
  vi.mocked(freeBytesAt).mockResolvedValueOnce(1e6)
  const output = await run(`checkpoint ${args}`)
  expect(output).toMatch(/^70 .*no room.*1 MB are available/)
  expect(output).not.toContain('PLAY')
  expectUntouched()
})

test('a lab that could not be brought back is not saved', async () => {
  describeLab('', ['a'])
  expect(await run('checkpoint save two')).toMatch(/^64 .*no longer lists b/)
  describeLab()
  renameSync(disk, join(home, 'moved.img'))
  symlinkSync(join(home, 'moved.img'), disk)
  expect(await run('checkpoint save two')).toMatch(/^64 .*symbolic link/)
  rmSync(join(state, 'hosts'), { recursive: true })
  expect(await run('checkpoint save two')).toMatch(/^64 .*has no hosts/)
})

test('checkpoints that were moved and linked are refused, because they may be on another file system', async () => {
  renameSync(join(state, 'checkpoints'), join(home, 'moved'))
  symlinkSync(join(home, 'moved'), join(state, 'checkpoints'))
  for (const args of ['save two', 'revert día-1 --yes'])
    expect(await run(`checkpoint ${args}`)).toMatch(/^64 .*is a symbolic link/)
  expectUntouched()
})

test('a truncated disk is refused before the question and any play', async () => {
  truncateSync(join(state, 'checkpoints/día-1/state/hosts/b/disk.img'), 1)
  expect(await run('checkpoint revert día-1')).toMatch(/^70 (?!.*PLAY).*cannot be used.*has 1 bytes instead of 3/)
  expectUntouched()
})

test('a disk that was enlarged since gets its size back', async () => {
  truncateSync(disk, 2 ** 30)
  expect(await run('checkpoint revert día-1 --yes')).toMatch(/^0 /)
  expect(readFileSync(disk, 'utf8')).toBe('old')
})

test('other providers are told of backup', async () => {
  write(inventory, 'lab: other\nprovider: static\nhosts: { a: { address: 127.0.0.1 } }\nroles: []')
  expect(await run('checkpoint save two')).toMatch(/^64 .*Only local labs.*backup/)
})

test('the list has age, size and damage, and needs no lock', async () => {
  await run('checkpoint save two')
  rmSync(join(state, 'checkpoints/two/state/hosts/b/disk.img'))
  write(join(state, 'checkpoints/notes.txt'))
  const lock = await lockLab(state, 'up')
  expect(await run('checkpoint')).toMatch(
    /^0 .*día-1 just now 1 MB a, b two 1 MB unusable: hosts.b.disk.img is missing/,
  )
  expect(await run('checkpoint delete two --yes')).toMatch(/^75 /)
  await lock.release()
  expect(await run('checkpoint delete two --yes')).toMatch(/^0 /)
  expectUntouched()
})

test('a revert names the hosts that were added and removed since', async () => {
  describeLab('', ['a', 'c'])
  renameSync(join(state, 'hosts/b'), join(state, 'hosts/c'))
  expect(await run('checkpoint revert día-1 --check')).toMatch(/c:? the whole host, which was added since/)
  expect(await run('checkpoint revert día-1 --yes')).toMatch(/^0 .*inventory has changed.*create c, and remove b/)
  expect(['b', 'c'].map(host => existsSync(join(state, 'hosts', host)))).toEqual([true, false])
})

test('a revert names an edit that was not yet applied at the save', async () => {
  describeLab('', ['a', 'b', 'c'])
  await run('checkpoint save two')
  expect(await run('checkpoint revert two --yes')).toMatch(/^0 .*inventory differs.*create c/)
})

test('a protected lab refuses until its inventory lifts the protection', async () => {
  write(join(state, 'protected'))
  for (const verb of ['revert', 'delete'])
    expect(await run(`checkpoint ${verb} día-1 --yes`)).toMatch(/^64 .*is protected/)
  expectUntouched()
  describeLab('protect: false # for the revert')
  expect(await run('checkpoint revert día-1 --yes')).toMatch(/^0 (?!.*inventory has changed).*to start it/)
  expect(readFileSync(disk, 'utf8')).toBe('old')
})

test('down names the checkpoints, unless they stay', async () => {
  expect(await run('down')).toMatch(/^64 .*the checkpoint día-1/)
  expect(await run('down --limit a')).toMatch(/^64 (?!.*día-1).*its disk/)
})

test('after a killed revert, readers refuse the lab, and the next command with the lock completes it', async () => {
  writeFiles(join(state, 'checkpoints/.revert'), { 'state/hosts/a/disk.img': 'old', 'obsolete.json': '[]' })
  renameSync(join(state, 'hosts'), join(state, 'checkpoints/.draft-1'))
  for (const line of ['status', 'up --check']) expect(await run(line)).toMatch(/^69 .*was interrupted/)
  expect(await run('stop')).toMatch(/^0 .*Completing.*[aA]ll data is kept/)
  expect(readFileSync(disk, 'utf8')).toBe('old')
})

test('mirror --prune keeps the recorded parts of a checkpoint', async () => {
  for (const path of ['kept', 'parts.json', 'checkpoints/día-1/state/kept'])
    rmSync(join(state, path), { recursive: true })
  mkdirSync(join(home, 'mirror', kernel), { recursive: true })
  expect(await findStaleParts(home, [], [state], readLabParts)).toMatchObject([
    { usedBy: 'the checkpoint día-1 of the lab rewind' },
  ])
})

/** Gives the host `a` a process, and returns a function that tells whether it lives. */
async function startHost(): Promise<() => Promise<boolean>> {
  const child = spawn('cat', { detached: true })
  onTestFinished(() => stopChild(child))
  const identity = (await identify(child.pid as number)) ?? expect.unreachable()
  write(labLayout(state).host('a').process, JSON.stringify(identity))
  return () => isAlive(identity)
}

const { draftSave, draftRevert } = CheckpointStore.prototype

test('no host runs while its disk is copied', async () => {
  const isRunning = await startHost()
  vi.spyOn(CheckpointStore.prototype, 'draftSave').mockImplementation(async function (this: CheckpointStore, ...args) {
    await expect.poll(isRunning).toBe(false)
    return draftSave.apply(this, args)
  })
  expect(await run('checkpoint save two')).toMatch(/^0 (?!.*Cut the power)/)
  expect(CheckpointStore.prototype.draftSave).toHaveBeenCalledOnce()
})

test('a host runs until the copy for a revert is complete, but not when its disk is replaced', async () => {
  const isRunning = await startHost()
  vi.spyOn(CheckpointStore.prototype, 'draftRevert').mockImplementation(async function (
    this: CheckpointStore,
    ...args
  ) {
    const draft = await draftRevert.apply(this, args)
    expect(await isRunning()).toBe(true)
    return { commit: () => expect.poll(isRunning).toBe(false).then(draft.commit) }
  })
  expect(await run('checkpoint revert día-1 --yes')).toMatch(/^0 /)
  expect([await isRunning(), readFileSync(disk, 'utf8')]).toEqual([false, 'old'])
})

async function backUp(name: string, time = new Date().toISOString()): Promise<void> {
  const [file, key] = [join(home, name), join(home, 'backup.key')]
  await writeEncryptedFile(file, key)
  await recordBackup({ stateFolder: state }, { file, key, time, hasVolumes: true })
}

async function newestAfterRevert(name: string): Promise<string> {
  expect(await run(`checkpoint revert ${name} --yes`)).toMatch(/^0 /)
  const { file, summary } = await newestBackup({ stateFolder: state })
  return file ?? summary
}

test('only a backup from which the reverted lab descends covers it, whatever its time', async () => {
  await backUp('first.age', '2001-01-01T00:00:00.000Z')
  await run('checkpoint save two')
  expect(await newestAfterRevert('día-1')).toMatch(/^none of this state/)
  const time = new Date().toISOString()
  await backUp('second.age', time)
  expect(await newestAfterRevert('two')).toMatch(/first.age$/)
  await backUp('third.age')
  await abandonBackupsAfter({ stateFolder: state }, time)
  expect((await newestBackup({ stateFolder: state })).file).toMatch(/second.age$/)
})

test('a checkpoint of 0.7.0, which names no backups, abandons the later ones', async () => {
  const manifest = join(state, 'checkpoints/día-1/checkpoint.json')
  write(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), backups: undefined }))
  await backUp('earlier.age', '2001-01-01T00:00:00.000Z')
  await backUp('later.age')
  expect(await newestAfterRevert('día-1')).toMatch(/earlier.age$/)
})

test("a revert names the user's files that it deletes", async () => {
  writeFiles(state, { 'same.txt': '', 'edited/a': '', 'file-manager.json': '{}' })
  await run('checkpoint save two')
  const later = ['b.age', 'checkpoints/notes', 'edited/a', 'hosts/b/notes', 'kubeconfig-ana', 'parts.json.new']
  for (const path of later) write(join(state, path), 'text')
  const listNamed = async (line: string) =>
    [...(await run(line)).matchAll(/your (?:file|folder) .*?\/rewind\/([^ ,]+)/g)].map(([, path]) => path).join(' ')
  expect(await listNamed('checkpoint revert two')).toBe('b.age edited hosts/b/notes')
})

test('a revert names a key that was put beside the CA', async () => {
  write(join(state, 'pki/old.key'), '')
  await run('checkpoint save two')
  writeFiles(state, { 'pki/ana.crt': '', 'pki/ana.key': '' })
  expect(await run('checkpoint revert two')).toMatch(/pki, ana.crt, ana.key(?!, old)/)
})

test.each([
  ['unfinished-restore', 'andamio restore b.age', 'unfinished restore. Complete it: andamio restore b.age'],
  ['unfinished-run', 'andamio up\nandamio up --update', 'with --update if it was an update: andamio up'],
  ['drill.json', '{"name":"cordon","faults":[]}', 'A drill is active'],
  ['drill.json', '{', 'A drill is active'],
])('%s with %j is saved and comes back, each time with a warning', async (file, text, warning) => {
  write(join(state, file), text)
  const warned = new RegExp(`^0 .*${warning}`)
  expect(await run('checkpoint save two')).toMatch(warned)
  expect(await run('checkpoint revert día-1 --yes')).not.toContain(warning)
  expect(await run('checkpoint revert two --yes')).toMatch(warned)
})

test('a lab with a damaged parts.json is not saved, and a revert repairs it', async () => {
  write(join(state, 'parts.json'), '{')
  expect(await run('checkpoint save two')).toMatch(/^64 .*cannot be saved.*parts.json is damaged/)
  expectUntouched()
  expect(await run('checkpoint revert día-1 --yes --json')).toMatch(/^0 .*"kind":"resolved"/)
})

test('a checkpoint with a damaged parts.json is unusable, and does not stop mirror --prune', async () => {
  const file = join(state, 'checkpoints/día-1/state/parts.json')
  write(file, readFileSync(file, 'utf8').replace('{', '['))
  expect(await run('checkpoint')).toMatch(/^0 .*unusable: parts.json is damaged/)
  mkdirSync(join(home, 'mirror', kernel), { recursive: true })
  expect(await findStaleParts(home, [], [state], readLabParts)).toMatchObject([
    { name: kernel, usedBy: expect.any(String) },
  ])
})

test("a checkpoint has the drill's faults that its start must inject again", async () => {
  await startHost()
  const faults = ['a', 'b'].map(host => ({ kind: 'stopped', host, name: 'kubelet' }))
  write(join(state, 'drill.json'), JSON.stringify({ name: 'kubelet', faults }))
  expect(await run('checkpoint save two')).toMatch(/^0 /)
  expect(readJson(join(state, 'checkpoints/two/state/drill.json'))).toMatchObject({ suspended: [{ host: 'a' }] })
})
