import { chmod, mkdir, rm, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { beforeEach, expect, it, vi } from 'vitest'
import { writeProgram } from '../../engine/testing/files.ts'
import { useEmptyFolder } from '../../engine/testing/scratch.ts'
import {
  callTool,
  findProgram,
  isOlder,
  readToolOutput,
  type Tool,
  type ToolCall,
  unexpectedOutput,
} from './call-tool.ts'

const folder = useEmptyFolder()
beforeEach(() => void vi.stubEnv('PATH', `${folder}${delimiter}${process.env.PATH}`))

const tool: Tool = {
  name: 'hypervisor',
  extraSearchPaths: [],
  minimum: { version: '2.1', for: 'its option --json' },
  installAdvice: 'Install it.',
  timeoutAdvice: 'Restart its service.',
  errorAdvice: [
    { when: /denied/i, next: 'Join its group.' },
    { when: /no space/i, next: 'Make room.' },
  ],
}

const program = (script: string): void => writeProgram(folder, tool.name, script)
const call = (more: Partial<ToolCall> = {}): ToolCall => ({ args: ['list', '--all'], limitSeconds: 30, ...more })

it('passes input and environment, and returns the output', async () => {
  program('echo "$* $SETTING $LC_ALL"; cat')
  expect(await readToolOutput(tool, call({ stdin: 'given', env: { SETTING: 'set' } }))).toBe(
    'list --all set C.UTF-8\ngiven',
  )
})

it('says how to install a missing program', async () => {
  await expect(callTool(tool, call())).rejects.toMatchObject({
    failure: { code: 'tool-missing', message: 'hypervisor is not installed on this machine', next: 'Install it.' },
  })
})

it('finds a program in its usual folders outside PATH, but never a file that is not executable', async () => {
  program('exit 0')
  expect(await findProgram('hypervisor', ['/nowhere', folder], '/usr/bin::')).toBe(join(folder, 'hypervisor'))
  await chmod(join(folder, 'hypervisor'), 0o644)
  expect(await findProgram('hypervisor', [folder], '')).toBeUndefined()
})

it('ignores a folder with its name, and names the file if it cannot be started', async () => {
  await mkdir(join(folder, 'hypervisor'))
  expect(await findProgram('hypervisor', [], folder)).toBeUndefined()
  await rm(join(folder, 'hypervisor'), { recursive: true })
  await writeFile(join(folder, 'hypervisor'), '#!/no/such/interpreter\n', { mode: 0o755 })
  await expect(callTool(tool, call())).rejects.toMatchObject({
    failure: {
      code: 'tool-failed',
      message: 'hypervisor cannot be started on this machine',
      place: join(folder, 'hypervisor'),
      cause: expect.stringContaining('ENOENT'),
      next: expect.stringContaining('Install it.'),
    },
  })
})

it('shows unexpected output, with dots for bytes that are not text', () => {
  const { failure } = unexpectedOutput(tool, ['list'], 'it is not JSON', 'one\n\u0000\u001b[31m\ufffdtwo\n')
  expect(failure.stderr).toEqual(['one', '.[31m.two'])
})

it('kills it after the timeout, and gives advice', async () => {
  program('echo "waiting for the service" >&2; exec sleep 60')
  await expect(callTool(tool, call({ limitSeconds: 1 }))).rejects.toMatchObject({
    failure: {
      code: 'tool-silent',
      message: 'hypervisor list timed out after 1 s',
      stderr: ['waiting for the service'],
      next: 'Restart its service.',
    },
  })
})

it('kills it if the run is interrupted', async () => {
  program('exec sleep 60')
  const interrupt = new AbortController()
  const running = callTool(tool, call({ signal: interrupt.signal }))
  interrupt.abort(new Error('interrupted'))
  await expect(running).rejects.toThrow('interrupted')
})

it('explains its errors, on stdout and stderr', async () => {
  program('echo "list failed: socket access DENIED" >&2; echo "see the manual" >&2; exit 2')
  await expect(readToolOutput(tool, call())).rejects.toMatchObject({
    failure: {
      code: 'tool-failed',
      message: 'hypervisor list failed',
      cause: 'list failed: socket access DENIED',
      stderr: ['list failed: socket access DENIED', 'see the manual'],
      next: 'Join its group.',
    },
  })
  program('echo "no space left"; exit 1')
  await expect(readToolOutput(tool, call())).rejects.toMatchObject({
    failure: { cause: 'no space left', next: 'Make room.' },
  })
  program('exit 3')
  await expect(readToolOutput(tool, call())).rejects.toMatchObject({
    failure: { cause: 'it ended with status 3, without any output' },
  })
})

it.each([
  ['1.10.1', '1.11', true],
  ['1.9', '1.11', true],
  ['1.11.0-rc.2+g12', '1.11', false],
  ['1.11', '1.11.1', true],
  ['2.0', '1.11', false],
  ['2.3.4.dev', '2.2', false],
  ['unknown', '1.11', false],
])('knows whether %s is older than %s: %s', (version, oldest, older) => {
  expect(isOlder(version, oldest)).toBe(older)
})

it('finds the Windows program from WSL2, unless there is a native one', async () => {
  await writeFile(join(folder, 'hypervisor.exe'), '', { mode: 0o755 })
  expect(await findProgram('hypervisor', [], folder)).toBe(join(folder, 'hypervisor.exe'))
  await writeFile(join(folder, 'hypervisor'), '', { mode: 0o755 })
  expect(await findProgram('hypervisor', [], folder)).toBe(join(folder, 'hypervisor'))
})
