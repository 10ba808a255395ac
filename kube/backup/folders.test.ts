import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Writable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { sh } from '../../engine/shell/sh.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { packFolder, parseUsage, usageScript } from './folders.ts'

suiteNeeds('linux')

test('a file that a late clock has dated before the backup counts as newer, also after the clock was set', () => {
  const folder = writeFolder({ upload: 'text' })
  const backupTime = new Date(Date.now() + 600_000)
  const countNewer = (lagSeconds: number) =>
    parseUsage(execFileSync('sh', ['-c', usageScript(folder, backupTime, lagSeconds)]).toString()).newerFiles
  expect([countNewer(0), countNewer(660)]).toEqual([0, 1])
})

const thisMachine = {
  signal: new AbortController().signal,
  async run(script: string, options: { stdout: Writable; onStderrLine(line: string): void }) {
    const child = spawn('sh', ['-euc', script])
    child.stdout.pipe(options.stdout, { end: false })
    createInterface(child.stderr).on('line', options.onStderrLine)
    const [status] = await once(child, 'close')
    if (status !== 0) throw new Error(`exit status ${status}`)
  },
} as unknown as HostShell

/** The NFS server keeps a delegation as such a lease. An open breaks it, and the signal for that ends the holder. */
const holdLease = 'open my $file, "+<", shift; fcntl $file, 1024, 1 or die $!; $| = 1; print "held"; sleep 60'

test.runIf(needs('perl'))(
  'a file that gets a write delegation during the backup is packed after the others',
  async () => {
    const folder = writeFolder({ 'año 12:30.txt': 'chapter', other: 'text' })
    const holder = spawn('perl', ['-e', holdLease, join(folder, 'año 12:30.txt')])
    await once(holder.stdout, 'data')
    const input = await buffer(packFolder(thisMachine, sh`cd ${folder}`, 'section'))
    expect(execFileSync('tar', ['-xO'], { input }).toString()).toBe('textchapter')
  },
)

test('any other error of tar fails the backup', async () => {
  const folder = writeFolder({ 'bin/tar': '#!/bin/sh\necho "tar: ./file: Read error" >&2; exit 2' })
  const enter = sh`cd ${folder}; chmod +x bin/tar; PATH=$PWD/bin:$PATH`
  await expect(buffer(packFolder(thisMachine, enter, 'section'))).rejects.toThrow('exit status 1')
})
