import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Writable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { expect, test, vi } from 'vitest'
import type { Connection } from '../../engine/connection/connection.ts'
import type { HostShell } from '../../engine/resource/host-shell.ts'
import { sh } from '../../engine/shell/sh.ts'
import { writeProgram } from '../../engine/testing/files.ts'
import { needs, suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { readBackup, writeBackup } from './archive.ts'
import { describeDifferences } from './differences.ts'
import { compareFolder, FileIndex } from './file-index.ts'
import { packFolder } from './folders.ts'
import { createKey, readKey } from './key.ts'

suiteNeeds('linux')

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

/** Without sudo, which `connectLocal` needs. */
const connection: Pick<Connection, 'exec'> = {
  async exec(command, { stdin, stdout }) {
    const child = spawn(command, { shell: true })
    child.stdin.end(stdin)
    child.stdout.pipe(stdout as Writable, { end: false })
    const [[code], stderr] = await Promise.all([once(child, 'close'), buffer(child.stderr)])
    return { code, stdout: Buffer.alloc(0), stderr: stderr.toString() }
  },
}

const oddFiles = sh`mkdir -p outside share/kept share/empty; touch outside/a outside/b; cd share
echo one >kept/a; touch -d @1700000000.000000001 kept/a; touch -d @1700000000 kept/b; touch -d @0 epoch
ln kept/a hard; ln -s kept/a soft; mkfifo pipe; truncate -s 5M sparse; echo end >>sparse; ln sparse sparse-too
touch ${'ñ'.repeat(100)} ${'línea\nnueva = 1'} "$(printf 'caf\351')" 'back\slash'`

test.each([
  [':', ''],
  ['rm kept/b; mkdir new; chmod 600 kept/a', ''],
  ['rm -r "$PWD"', ''],
  ['echo more >>kept/b', '1 changed file (kept/b)'],
  // The old size, within the same millisecond.
  ['echo two >kept/a; touch -d @1700000000.000000002 kept/a', '2 changed files (hard, kept/a)'],
  ['echo more >kept/b; touch -d @1700000000 kept/b', '1 changed file (kept/b)'],
  ['touch -d yesterday late kept/b', '1 file that the backup lacks (late) and 1 changed file (kept/b)'],
  ['cp -p ../outside/a kept/copy', '1 file that the backup lacks (kept/copy)'],
  ['tar -cC .. outside | tar -x', '2 files that the backup lacks (outside/a, outside/b)'],
  ['mv ../outside kept', '2 files that the backup lacks (kept/outside/a, kept/outside/b)'],
  ['ln -s kept link; rmdir empty; touch empty', '2 files that the backup lacks (empty, link)'],
  ['seq -f año-%04g 3000 | xargs touch', '3,000 files that the backup lacks (año-0001, año-0002, and 2,998 more)'],
])('after `%s`, a restore would lose: %s', async (command, losses) => {
  const folder = writeFolder()
  const [path, file, section] = [join(folder, 'share'), join(folder, 'backup'), 'volumes/nfs/Prácticas 1']
  execFileSync('sh', ['-ec', oddFiles], { cwd: folder })
  await createKey(join(folder, 'key'))
  const [key, index] = [await readKey(join(folder, 'key')), new FileIndex()]
  const sections = new Map([[section, () => packFolder(thisMachine, sh`cd ${path}`, section)]])
  // After a revert, every file may be older than the backup.
  const about = { lab: 'lab', time: '2099-01-01T00:00:00Z', kubernetesVersion: '', ca: '', volumes: [] }
  await writeBackup(file, key, { ...about, state: new Map(), sections })
  await readBackup(file, key, index)
  execFileSync('sh', ['-ec', command], { cwd: path })
  const differences = await compareFolder(connection, { path, section }, index, thisMachine.signal)
  expect(differences && describeDifferences(differences, 'file', 2)).toBe(losses)
})

test('a folder that cannot be listed is not taken for unchanged', async () => {
  const path = writeFolder()
  writeProgram(path, 'find', `echo "find: './db': Input/output error" >&2; exit 1`)
  vi.stubEnv('PATH', `${path}:${process.env.PATH}`)
  expect(await compareFolder(connection, { path, section: '' }, new FileIndex(), thisMachine.signal)).toBeUndefined()
})
