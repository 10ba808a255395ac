import { access, mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeEach, expect, it, vi } from 'vitest'
import { labsFolder } from '../../state/folders.ts'
import { useEmptyFolder } from '../../testing/scratch.ts'
import { toFileSystemError } from './stop.ts'

const folder = useEmptyFolder()
beforeEach(() => void vi.stubEnv('XDG_STATE_HOME', join(folder, 'state')))

/** An error as Node throws it; simulated, because root is refused nothing that a test could set up. */
const refused = (code: string, syscall: string, path?: string) =>
  Object.assign(new Error(`${code}: refused, ${syscall}`), { code, syscall, ...(path ? { path } : {}) })

const failureFor = (error: unknown, uid = 1000) => toFileSystemError(error, uid)?.failure

it.each([
  ['EACCES', 'mkdir'],
  ['EPERM', 'chmod'],
])('%s in the state folder names the folder, the user, sudo and the variable that moves it', (code, syscall) => {
  const path = join(labsFolder(), 'lab', 'lock')
  expect(failureFor(refused(code, syscall, path))).toMatchObject({
    code: 'path-unusable',
    message: `The state folder cannot be used: ${path}`,
    cause: expect.stringMatching(`running as .+${syscall}: ${code}`),
    next: 'Run the same command with sudo, or set XDG_STATE_HOME to a folder that this user may write.',
  })
  expect(failureFor(refused(code, syscall, path), 0)?.next).not.toContain('sudo')
})

it('does not advise sudo for a read-only file system', () => {
  const failure = failureFor(refused('EROFS', 'open', join(labsFolder(), 'lab')))
  expect(failure).toMatchObject({ cause: expect.stringContaining('read-only') })
  expect(failure?.next).toBe('Set XDG_STATE_HOME to a folder that this user may write.')
})

it('detects a file in the place of the folder, or of a parent', async () => {
  await writeFile(join(folder, 'state'), '')
  const path = join(labsFolder(), 'lab')
  for (const work of [() => mkdir(path, { recursive: true }), () => access(path)])
    expect(failureFor(await work().catch(error => error))).toMatchObject({
      code: 'path-unusable',
      cause: expect.stringContaining('expected a folder, found a file'),
      next: 'Move it away, or set XDG_STATE_HOME to another folder.',
    })
})

it('advises moving a folder in the place of a state file, but never a parent of the state folder', () => {
  expect(failureFor(refused('EISDIR', 'open', join(labsFolder(), 'lab', 'lock')))?.next).toContain('Move it away')
  expect(failureFor(refused('EISDIR', 'open', folder))).toBeUndefined()
})

it('a full disk is reported with and without a path', () => {
  expect(failureFor(refused('ENOSPC', 'write'))).toMatchObject({
    code: 'disk-full',
    next: expect.stringContaining('df -h'),
  })
  expect(failureFor(refused('EDQUOT', 'open', '/x/y'))).toMatchObject({ message: expect.stringContaining('/x/y') })
  expect(failureFor(refused('ENOSPC', 'watch', '/x/y'))).toBeUndefined()
})

it('a refusal outside the own folders is reported with its path; other errors there are bugs', async () => {
  expect(failureFor(refused('EACCES', 'open', '/run/andamio/lock'))).toMatchObject({ code: 'path-unusable' })
  expect(failureFor(await readFile(folder).catch(error => error))).toBeUndefined()
  expect(failureFor(refused('EACCES', 'spawn gpg', '/usr/bin/gpg'))).toBeUndefined()
  expect(failureFor(refused('EACCES', 'listen'))).toBeUndefined()
  expect(failureFor(new TypeError('undefined is not a function'))).toBeUndefined()
})
