import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { findParent, identify } from '../../engine/process/identity.ts'
import { labLayout } from '../../engine/state/layout.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import { describeExit, isHostRunning, killHost, type Machine, recordedProcess, startHost } from './host-process.ts'
import { userModeLinux } from './uml.ts'

suiteNeeds('linux')

const folder = useEmptyFolder()
const layout = labLayout(folder).host('cp')
let child: ChildProcess

beforeEach(async () => {
  await mkdir(layout.folder, { recursive: true })
  // Leads its own session and has a child process, as a host does.
  child = spawn('sh', ['-c', 'sleep 60 & echo $!; wait'], { detached: true, stdio: ['ignore', 'pipe', 'ignore'] })
})
afterEach(() => {
  if (child.pid && child.exitCode === null && child.signalCode === null) process.kill(-child.pid, 'SIGKILL')
})

async function helperOf(): Promise<number> {
  const [first] = child.stdout ? ((await once(child.stdout, 'data')) as [Buffer]) : [Buffer.alloc(0)]
  return Number(first.toString())
}

it('kills the recorded process and its child', async () => {
  const helper = await helperOf()
  await writeFile(layout.process, JSON.stringify(await identify(child.pid ?? 0)))
  expect(await isHostRunning(layout)).toBe(true)
  const ended = once(child, 'exit')
  await killHost('no-such-lab', 'cp', layout)
  expect(await ended).toEqual([null, 'SIGKILL'])
  await expect.poll(() => identify(helper)).toBeUndefined()
  expect(await isHostRunning(layout)).toBe(false)
  await expect(stat(layout.process)).rejects.toThrow('ENOENT')
})

it('cleans up only after the host has ended, and keeps its record until then', async () => {
  await helperOf()
  await writeFile(layout.process, JSON.stringify(await identify(child.pid ?? 0)))
  const cutOff = async () => {
    await expect.poll(() => isHostRunning(layout)).toBe(false)
    throw new Error('cut off')
  }
  await expect(killHost('no-such-lab', 'cp', layout, cutOff)).rejects.toThrow('cut off')
  expect(await recordedProcess(layout)).toBeDefined()
})

it.each([
  ['a later process with the same number', { startTime: '1' }],
  ['a process of another boot', { bootId: '00000000-0000-0000-0000-000000000000' }],
])('leaves %s alone', async (_, other) => {
  const helper = await helperOf()
  await writeFile(layout.process, JSON.stringify({ ...(await identify(child.pid ?? 0)), ...other }))
  expect(await isHostRunning(layout)).toBe(false)
  await killHost('no-such-lab', 'cp', layout)
  expect(await identify(child.pid ?? 0)).toBeDefined()
  expect(await identify(helper)).toBeDefined()
})

it('has no record of a host that was never started', async () => {
  expect(await recordedProcess(layout)).toBeUndefined()
  await killHost('no-such-lab', 'cp', layout)
})

const kernelArguments = (machine: Machine) => userModeLinux('/cache/linux').programFor(machine).command.slice(1)

it('passes memory, processors, disks and network card to the kernel', () => {
  const words = kernelArguments({ lab: 'lab', host: 'a-rather-long-host-name', memory: '2G', cpus: 2 })
  expect(words).toContain('mem=2G')
  expect(words).toContain('ncpus=2')
  expect(words).toContain('ubd0=disk.img')
  expect(words.find(word => word.startsWith('vec0:'))).toMatch(
    /^vec0:transport=raw,ifname=c-a-rath-[0-9a-f]{6},depth=64,mac=02:[0-9a-f:]{14}$/,
  )
  expect(words).toContain('umid=lab-a-rather-long-host-name')
})

it('contains no absolute path, which could contain a comma or a space', () => {
  const words = kernelArguments({ lab: 'lab', host: 'cp', memory: '3G', cpus: 1 })
  expect(words.filter(word => word.includes('/'))).toEqual(['root=/dev/ubda'])
})

/** A host whose kernel is `sleep`, and an `ip` that does not change the namespace. */
async function started(urgent: boolean, kernel = 'exec sleep 60', shutDown = ['false']): Promise<number> {
  for (const file of [layout.disk, layout.seed]) await writeFile(file, '', { mode: 0o600 })
  writeProgram(folder, 'ip', 'shift 3\nexec "$@"')
  writeProgram(folder, 'linux', kernel)
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`)
  const machine = { lab: 'lab', host: 'cp', memory: '2G', cpus: 2, isHighPriority: urgent }
  startHost(userModeLinux(join(folder, 'linux')).programFor(machine), machine, layout, undefined, {
    scope: [],
    shutDown,
  })
  vi.unstubAllEnvs()
  await expect.poll(() => isHostRunning(layout)).toBe(true)
  return (await recordedProcess(layout))?.pid ?? 0
}

it.runIf(needs('root'))('gives only an urgent host a larger share of the processors', async () => {
  const niceness = async (pid: number) => (await readFile(`/proc/${pid}/stat`, 'utf8')).split(') ')[1]?.split(' ')[16]
  const own = await niceness(process.pid)
  const weights: unknown[] = []
  for (const urgent of [true, false]) {
    const pid = await started(urgent)
    weights.push(await niceness(pid))
    process.kill(-pid, 'SIGKILL')
    await expect.poll(() => isHostRunning(layout)).toBe(false)
    await rm(layout.process)
  }
  expect(weights).toEqual(['-5', own])
})

it.runIf(needs('root'))('keeps the exit status of a host that died, also after its next start', async () => {
  process.kill(-(await started(false)), 'SIGKILL')
  await expect.poll(() => describeExit(layout)).toMatch(/with status 137 \(SIGKILL.*console\.log$/)
  await started(false)
  expect(await describeExit(layout)).toBeUndefined()
  await killHost('no-such-lab', 'cp', layout)
  expect(await readFile(layout.console, 'utf8'), 'the last line of its supervisor').toContain('exit status 137')
  expect(await readFile(layout.previousConsole, 'utf8')).toContain('exit status 137')
})

it.runIf(needs('root')).each([
  ['is asked to shut down', 'echo off >disk.img', 0],
  ['loses its power if it cannot be asked', 'false', 137],
])("at its supervisor's signal, a host %s", async (_, request, status) => {
  const pid = await started(false, 'echo up; until [ -s disk.img ]; do sleep 0.05; done', ['sh', '-c', request])
  onTestFinished(() => killHost('no-such-lab', 'cp', layout))
  await expect.poll(() => readFile(layout.console, 'utf8')).toBe('up\n')
  for (const target of [-pid, (await findParent(pid)) ?? Number.NaN]) process.kill(target, 'SIGURG')
  await expect.poll(() => describeExit(layout)).toContain(`with status ${status}`)
})

it.runIf(needs('root'))('a shell in place of the kernel reaches nothing but its own disk', async () => {
  const other = labLayout(folder).host('other')
  await mkdir(other.folder)
  await writeFile(other.disk, 'marker')
  const attempts = {
    'write its disk': 'echo data >disk.img',
    "read another host's disk": `cat ${other.disk} || cat ../other/disk.img`,
    'see the home folder': `ls ${homedir()} || ls /home`,
    "see this test's files": `ls /proc/${process.pid}/root/`,
    'write its record': `echo >>${layout.process} || test -e process.json`,
    'signal a process': `kill -0 ${child.pid} || kill -0 $PPID`,
    'write to /usr': 'test -w /usr/bin',
    'leave its root': 'unshare --user true || /usr/sbin/chroot /usr true',
  }
  const lines = Object.entries(attempts).map(([what, command]) => `(${command}) >/dev/null 2>&1 && echo "can ${what}"`)
  const pid = await started(false, `${lines.join('\n')}\necho done\nexec sleep 60`)
  onTestFinished(() => killHost('no-such-lab', 'cp', layout))
  await expect.poll(() => readFile(layout.console, 'utf8')).toBe('can write its disk\ndone\n')
  expect(await readFile(layout.disk, 'utf8')).toBe('data\n')
  const status = await readFile(`/proc/${pid}/status`, 'utf8')
  expect(status).toMatch(/^Uid:(\s+[1-9]\d{4,}){4}$/m)
  // Bit 13 is CAP_NET_RAW.
  expect(status).toMatch(/^CapPrm:\s+0+2000\nCapEff:\s+0+2000\nCapBnd:\s+0+2000\n.*\nNoNewPrivs:\s+1$/m)
})
