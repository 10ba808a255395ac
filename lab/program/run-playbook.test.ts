import { execFile, execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished, vi } from 'vitest'
import { sshEndpoint } from '../../engine/connection/testing/endpoint.ts'
import { makeKey } from '../../engine/connection/testing/keys.ts'
import { findFreePort } from '../../engine/connection/testing/port.ts'
import { ownPlaybook } from '../../engine/inventory/called-as.mjs'
import type { LabHosts } from '../../engine/inventory/lab.ts'
import { optionsOf } from '../../engine/play/arguments/options.ts'
import { suiteNeeds } from '../../engine/testing/needs.ts'
import { writeFolder } from '../../engine/testing/scratch.ts'
import { commandOf, createConnector } from './run-playbook.ts'

suiteNeeds('linux', 'ssh-keygen')

it('the command to resume has every flag, whether zx or node runs the playbook', () => {
  const given = ['--check', '--limit', 'workers']
  const resumed = 'npx zx playbooks/up.mjs --check --limit workers'
  expect(commandOf('up', ['/usr/bin/node', '/x/zx/build/cli.js', 'playbooks/up.mjs', ...given])).toBe(resumed)
  expect(
    commandOf('up', ['/usr/bin/node', fileURLToPath(new URL('../../playbooks/up.mjs', import.meta.url)), ...given]),
  ).toBe(resumed)
})

it('the command to resume has the same arguments after a shell has read it', () => {
  const given = ['--inventory', "my labs/it's $HOME.yaml", '--html', '', '--limit', 'a,b;touch x']
  const command = commandOf('up', ['node', 'playbooks/up.mjs', ...given])
  const read = execFileSync('sh', ['-c', `npx() { printf '%s\\n' "$@"; }\n${command}`], { encoding: 'utf8' })
  expect(read).toBe(`${['zx', 'playbooks/up.mjs', ...given].join('\n')}\n`)
})

it("the command names a user's playbook by its path", () => {
  vi.stubGlobal(ownPlaybook, 'site')
  onTestFinished(() => void vi.unstubAllGlobals())
  const command = commandOf('site', ['node', '/x/zx/build/cli.js', '../my lab/site.mjs', '--check'])
  expect(command).toBe("npx zx '../my lab/site.mjs' --check")
})

/** Writes lines until its stdout is closed (EPIPE), and reports that on stderr. */
const program = `
import { watchStdoutClosed } from ${JSON.stringify(new URL('./run-playbook.ts', import.meta.url).href)}
let told = 0
const stdoutClosed = watchStdoutClosed(process.stdout, () => console.error('told', ++told))
process.stdout.write('one line\\n')
const clock = setInterval(() => {
  if (!stdoutClosed.aborted) process.stdout.write('another\\n')
  else {
    clearInterval(clock)
    for (let line = 0; line < 3; line++) process.stdout.write('one more\\n')
    process.stdout.write('', () => console.error('ended'))
  }
}, 5)`

const help = ['zx/build/cli.js', '../playbooks/up.mjs'].map(name =>
  fileURLToPath(new URL(`../../node_modules/${name}`, import.meta.url)),
)

/** Runs a program whose stdout is a pipe to `reader`, and returns the output of both. */
async function piped(reader: string, ...args: readonly string[]): Promise<{ stdout: string; stderr: string }> {
  const script = `{ "$0" "$@"; echo "exit $?" >&2; } | ${reader}`
  const { stdout, stderr } = await promisify(execFile)('sh', ['-c', script, process.execPath, ...args])
  return { stdout, stderr }
}

it('reports once that the reader of a pipe has gone', async () => {
  const ran = await piped('head -n 1', '--input-type=module', '-e', program)
  expect(ran).toEqual({ stdout: 'one line\n', stderr: 'told 1\nended\nexit 0\n' })
})

it('--help ignores EPIPE', async () => {
  expect(await piped('exec 0<&-', ...help, '--help')).toEqual({ stdout: '', stderr: 'exit 0\n' })
})

it.each([
  ['a playbook', '../playbooks/down.mjs', '--json'],
  ['its help', '../playbooks/up.mjs', '--help'],
  ['the client of the file manager', '../images/file-manager/client/clienteFileManager.mjs', '--help'],
  ['the command of the package', '../playbooks/lib/cli.mjs', '--help'],
])('reports that the disk is full if %s cannot write its output', async (_, file, argument) => {
  const path = fileURLToPath(new URL(`../../node_modules/${file}`, import.meta.url))
  const { stderr } = await promisify(execFile)('sh', [
    '-c',
    '"$0" "$@" > /dev/full; echo "exit $?" >&2',
    ...[process.execPath, path, argument],
  ])
  expect(stderr).toContain('Cannot write to stdout, so output is missing: ENOSPC')
  expect(stderr).toMatch(/exit 70\n$/)
})

it('an interrupt ends the attempts to reach a host', async () => {
  const folder = writeFolder()
  const options = optionsOf('up', { values: {}, args: [] }, { summary: '', examples: [] })
  const interrupt = new AbortController()
  const lab = {} as LabHosts
  const emit = (): void => interrupt.abort(new Error('interrupted'))
  const connect = createConnector(
    { lab, stateFolder: folder, cacheFolder: folder, emit },
    { options, retrySeconds: 30, withExecLog: bare => bare, signal: interrupt.signal },
  )
  const endpoint = sshEndpoint({
    port: await findFreePort(),
    identityFiles: [makeKey(folder, 'key').file],
    knownHostsFile: join(folder, 'known_hosts'),
  })
  await expect(connect('one', { is: 'running', endpoint, address: '127.0.0.1' })).rejects.toThrow('interrupted')
})

it('does not wait for a host without which the run can go on', async () => {
  const folder = writeFolder()
  const options = optionsOf('up', { values: {}, args: [] }, { summary: '', examples: [] })
  let waits = 0
  const connect = createConnector(
    { lab: {} as LabHosts, stateFolder: folder, cacheFolder: folder, emit: () => void waits++ },
    { options, retrySeconds: 30, optional: ['one'], withExecLog: bare => bare, signal: new AbortController().signal },
  )
  const endpoint = sshEndpoint({ port: await findFreePort(), identityFiles: [makeKey(folder, 'key').file] })
  await expect(connect('one', { is: 'running', endpoint, address: '127.0.0.1' })).rejects.toMatchObject({ exit: 69 })
  expect(waits).toBe(0)
})
